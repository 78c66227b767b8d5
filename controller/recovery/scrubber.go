package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// fullScrubTimePerObject stretches the interval between two checks of all objects in a large cluster.
// A check takes one LIST request per 1,000 objects, so this limits them to 1,000 requests an hour. The
// objects with unsealed rows are checked every archive.ScrubPeriod.
const fullScrubTimePerObject = time.Hour / 1_000_000

// reference is a deep store object that a cluster state needs.
type reference struct {
	key string
	// bytes is the object's size, or 0 if the state does not record it. For a block object, it is the
	// end of the table's last block.
	bytes int64
	// unsealed is the ID of the table whose unsealed rows the object holds, or 0 for other objects.
	unsealed uint32
	// segment is the name of the segment that the object is the file of, if a server may have it.
	segment string
}

// fits reports whether a listed object has the size that r requires.
func (r reference) fits(listed objstore.Info) bool {
	if r.unsealed != 0 {
		return listed.Bytes >= r.bytes
	}
	return r.bytes == 0 || archive.HasSize(listed, r.bytes)
}

// references returns the deep store objects that st refers to. Unless all is set, it returns only
// those with unsealed rows. An object can appear several times.
func references(st *state.State, deep objstore.Store, all bool) (refs []reference) {
	ends := map[reference]int64{}
	for b := range st.Blocks() {
		if at := b.Location; at != nil {
			r := reference{key: at.Object, unsealed: b.TableId}
			ends[r] = max(ends[r], int64(at.Offset+at.Bytes))
		}
	}
	for r, end := range ends {
		r.bytes = end
		refs = append(refs, r)
	}
	if !all {
		return refs
	}
	for seg := range st.Segments() {
		if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			refs = appendURI(refs, deep, seg.Uri, seg.Bytes, seg.Name)
		}
	}
	for seg := range st.DroppedSegments() {
		if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			refs = appendURI(refs, deep, seg.Uri, seg.Bytes, "")
		}
	}
	for b := range st.Backups() {
		refs = appendURI(refs, deep, b.Uri, 0, "")
	}
	for _, run := range st.CommitLog().RunsFrom(0) {
		if run.Object != "" {
			refs = append(refs, reference{key: run.Object})
		}
	}
	for b := range st.AuditLog().Blocks(0) {
		if b.Object != "" {
			refs = append(refs, reference{key: b.Object, bytes: int64(b.Bytes)})
		}
	}
	return refs
}

// appendURI adds the object at uri to refs, unless it is outside the deep store.
func appendURI(refs []reference, deep objstore.Store, uri string, bytes uint64, segment string) []reference {
	key, err := deep.Key(uri)
	if err != nil {
		return refs
	}
	return append(refs, reference{key: key, bytes: int64(bytes), segment: segment})
}

// scrubber checks that the objects that the cluster state refers to exist and have the right size.
// archive.Writer does the same for snapshots and journals. A scrubber runs on the leader, and is the only
// process that lists segment files regularly. It reports the damaged and the modified ones to their
// servers, which verify the content and upload a damaged file again.
type scrubber struct {
	arc      *Archive
	nextFull time.Time
	versions map[uint64]uint64      // the version of each object in the last full pass, by key; both are hashed
	damaged  []reference            // what the last pass found; checked in every pass until repaired
	faults   map[string]string      // what is wrong with those objects, by key
	sealed   map[reference]bool     // the damaged objects whose table has been sealed
	backups  map[string][]reference // the segment files of each backup, by the URI of its manifest
}

func (s *scrubber) run(ctx context.Context) {
	for s.arc.Cluster.Sleep(ctx, min(archive.ScrubPeriod, s.arc.ScrubInterval)) {
		if err := s.pass(ctx); err != nil && ctx.Err() == nil {
			s.arc.Log.Warn("could not scrub the deep store", "err", err)
		}
	}
}

func (s *scrubber) pass(ctx context.Context) error {
	full := !time.Now().Before(s.nextFull)
	if full {
		s.readManifests(ctx)
	}
	refs, versions, modified := append(s.references(full), s.damaged...), map[uint64]uint64{}, map[string]bool{}
	faults, unlisted, err := findFaults(ctx, s.arc.DeepStore, refs, func(listed objstore.Info) {
		key, version := xxhash.Sum64String(listed.Key), xxhash.Sum64String(listed.Version)
		if was, known := s.versions[key]; known && was != version {
			modified[listed.Key] = true
		}
		versions[key] = version
	})
	// The objects that could not be listed keep their earlier status.
	for _, r := range refs {
		key := xxhash.Sum64String(r.key)
		if version, known := s.versions[key]; known && unlisted[r.key] {
			versions[key] = version
		}
	}
	for key, fault := range s.faults {
		if unlisted[key] {
			faults[key] = fault
		}
	}
	if s.faults = faults; full {
		s.versions, s.nextFull = versions, time.Now().Add(max(s.arc.ScrubInterval, time.Duration(len(versions))*fullScrubTimePerObject))
	}
	for _, r := range refs {
		if r.segment != "" && (faults[r.key] != "" || modified[r.key]) {
			s.arc.Liveness.Leases.ReportSuspect(s.arc.Cluster.State().Segment(r.segment))
		}
	}
	// The cluster deletes an object only after it has left the state, so an object is damaged only if
	// the state still refers to it after the listing.
	s.damaged = nil
	if len(faults) > 0 {
		s.damaged = slices.DeleteFunc(s.references(true), func(r reference) bool { return faults[r.key] == "" })
	}
	var found []string
	for _, r := range s.damaged {
		found = append(found, s.arc.DeepStore.URI(r.key)+" "+faults[r.key])
	}
	slices.Sort(found)
	s.arc.recovery.reportDamaged(s.arc.Log, slices.Compact(found))
	return errors.Join(err, s.sealDamaged(ctx))
}

// references adds the files of backups, which only their manifests name, to those of the current
// state.
func (s *scrubber) references(all bool) []reference {
	st := s.arc.Cluster.State()
	refs := references(st, s.arc.DeepStore, all)
	if all {
		for b := range st.Backups() {
			refs = append(refs, s.backups[b.Uri]...)
		}
	}
	return refs
}

// readManifests updates s.backups. Manifests are immutable, so each is read once.
func (s *scrubber) readManifests(ctx context.Context) {
	known, manifests := s.backups, &Backups{DeepStore: s.arc.DeepStore}
	s.backups = map[string][]reference{}
	for b := range s.arc.Cluster.State().Backups() {
		files, ok := known[b.Uri]
		if !ok {
			m, err := manifests.ReadManifest(ctx, b)
			if err != nil {
				s.arc.Log.Warn("could not check the files of a backup", "backup", b.Name, "err", err)
				continue
			}
			for _, seg := range slices.Concat(m.GetSegments(), m.GetOffline().GetSegments()) {
				files = appendURI(files, s.arc.DeepStore, seg.Uri, seg.Bytes, "")
			}
		}
		s.backups[b.Uri] = files
	}
}

// sealDamaged repairs the damaged objects with unsealed rows by sealing their tables. The servers
// then upload the rows as segments, and the state no longer needs the objects.
//
// A table is not sealed while no server has the damaged rows. An operator can give up just those
// rows of a consuming segment, but only the whole of an ended one.
func (s *scrubber) sealDamaged(ctx context.Context) (err error) {
	sealed, results := map[reference]bool{}, map[uint32]error{}
	lost := s.tablesWithLostRows(ctx)
	for _, r := range s.damaged {
		if lost[r.unsealed] {
			continue
		}
		if _, proposed := results[r.unsealed]; r.unsealed != 0 && !s.sealed[r] && !proposed {
			_, results[r.unsealed] = s.arc.Cluster.ProposeSeal(ctx, r.unsealed, true)
		}
		sealed[r] = s.sealed[r] || results[r.unsealed] == nil
	}
	s.sealed = sealed
	return errors.Join(slices.Collect(maps.Values(results))...)
}

// tablesWithLostRows returns the IDs of the tables with a damaged block that no live server has consumed.
func (s *scrubber) tablesWithLostRows(ctx context.Context) map[uint32]bool {
	if len(s.damaged) == 0 {
		return nil
	}
	type partition struct{ table, id uint32 }
	st, consumed := s.arc.Cluster.State(), map[partition]uint64{}
	for _, o := range s.arc.Liveness.Observe(ctx) {
		for _, c := range o.Heartbeat.GetConsumers() {
			if seg, p := st.Segment(c.Segment), (partition{c.TableId, c.Partition}); o.Alive && seg != nil {
				consumed[p] = max(consumed[p], seg.FirstSeq+c.Rows)
			}
		}
	}
	damaged, lost := map[string]bool{}, map[uint32]bool{}
	for _, r := range s.damaged {
		damaged[r.key] = true
	}
	for b := range st.Blocks() {
		if damaged[b.Location.GetObject()] && consumed[partition{b.TableId, clusterstate.BlockPartition(b)}] < b.FirstSeq+b.Rows {
			lost[b.TableId] = true
		}
	}
	return lost
}

// findFaults returns what is wrong with each damaged object, by key. It scans each top-level
// directory that refs point into, and calls visit for the objects that it comes across. If a scan fails,
// findFaults continues with the others, and returns the keys of that directory as unlisted, with the error.
func findFaults(
	ctx context.Context, deep objstore.Store, refs []reference, visit func(objstore.Info),
) (faults map[string]string, unlisted map[string]bool, failed error) {
	faults, unlisted = map[string]string{}, map[string]bool{}
	longest, prefixes := map[string]reference{}, map[string]string{}
	for _, r := range refs {
		if faults[r.key] = "is missing"; r.bytes > longest[r.key].bytes {
			longest[r.key] = r
		}
		dir, _, _ := strings.Cut(r.key, "/")
		prefix, seen := prefixes[dir]
		if !seen {
			prefix = r.key[:strings.LastIndexByte(r.key, '/')+1]
		}
		for !strings.HasPrefix(r.key, prefix) {
			prefix = prefix[:strings.LastIndexByte(prefix[:len(prefix)-1], '/')+1]
		}
		prefixes[dir] = prefix
	}
	wanted := slices.Sorted(maps.Keys(faults))
	for _, prefix := range prefixes {
		err := objstore.Scan(ctx, deep, prefix, "", func(listed objstore.Info) (skipTo string) {
			visit(listed)
			if r := longest[listed.Key]; r.fits(listed) {
				delete(faults, listed.Key)
			} else {
				faults[listed.Key] = fmt.Sprintf("has %d bytes instead of %d", listed.Bytes, r.bytes)
			}
			// Skip the objects that only the restore window retains, which can be the great majority.
			if next, _ := slices.BinarySearch(wanted, listed.Key+"\x00"); next < len(wanted) {
				return wanted[next][:len(wanted[next])-1]
			}
			if prefix == "" { // a damaged record can name a key outside all directories
				return ""
			}
			return objstore.EndOf(prefix)
		})
		if err == nil {
			continue
		}
		failed = errors.Join(failed, err)
		for _, key := range wanted {
			if strings.HasPrefix(key, prefix) {
				unlisted[key] = true
				delete(faults, key)
			}
		}
	}
	return faults, unlisted, failed
}
