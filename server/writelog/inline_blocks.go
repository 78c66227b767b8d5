package writelog

import (
	"context"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/blocks"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// Small writes are inlined in their commit, so at first they exist only in the Raft log and the
// cluster state. flushInline writes them to local files with one sync and reports that, after which
// the state can drop the data. The work is derived from the state, so it is safe to repeat after a
// crash.

// inlineFlushInterval is how often inline blocks are flushed. inlineReportTimeout limits the report
// to the controller.
const (
	inlineFlushInterval = time.Second
	inlineReportTimeout = 10 * time.Second
)

// RunInlineFlushLoop writes inline blocks to local files until the server closes.
func (s *Store) RunInlineFlushLoop() {
	for retry.Sleep(s.env.Ctx, inlineFlushInterval) {
		if err := s.flushInline(); err != nil && s.env.Ctx.Err() == nil {
			s.env.Metrics.StepErrors.WithLabelValues(metrics.StepPersist).Inc()
			s.env.Log.Warn("could not flush committed rows to files yet", "err", err)
		}
	}
}

func (s *Store) flushInline() error {
	var put []blocks.Block
	report := &pb.MarkWritesPersisted{}
	for id, t := range s.env.View.State().Tables {
		for bucket := range t.Buckets() {
			if bucket.Partition().GetInlineBytes() == 0 || !slices.Contains(bucket.Segment().GetReplicas(), s.env.Instance.Id) {
				continue
			}
			list, below := inlineBlocks(bucket)
			if below <= s.flushedUpTo(bucket) {
				continue // this server has already written these blocks to disk
			}
			put = append(put, list...)
			report.Persisted = append(report.Persisted, &pb.PersistedWrites{TableId: id, Server: s.env.Instance.Id, Below: below})
		}
	}
	if len(report.Persisted) == 0 {
		return nil
	}
	if err := s.Blocks.Put(put...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.env.Ctx, inlineReportTimeout)
	defer cancel()
	_, err := s.env.Controller.Propose(ctx, &pb.Command{Body: &pb.Command_MarkWritesPersisted{MarkWritesPersisted: report}})
	return err
}

// inlineBlocks returns a bucket's inline blocks and the sequence number after the last one.
func inlineBlocks(bucket clusterview.Bucket) (out []blocks.Block, below uint64) {
	for b := range bucket.Blocks(bucket.Partition().GetInlineFrom()) {
		if len(b.Data) > 0 {
			out = append(out, blocks.Block{ID: b.Id, Staged: time.UnixMicro(b.StagedMicros), Data: b.Data, Sum: b.Crc})
			below = b.FirstSeq + b.Rows
		}
	}
	return out, below
}

// flushedUpTo returns the sequence number below which, according to the cluster state, this server
// has written the bucket's inline blocks to disk.
func (s *Store) flushedUpTo(bucket clusterview.Bucket) uint64 {
	for _, p := range bucket.Partition().GetPersisted() {
		if p.Server == s.env.Instance.Id {
			return p.Below
		}
	}
	return 0
}
