package server

import (
	"context"
	"maps"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// wipe does this server's part of a job that takes what is left of purged rows from all disks: their keys,
// the blocks that they came in, and files that crashes or an absence left. Only reconcile calls it.
func (s *Server) wipe(st *clusterview.State) {
	job := api.WantedWipe(maps.Values(st.Jobs))
	if job == nil || job.Number <= s.wiped.Load() {
		return
	}
	for _, k := range s.keys.all() {
		if k.purged.Load() < purgedIndex(st.Tables[k.id.table], k.id.partition) {
			return // reconcile comes again when its index is renewed
		}
	}
	if since := time.UnixMicro(job.CreatedMicros); since.After(s.wipedBefore) {
		s.wipedBefore = since
		s.sweepFolder(st, false)
		s.sweepRows(st)
		s.sweepCache(st)
	}
	s.task("wipe", func(context.Context) error {
		s.sweepBlocks()
		s.blocks.DropWhere(neverCommitted(st))
		if err := s.blocks.Compact(); err != nil {
			return failed(stepDelete, err)
		}
		s.wiped.Store(job.Number)
		s.reportSoon()
		return nil
	})
}

// neverCommitted tells the blocks that no commit can name any more: those behind the fence of their table,
// and those of a table that was dropped. Ids of tables rise, so that one below a known one is not still to come.
func neverCommitted(st *clusterview.State) func(id string, staged time.Time) bool {
	newest := uint32(0)
	for id := range st.Tables {
		newest = max(newest, id)
	}
	return func(id string, staged time.Time) bool {
		table := api.TableOfBlock(id)
		if t := st.Tables[table]; t != nil {
			return staged.UnixMicro() < t.Partitions[api.WritePartition].GetStagedFromMicros()
		}
		return table != 0 && table < newest
	}
}
