package server

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/server/blocks"
)

// Few rows come with their commit, and are then in the log and in the cluster's state alone.
// fileHeld puts them into files here, all of a moment with one sync, and tells so: the state then
// gives them up. What is to be done follows from the state, so that a crash between any two steps
// costs nothing but the repetition.

// fileHeldInterval is how often rows that came with their commits are put into files, fileHeldTime
// how long telling may take.
const (
	fileHeldInterval = time.Second
	fileHeldTime     = 10 * time.Second
)

// keepHeld files rows until the server closes.
func (s *Server) keepHeld() {
	for sleep(s.ctx, fileHeldInterval) {
		if err := s.fileHeld(); err != nil && s.ctx.Err() == nil {
			s.metrics.stepErrors.WithLabelValues(stepKeep).Inc()
			s.log.Warn("could not flush committed rows to files yet", "err", err)
		}
	}
}

func (s *Server) fileHeld() error {
	var put []blocks.Block
	told := &pb.KeepWrites{}
	for id, t := range s.view.State().Tables {
		if t.HeldBytes() == 0 || !slices.Contains(t.WriteSegment().GetReplicas(), s.cfg.Instance.Id) {
			continue
		}
		list, below := heldBlocks(t)
		if below <= s.toldKept(t) {
			continue // the others have yet to
		}
		put = append(put, list...)
		told.Kept = append(told.Kept, &pb.KeptWrites{TableId: id, Server: s.cfg.Instance.Id, Below: below})
	}
	if len(told.Kept) == 0 {
		return nil
	}
	if err := s.blocks.Put(put...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, fileHeldTime)
	defer cancel()
	_, err := s.cfg.Controller.Propose(ctx, &pb.Command{Body: &pb.Command_KeepWrites{KeepWrites: told}})
	return err
}

// heldBlocks returns the blocks of a table that hold their rows themselves, and the number behind
// the last of these.
func heldBlocks(t *clusterview.Table) (out []blocks.Block, below uint64) {
	for b := range t.Blocks(t.Partitions[api.WritePartition].GetHeldFrom()) {
		if len(b.Data) > 0 {
			out = append(out, blocks.Block{ID: b.Id, Staged: time.UnixMicro(b.StagedMicros), Data: b.Data, Sum: b.Crc})
			below = b.FirstSeq + b.Rows
		}
	}
	return out, below
}

// toldKept returns up to where the state knows that the rows of a table are in files here.
func (s *Server) toldKept(t *clusterview.Table) uint64 {
	for _, k := range t.Partitions[api.WritePartition].GetKept() {
		if k.Server == s.cfg.Instance.Id {
			return k.Below
		}
	}
	return 0
}
