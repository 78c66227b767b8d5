package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/server/instance"
)

// wipe performs this server's part of a job that erases all traces of purged rows from disk: index
// keys and orphaned files. Only the reconcile loop calls it.
func (s *Server) wipe(list instance.Worklist) {
	st := list.State
	job := clusterstate.RunningWipeJob(maps.Values(st.Jobs))
	if job == nil || job.Number <= s.wiped.Load() {
		return
	}
	if !s.keys.PurgesApplied(st) || !s.feeds.UploadsSettled(job.Number) || s.hasDeletedSegments(list) {
		return // a later reconcile pass retries
	}
	if s.sealed.SweepBefore(st, time.UnixMicro(job.CreatedMicros)) != nil {
		return
	}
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

// hasDeletedSegments reports whether a deleted segment is still open or has a task. A sweep would skip its files.
func (s *Server) hasDeletedSegments(list instance.Worklist) bool {
	return slices.ContainsFunc(list.Segments, func(item instance.WorkItem) bool {
		if list.State.Segment(item.Table, item.Name) != nil {
			return false
		}
		h := s.segments.Get(item.Name)
		if h != nil {
			return !s.aheadOfView(list.State, h)
		}
		return s.env.Tasks.Busy(item.Name)
	})
}
