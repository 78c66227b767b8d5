// Package gc removes data from the cluster: segments past their retention period, retired segments,
// expired history of temporal tables, and purged rows. It also identifies orphaned deep store
// objects and moves old commit records out of the cluster state. The controller runs it on the
// leader, except that every controller wipes its own Raft log.
//
// The package uses these terms:
//
//   - A retired segment has been replaced or deleted, but is retained for queries on older
//     snapshots.
//   - The retention horizon of a temporal table is the point before which its history is discarded.
//   - A purge rewrites a table's segments without the rows that match a predicate, and deletes the
//     old files.
//   - A wipe removes leftover copies of purged rows from files that tables share, such as the Raft
//     log.
package gc

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// Collector deletes expired and purged data.
// Set its exported fields before use; options are documented in controller.Config.
type Collector struct {
	Cluster    *proposer.Proposer
	Liveness   *members.Tracker
	Jobs       *jobs.Runner
	Placement  *placement.Manager
	Boundaries *tables.Boundaries
	Archive    *recovery.Archive
	Loads      *loads.Manager
	Proxy      *proxy.Client

	Log             *slog.Logger
	Ctx             context.Context // cancelled at shutdown
	ExpiredSegments prometheus.Counter
	ID              string
	Lease           time.Duration
	DeepStore       objstore.Store
	Keys            *keyring.Ring // nil if the cluster does not encrypt
	WholeCommits    int
	CommitBytes     int64 // see resource.StateBudget.Commits
	Now             func() time.Time

	// freezeSlots limits the concurrent freezes of each owner. They run the owner's expressions, to which no limit of the owner applies.
	freezeSlots resource.KeyedSlots
	freezing    sync.Map // IDs of the retention jobs that are waiting for a broker
	unexpirable atomic.Pointer[unexpirable]
	lastExpiry  atomic.Pointer[expiryPass]
	windowStart atomic.Pointer[windowStart]
	wipedLog    atomic.Uint64
	wipedBlocks atomic.Uint64
	// settledUploads is the latest wipe job before which all uploads of block objects have ended.
	settledUploads atomic.Uint64
}

// expiryPass is what a call of Expire has learned about the tables in which nothing was due or blocked.
// It is immutable once it is published.
type expiryPass struct {
	st *state.State
	// due holds, by table ID, the Unix time in microseconds before which a table needs no scan, unless it changes.
	due map[uint32]int64
}

// maxExpiryPause is the longest time between two scans of an unchanged table.
const maxExpiryPause = time.Hour

// Expire deletes the segments whose rows are all past their table's retention, and counts the
// segments that cannot expire. An error in one table does not stop the expiry of the others.
func (c *Collector) Expire(ctx context.Context) (failed error) {
	st := c.Cluster.State()
	blocked, policy := unexpirable{}, st.Setting(settings.ImplausibleTime)
	pass := &expiryPass{st, map[uint32]int64{}}
	if last := c.lastExpiry.Load(); last != nil && last.st.Setting(settings.ImplausibleTime) == policy {
		changed := st.ChangedTables(last.st)
		for id, due := range last.due {
			if _, found := slices.BinarySearch(changed, id); !found && st.Table(id) == last.st.Table(id) && c.Now().UnixMicro() < due {
				pass.due[id] = due
			}
		}
	}
	for tab := range st.Tables() {
		if pass.due[tab.Id] != 0 {
			continue
		}
		def, err := clusterstate.DecodeTable(tab)
		if err != nil || def.Config.Retention == 0 {
			continue
		}
		names, kept, due := scanExpiry(st, def, c.Now(), policy)
		if len(names)+len(kept) == 0 {
			pass.due[tab.Id] = due
		}
		blocked.add(tab.Name, kept)
		if names, err = c.Boundaries.CoverExpired(ctx, tab, names); err == nil && len(names) > 0 {
			err = c.runRetentionJob(ctx, st, tab, names)
		}
		failed = cmp.Or(failed, err)
	}
	c.lastExpiry.Store(pass)
	if old := c.unexpirable.Swap(&blocked); blocked.segments > 0 && (old == nil || old.segments != blocked.segments) {
		c.Log.Warn("retention cannot expire some segments", "segments", blocked.segments, "first", blocked.first)
	}
	return failed
}

// unexpirable summarizes the segments that the last retention pass could not expire.
type unexpirable struct {
	segments int
	first    string // table of the first segment that could not expire, and the reason
}

func (u *unexpirable) add(table string, kept []string) {
	if len(kept) > 0 && u.first == "" {
		u.first = table + ": " + kept[0]
	}
	u.segments += len(kept)
}

// count returns the number of segments. u may be nil.
func (u *unexpirable) count() int {
	if u == nil {
		return 0
	}
	return u.segments
}

// health returns the message to show in /health.
func (u *unexpirable) health() string {
	if u.count() == 0 {
		return "ok"
	}
	return fmt.Sprintf("%d segments are retained although they may be past the retention period (%s); "+
		"see system.segments for details; cluster setting %s controls how segments with implausible timestamps expire",
		u.segments, u.first, settings.ImplausibleTime)
}

// Expired returns the committed segments that are past retention, and a reason for each segment
// that cannot expire.
func Expired(st *state.State, def *schema.Table, now time.Time, policy string) (names, kept []string) {
	names, kept, _ = scanExpiry(st, def, now, policy)
	return names, kept
}

// scanExpiry is like Expired. It also returns the Unix time in microseconds at which to scan again, which is
// no later than the next segment's expiry.
func scanExpiry(st *state.State, def *schema.Table, now time.Time, policy string) (names, kept []string, due int64) {
	oldest, wait := now.Add(-def.Config.Retention).UnixMicro(), maxExpiryPause.Microseconds()
	// If rows can supersede each other, as in upsert tables, a partition's segments must expire
	// oldest first. Otherwise superseded rows could reappear.
	together, stays := def.Model().Versioned(), map[uint32]bool{}
	blocked := map[uint32]bool{} // partitions in which an older segment cannot expire and is listed in kept
	lateCutoff := lateRowsCutoff(st, def, now)
	expiresOffline := func(seg *pb.Segment) bool {
		expires, _ := checkExpiry(def, seg, lateCutoff, policy)
		return expires
	}
	for seg := range st.TableSegments(def.ID) {
		if seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		if !clusterstate.Visible(seg) {
			continue // not yet committed by its load, or already replaced
		}
		expires, implausible := checkExpiry(def, seg, oldest, policy)
		if soon, _ := checkExpiry(def, seg, oldest+wait, policy); soon {
			wait = 0
		}
		implausible = cmp.Or(implausible, clusterstate.RetentionObstacle(def, seg, now.UnixMicro()))
		switch {
		case together && stays[seg.Partition]:
			if expires && blocked[seg.Partition] {
				kept = append(kept, "an older segment of the partition cannot be expired")
			}
		case expires && seg.LateRows && !expiresOffline(seg):
			kept = append(kept, "segment "+seg.Name+" has late rows that were not moved to the OFFLINE table; deleting the segment discards them")
			stays[seg.Partition], blocked[seg.Partition] = true, true
		case expires:
			names = append(names, seg.Name)
		case implausible != "":
			kept = append(kept, implausible)
			stays[seg.Partition], blocked[seg.Partition] = true, true
		default:
			stays[seg.Partition] = true
		}
	}
	return names, kept, now.UnixMicro() + wait
}

// lateRowsCutoff returns the retention cutoff for rows that RealtimeToOfflineSegmentsTask has missed, in
// Unix microseconds. They are kept for as long as the OFFLINE table would have kept them.
func lateRowsCutoff(st *state.State, def *schema.Table, now time.Time) int64 {
	other := st.Counterpart(st.Table(def.ID))
	if task := def.Config.Tasks[schema.TaskRealtimeToOffline]; other == nil || task == nil || task.Off() {
		return math.MaxInt64
	}
	offline, err := clusterstate.DecodeTable(other)
	if err != nil || offline.Config.Retention == 0 {
		return math.MinInt64
	}
	return now.Add(-offline.Config.Retention).UnixMicro()
}

// checkExpiry reports whether a segment is older than the retention cutoff oldest. If the segment
// is retained because its timestamps are implausible, it also returns the reason.
func checkExpiry(def *schema.Table, seg *pb.Segment, oldest int64, policy string) (expires bool, implausible string) {
	implausible = clusterstate.ImplausibleTimes(def, seg)
	if newest, ok := expiryTime(def, seg, implausible != "", policy); ok && newest < oldest {
		return true, ""
	}
	if policy == settings.ImplausibleDelete {
		implausible = ""
	}
	return false, implausible
}

// expiryTime returns the time, in Unix microseconds, from which a segment's retention period is
// measured. It returns false if the segment never expires.
//
// The time is normally the timestamp of the newest row. For a segment without a time range, it is
// the time at which the segment was sealed. If only the oldest timestamp is implausible, the result
// is no earlier than the time at which the segment was ingested.
func expiryTime(def *schema.Table, seg *pb.Segment, implausible bool, policy string) (int64, bool) {
	oldest, newest, ok := clusterstate.SegmentTimes(def, seg)
	arrived := clusterstate.ArrivalTime(seg)
	switch {
	case !ok:
		return seg.EndedMicros, seg.EndedMicros > 0
	case !implausible || policy == settings.ImplausibleDelete:
		return newest, true
	case policy == settings.ImplausibleArrival:
		return arrived, arrived > 0
	case clusterstate.PlausibleTime(newest) && !clusterstate.PlausibleTime(oldest):
		return max(newest, arrived), arrived > 0
	}
	return 0, false
}

// CheckOldestFirst rejects deleting a segment of an upsert or dedup table before the older ones in its
// partition, because superseded rows would reappear.
func CheckOldestFirst(st *state.State, tab *pb.Table, names []string) error {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil || !def.Model().Versioned() {
		return err
	}
	goes, stays := map[string]bool{}, map[uint32]string{}
	for _, name := range names {
		goes[name] = true
	}
	for seg := range st.TableSegments(tab.Id) {
		switch older := stays[seg.Partition]; {
		case !clusterstate.Visible(seg):
		case !goes[seg.Name]:
			stays[seg.Partition] = seg.Name
		case older != "":
			return apierr.Conflict("cannot delete segment %s before the older segment %s, because superseded rows would reappear: "+
				"delete both, or send records with deleteRecordColumn set", seg.Name, older)
		}
	}
	return nil
}

// RetentionHealth describes the segments that cannot expire, or returns "ok".
func (c *Collector) RetentionHealth() string { return c.unexpirable.Load().health() }

// NumUnexpirable returns the number of segments that the last retention pass could not expire.
func (c *Collector) NumUnexpirable() int { return c.unexpirable.Load().count() }
