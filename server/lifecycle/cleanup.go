package lifecycle

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// RemoveFile deletes a segment's local file, its reindexed copy and its journal.
func (s *Service) RemoveFile(tableID uint32, name string) error {
	s.removeDerived(tableID, name)
	if err := s.env.RemoveJournal(tableID, name); err != nil {
		return instance.StepFailed(metrics.StepDelete, err)
	}
	if err := s.env.FS.Remove(s.env.SegmentPath(tableID, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return instance.StepFailed(metrics.StepDelete, err)
	}
	s.removeDirsIfDropped(s.env.View.State(), tableID)
	return nil
}

// removeDirsIfDropped removes the directories of a table that no longer exists, once they are empty.
func (s *Service) removeDirsIfDropped(st *clusterview.State, tableID uint32) {
	if st.Tables[tableID] != nil {
		return
	}
	for _, root := range []string{s.env.SegmentDir(), s.env.ConsumingDir()} {
		s.env.FS.Remove(filepath.Join(root, strconv.Itoa(int(tableID)))) // the next sweep retries on failure
	}
}

// deletionQueue holds deleted segments whose local files may still have to be removed. The
// cluster view adds entries, and the reconcile loop removes them.
type deletionQueue struct {
	mu   sync.Mutex
	m    map[string]*pb.Segment
	done uint64 // Raft log index up to which the files of all deleted segments have been removed
}

// applied returns the cluster state index to report as applied, given the index of the current
// view. The result does not advance while a deletion is pending. Controllers retain each deletion
// until all servers report a later index, so a restarting server cannot miss one.
func (d *deletionQueue) applied(seen uint64) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.m) == 0 {
		d.done = max(d.done, seen)
	}
	return d.done
}

func (d *deletionQueue) add(seg *pb.Segment) {
	if seg.Uri == "" && !clusterstate.CanSplit(seg) { // a split segment leaves a journal, but no handle
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.m == nil {
		d.m = map[string]*pb.Segment{}
	}
	d.m[seg.Name] = seg
}

func (d *deletionQueue) drop(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if delete(d.m, name); len(d.m) == 0 {
		d.m = nil // all would keep scanning its capacity
	}
}

func (d *deletionQueue) all() []*pb.Segment {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make([]*pb.Segment, 0, len(d.m))
	for _, seg := range d.m {
		out = append(out, seg)
	}
	return out
}

// RemoveDeleted removes the local files of deleted segments. The leading controller deletes their
// objects from the deep store.
func (s *Service) RemoveDeleted(st *clusterview.State) {
	for _, seg := range s.deletions.all() {
		if clusterstate.CanSplit(seg) && s.env.Tasks.Busy(seg.Name) {
			continue // the replay that has split the segment still has its journal open
		}
		if st.Segment(seg.TableId, seg.Name) == nil { // otherwise st is older than the deletion
			s.removeUnopenedFiles(seg)
			s.lost.Delete(seg.Name)
			s.demoted.Delete(seg.Name)
			s.suspects.Delete(seg.Name)
			s.deletions.drop(seg.Name)
		}
	}
}

// removeUnopenedFiles removes the local files of a deleted segment that is not open on this server,
// which can happen after a crash.
func (s *Service) removeUnopenedFiles(seg *pb.Segment) {
	if s.segments.Get(seg.Name) != nil || s.env.Tasks.Busy(seg.Name) {
		return // the segment is in use; its files are removed when its handle is dropped
	}
	if err := s.RemoveFile(seg.TableId, seg.Name); err != nil {
		s.env.Log.Warn("could not remove file of deleted segment", "segment", seg.Name, "err", err)
	}
}

const (
	// sweepInterval is how often the data directory is scanned for orphaned files.
	sweepInterval = 10 * time.Minute
	// sweepAge is the minimum age of an orphaned file, since this server's view may be stale.
	sweepAge = time.Hour
	// wipeRetryInterval is the pause after a sweep for a wipe job has failed.
	wipeRetryInterval = 10 * time.Second
)

// Sweep removes files orphaned by crashes or missed deletions, on its first call and then every
// sweepInterval. The file of a known segment is removed only if the segment is durable and assigned
// elsewhere. Only the reconcile loop calls it.
func (s *Service) Sweep(st *clusterview.State) {
	if now := time.Now(); now.Sub(s.swept) > sweepInterval {
		first := s.swept.IsZero()
		s.swept = now
		if err := s.sweep(st, first); err != nil {
			s.env.Log.Warn("could not remove orphaned files; the next sweep retries", "err", err)
		}
	}
}

func (s *Service) sweep(st *clusterview.State, first bool) error {
	s.sweepCache(st)
	return errors.Join(s.sweepSegmentFiles(st, first), s.sweepJournals(st))
}

// unlessMissing returns err, or nil if err says that a file does not exist.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ForgetOldDefinitions discards what the service remembers about dropped tables and replaced definitions. No limit
// covers that memory, so this runs about once a second instead of with the infrequent Sweep.
func (s *Service) ForgetOldDefinitions(st *clusterview.State) {
	s.layouts.sweep(st)
	s.slow.sweep(st)
	s.Hot.deleteTables(s.env.IsDropped)
}

func (s *Service) sweepSegmentFiles(st *clusterview.State, first bool) (failed error) {
	tables, err := s.env.FS.List(s.env.SegmentDir())
	if err != nil {
		return unlessMissing(err)
	}
	for _, dir := range tables {
		id, err := strconv.ParseUint(dir, 10, 32)
		if err != nil {
			continue // not a table directory
		}
		dirPath := filepath.Join(s.env.SegmentDir(), dir)
		names, err := s.env.FS.List(dirPath)
		if err != nil {
			failed = cmp.Or(failed, unlessMissing(err))
			continue
		}
		for _, name := range names {
			path := filepath.Join(dirPath, name)
			if s.isOrphan(st, uint32(id), path, name, first) {
				s.env.Log.Info("removing orphaned file", "file", path)
				failed = cmp.Or(failed, unlessMissing(s.env.FS.Remove(path)))
			}
		}
		s.removeDirsIfDropped(st, uint32(id))
	}
	return failed
}

// isOrphan reports whether a file in a table's directory may be removed. Temporary files qualify
// only in the first sweep, when no task is writing yet.
func (s *Service) isOrphan(st *clusterview.State, tableID uint32, path, name string, first bool) bool {
	if strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, ".fetch") {
		return first
	}
	base, ok := strings.CutSuffix(strings.TrimSuffix(strings.TrimSuffix(name, ".corrupt"), derivedSuffix), ".seg")
	if !ok || s.segments.Get(base) != nil || s.env.Tasks.Busy(base) {
		return false
	}
	if seg := st.Segment(tableID, base); seg != nil {
		return !s.env.Assigned(seg) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && s.old(path)
	}
	return s.old(path)
}

func (s *Service) old(path string) bool {
	info, err := s.env.FS.Stat(path)
	return err == nil && (time.Since(info.ModTime) > sweepAge || info.ModTime.Before(s.wipedBefore))
}

// SweepBefore removes orphaned files older than created, without waiting for sweepAge. created is
// the creation time of a wipe job, which physically removes erased data. It returns an error while such a
// file remains. Only the reconcile loop calls it.
func (s *Service) SweepBefore(st *clusterview.State, created time.Time) error {
	if created.After(s.wipedBefore) || s.wipeErr != nil && time.Since(s.swept) >= wipeRetryInterval {
		s.wipedBefore, s.swept = created, time.Now()
		if s.wipeErr = s.sweep(st, false); s.wipeErr != nil {
			s.env.Log.Warn("could not remove files that may hold purged rows; the wipe waits for them", "err", s.wipeErr)
		}
	}
	return s.wipeErr
}

// AppliedIndex returns the cluster state index to report in heartbeats, given the index of the
// view. The result does not advance while a deletion is pending, so that the controllers
// retain that deletion.
func (s *Service) AppliedIndex(seen uint64) uint64 { return s.deletions.applied(seen) }

// sweepJournals removes the orphaned journals of segments that are built, deleted or reassigned.
func (s *Service) sweepJournals(st *clusterview.State) (failed error) {
	tables, err := s.env.FS.List(s.env.ConsumingDir())
	if err != nil {
		return unlessMissing(err) // the directory is created with the first journal
	}
	for _, dir := range tables {
		id, err := strconv.ParseUint(dir, 10, 32)
		if err != nil {
			continue // not a table directory
		}
		names, err := s.env.FS.List(filepath.Join(s.env.ConsumingDir(), dir))
		if err != nil {
			failed = cmp.Or(failed, unlessMissing(err))
			continue
		}
		for _, name := range names {
			if s.isOrphanJournal(st, uint32(id), name) {
				s.env.Log.Info("removing journal of segment that is not consuming", "segment", name)
				failed = cmp.Or(failed, s.env.RemoveJournal(uint32(id), name))
			}
		}
		s.removeDirsIfDropped(st, uint32(id))
	}
	return failed
}

func (s *Service) isOrphanJournal(st *clusterview.State, tableID uint32, name string) bool {
	if h := s.segments.Get(name); h != nil {
		return h.HasFile()
	}
	seg := st.Segment(tableID, name)
	if seg != nil && seg.Status <= pb.SegmentStatus_SEGMENT_ENDED && slices.Contains(seg.FormerReplicas, s.env.Instance.Id) {
		return false // the journal may be the only copy of records that have expired from the stream
	}
	return (seg == nil || !s.env.Assigned(seg)) && !s.env.Tasks.Busy(name) && s.old(s.env.JournalDir(tableID, name))
}
