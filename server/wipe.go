package server

import (
	"context"
	"maps"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
)

// wipe performs this server's part of a job that erases all traces of purged rows from disk: index
// keys and orphaned files. Only the reconcile loop calls it.
func (s *Server) wipe(st *clusterview.State) {
	job := clusterstate.RunningWipeJob(maps.Values(st.Jobs))
	if job == nil || job.Number <= s.wiped.Load() {
		return
	}
	if !s.keys.PurgesApplied(st) || !s.feeds.UploadsSettled(job.Number) {
		return // retry on a later reconcile pass, once the primary-key indexes are rebuilt and the uploads have ended
	}
	s.sealed.SweepBefore(st, time.UnixMicro(job.CreatedMicros))
	s.env.StartTask("wipe", func(context.Context) error {
		if job.Number <= s.wiped.Load() {
			return nil // an earlier wipe task completed the job after the check above
		}
		// Drop the caches of temporal tables, because their key dictionaries still contain the keys
		// of purged rows and may have spilled to files.
		s.temporals.Clear()
		s.wiped.Store(job.Number)
		s.env.RequestHeartbeat()
		return nil
	})
}
