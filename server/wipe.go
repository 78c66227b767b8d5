package server

import (
	"context"
	"maps"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// wipe performs this server's part of a job that erases all traces of purged rows from disk: index
// keys, write blocks and orphaned files. Only the reconcile loop calls it.
func (s *Server) wipe(st *clusterview.State) {
	job := api.WantedWipe(maps.Values(st.Jobs))
	if job == nil || job.Number <= s.wiped.Load() {
		return
	}
	if !s.keys.purgesApplied(st) {
		return // a later pass continues after the indexes are rebuilt
	}
	s.sealed.sweepBefore(st, time.UnixMicro(job.CreatedMicros))
	s.env.startTask("wipe", func(context.Context) error {
		if err := s.writes.wipe(st); err != nil {
			return stepFailed(stepDelete, err)
		}
		s.wiped.Store(job.Number)
		s.env.requestHeartbeat()
		return nil
	})
}

// neverCommitted returns a predicate for blocks that can no longer be committed: those staged
// before their table's fence, and those of dropped tables. Table IDs increase, so an unknown ID
// below a known one was dropped.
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
