package server

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// removeFile deletes the local file of a dropped segment.
func (s *sealedService) removeFile(tableID uint32, name string) error {
	s.removeDerived(tableID, name)
	if err := s.env.removeJournal(tableID, name); err != nil {
		return stepFailed(stepDelete, err)
	}
	if err := s.env.FS.Remove(s.env.segmentPath(tableID, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return stepFailed(stepDelete, err)
	}
	return nil
}

// deletionQueue holds deleted segments whose deep-store object may still have to be deleted. The
// cluster view adds entries, and the reconcile loop removes them.
type deletionQueue struct {
	mu   sync.Mutex
	m    map[string]*pb.Segment
	done uint64 // state index up to which all deletions are complete
}

// applied returns the state index to report as applied, given the index of the current view. It
// does not advance while a deletion is pending. Controllers retain deletions until all servers are
// past them, so a restart loses none.
func (d *deletionQueue) applied(seen uint64) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.m) == 0 {
		d.done = max(d.done, seen)
	}
	return d.done
}

func (d *deletionQueue) add(seg *pb.Segment) {
	if seg.Uri == "" {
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
	delete(d.m, name)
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

// deleter returns the server that deletes the object of a deleted segment: its
// first replica that is still registered, else the first of all servers.
func deleter(st *clusterview.State, seg *pb.Segment) string {
	for _, id := range seg.Replicas {
		if st.Instances[id] != nil {
			return id
		}
	}
	best := ""
	for id, inst := range st.Instances {
		if inst.Role == pb.Role_ROLE_SERVER && (best == "" || id < best) {
			best = id
		}
	}
	return best
}

// deleteObjects removes the objects of deleted segments from the deep store.
func (s *sealedService) deleteObjects(st *clusterview.State) {
	for _, seg := range s.deletions.all() {
		if st.Segment(seg.TableId, seg.Name) != nil {
			continue // st is older than the deletion
		}
		s.removeUnopenedFiles(seg)
		if deleter(st, seg) != s.env.Instance.Id {
			s.deletions.drop(seg.Name)
			continue
		}
		s.env.startTask("delete "+seg.Name, func(ctx context.Context) error {
			err := s.deleteObject(ctx, seg)
			if err == nil {
				s.deletions.drop(seg.Name)
			}
			return stepFailed(stepDelete, err)
		})
	}
}

// removeUnopenedFiles removes the files of a deleted segment that has no handle, as after a crash.
func (s *sealedService) removeUnopenedFiles(seg *pb.Segment) {
	if s.segments.get(seg.Name) != nil || s.env.tasks.busy(seg.Name) {
		return // dropping the handle removes the files
	}
	if err := s.removeFile(seg.TableId, seg.Name); err != nil {
		s.env.log.Warn("could not remove file of deleted segment", "segment", seg.Name, "err", err)
	}
}

func (s *sealedService) deleteObject(ctx context.Context, seg *pb.Segment) error {
	key, err := s.env.DeepStore.Key(seg.Uri)
	if err != nil {
		// The object is in a store that this server is not configured for.
		s.env.log.Warn("could not remove deleted segment from the deep store", "segment", seg.Name, "uri", seg.Uri, "err", err)
		return nil
	}
	err = s.env.DeepStore.Delete(ctx, key)
	s.env.recordDeepStoreResult(ctx, err)
	return err
}

const (
	// sweepInterval is how often the data directory is scanned for orphaned files.
	sweepInterval = 10 * time.Minute
	// sweepAge is the minimum age of an orphaned file, since this server's view may be stale.
	sweepAge = time.Hour
)

// sweep removes files orphaned by crashes or missed deletions, on its first call and then every
// sweepInterval. The file of a known segment is removed only if the segment is durable and assigned
// elsewhere. Only the reconcile loop calls it.
func (s *sealedService) sweep(st *clusterview.State) {
	if now := time.Now(); now.Sub(s.swept) > sweepInterval {
		first := s.swept.IsZero()
		s.swept = now
		s.sweepSegmentFiles(st, first)
		s.sweepJournals(st)
		s.sweepCache(st)
	}
}

func (s *sealedService) sweepSegmentFiles(st *clusterview.State, first bool) {
	tables, err := s.env.FS.List(s.env.segmentDir())
	if err != nil {
		s.env.log.Warn("could not list data directory", "err", err)
		return
	}
	for _, dir := range tables {
		id, err := strconv.ParseUint(dir, 10, 32)
		if err != nil {
			continue // not ours
		}
		folder := filepath.Join(s.env.segmentDir(), dir)
		names, err := s.env.FS.List(folder)
		if err != nil {
			continue
		}
		for _, name := range names {
			path := filepath.Join(folder, name)
			if s.isOrphan(st, uint32(id), path, name, first) {
				s.env.log.Info("removing orphaned file", "file", path)
				s.env.FS.Remove(path) // the next sweep retries on failure
			}
		}
	}
}

// isOrphan reports whether a file in a table's directory may be removed. Temporary files qualify
// only in the first sweep, when no task is writing yet.
func (s *sealedService) isOrphan(st *clusterview.State, tableID uint32, path, name string, first bool) bool {
	if strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, ".fetch") {
		return first
	}
	base, ok := strings.CutSuffix(strings.TrimSuffix(strings.TrimSuffix(name, ".corrupt"), derivedSuffix), ".seg")
	if !ok || s.segments.get(base) != nil || s.env.tasks.busy(base) {
		return false
	}
	if seg := st.Segment(tableID, base); seg != nil {
		return !s.env.assigned(seg) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && s.old(path)
	}
	return s.old(path)
}

func (s *sealedService) old(path string) bool {
	info, err := s.env.FS.Stat(path)
	return err == nil && (time.Since(info.ModTime) > sweepAge || info.ModTime.Before(s.wipedBefore))
}

// clusterFile holds the ID of the cluster that owns the data directory; without it the directory is
// unowned. clusterSumFile holds a checksummed copy, because a corrupt ID would make all local data
// unavailable.
const (
	clusterFile    = "CLUSTER"
	clusterSumFile = "CLUSTER.sum"
)

// withSum returns the content of clusterSumFile.
func withSum(cluster string) string {
	return fmt.Sprintf("%s %08x\n", cluster, crc32.ChecksumIEEE([]byte(cluster)))
}

// bindCluster restricts the view to the cluster that owns the data directory. In any other cluster,
// all local segments would be unknown and therefore dropped.
func (s *Server) bindCluster() error {
	raw, err := vfs.ReadFile(s.env.FS, filepath.Join(s.env.DataDir, clusterFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.env.emptyAtStart = true
		return nil
	case err != nil:
		return fmt.Errorf("could not access the data directory: %w", err)
	}
	s.clusterID = strings.TrimSpace(string(raw))
	sum, err := vfs.ReadFile(s.env.FS, filepath.Join(s.env.DataDir, clusterSumFile))
	if noted, _, _ := strings.Cut(string(sum), " "); err == nil && string(sum) == withSum(noted) {
		s.clusterID = noted
	}
	if string(raw) != s.clusterID+"\n" || string(sum) != withSum(s.clusterID) {
		if err := s.writeCluster(s.clusterID); err != nil {
			return fmt.Errorf("could not access the data directory: %w", err)
		}
	}
	s.env.view.Expect(s.clusterID)
	return nil
}

func (s *Server) writeCluster(id string) error {
	if err := vfs.WriteFile(s.env.FS, filepath.Join(s.env.DataDir, clusterSumFile), []byte(withSum(id))); err != nil {
		return err
	}
	return vfs.WriteFile(s.env.FS, filepath.Join(s.env.DataDir, clusterFile), []byte(id+"\n"))
}

// persistClusterID stores the cluster ID on first contact, and again when a recovered cluster
// replaces the old one.
func (s *Server) persistClusterID(st *clusterview.State) error {
	if s.clusterID == st.ClusterID || st.ClusterID == "" {
		return nil
	}
	if s.clusterID != "" {
		if err := s.rollBack(st); err != nil {
			return fmt.Errorf("could not join the recovered cluster: %w", err)
		}
	}
	if err := s.writeCluster(st.ClusterID); err != nil {
		return err
	}
	s.clusterID = st.ClusterID
	return nil
}

// failures returns the last error of each failing segment task or deletion, by task name.
func (s *Server) failures() map[string]error {
	st := s.env.view.State()
	var tables []*clusterview.Table
	for _, t := range st.Tables {
		tables = append(tables, t)
	}
	return s.env.tasks.failures(func(name string) bool {
		return strings.HasPrefix(name, "delete ") || slices.ContainsFunc(tables, func(t *clusterview.Table) bool { return t.Segment(name) != nil })
	})
}

// sweepBefore immediately removes the orphaned files from before a wipe job's creation time. Only
// the reconcile loop calls it.
func (s *sealedService) sweepBefore(st *clusterview.State, created time.Time) {
	if created.After(s.wipedBefore) {
		s.wipedBefore = created
		s.sweepSegmentFiles(st, false)
		s.sweepJournals(st)
		s.sweepCache(st)
	}
}

// appliedIndex returns the state index to report in heartbeats, given the index of the view. It
// stays behind while a deletion is pending.
func (s *sealedService) appliedIndex(seen uint64) uint64 { return s.deletions.applied(seen) }
