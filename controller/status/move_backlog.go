package status

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A pause for a storage quota lasts until retention frees space. In a hybrid table, retention waits for
// RealtimeToOfflineSegmentsTask, and that task waits for unread records, because the time boundary would hide the
// rows that it misses. Two rules break this cycle:
//
//   - The task does not wait for a backlog that can only hold rows later than its buffer allows (MoveBacklog.Blocks).
//   - If the task must wait, the table may exceed its quota to read the backlog (moveAllowance).

// MoveBacklog identifies the partitions of a REALTIME table whose unread records may belong to the next time bucket
// that RealtimeToOfflineSegmentsTask moves.
type MoveBacklog struct {
	// Reports has the report of the most advanced replica of each consuming segment, by segment name.
	Reports map[string]*pb.ConsumerReport
	// Passed marks the partitions that have sealed a row from after the bucket's buffer period.
	Passed map[uint32]bool

	pause *pb.TablePause
	late  int64
}

// NewMoveBacklog returns the backlog for a bucket whose buffer period ends at late, in Unix microseconds.
func NewMoveBacklog(st *state.State, tab *pb.Table, def *schema.Table, observed map[string]members.Observation, late int64, now time.Time) *MoveBacklog {
	b := &MoveBacklog{Reports: members.LeadingReports(observed, tab.Id), Passed: map[uint32]bool{}, pause: tab.Pause, late: late}
	for seg := range st.TableSegments(tab.Id) {
		if !clusterstate.Visible(seg) || !lookup.HasFile(seg) {
			continue
		}
		if _, newest, ok := clusterstate.SegmentTimes(def, seg); ok && newest >= late && !lookup.IsFuture(def, seg.MaxTime, now) {
			b.Passed[seg.Partition] = true
		}
	}
	return b
}

// Blocks reports whether the move must wait until the partition of an unsealed segment has read more records.
func (b *MoveBacklog) Blocks(seg *pb.Segment) bool {
	r := b.Reports[seg.Name]
	if r.GetState() != "PAUSED" || b.pause.GetCode() != state.PauseByQuota {
		return !isCaughtUp(r)
	}
	// An idle partition never passes the buffer. But if it was caught up after that time, the move could have run
	// then, and would have missed the same records.
	arrivedLate := b.pause.TimeMicros >= b.late && slices.Contains(b.pause.CaughtUp, seg.Partition)
	return !b.Passed[seg.Partition] && r.LagRecords != 0 && !arrivedLate
}

func isCaughtUp(r *pb.ConsumerReport) bool {
	return r.GetState() == "CONSUMING" || r.GetState() == "NO_PARTITION"
}

// caughtUpPartitions returns the value of pb.TablePause.CaughtUp for a pause that begins now.
func caughtUpPartitions(st *state.State, tab *pb.Table, observed map[string]members.Observation) (out []uint32) {
	if st.Counterpart(tab) == nil {
		return nil
	}
	reports := members.LeadingReports(observed, tab.Id)
	for seg := range st.PendingSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && isCaughtUp(reports[seg.Name]) {
			out = append(out, seg.Partition)
		}
	}
	return out
}

// moveAllowance returns how many bytes of a table must not count against storage quotas, because only further
// ingestion can free them. Those are the expired segments that wait for a move which waits for unread records. The
// result is at most half of the table, or else an endless backlog of old rows would escape every quota.
func moveAllowance(st *state.State, tab *pb.Table, def *schema.Table, observed map[string]members.Observation, now time.Time) int64 {
	late, due := tasks.DueMove(&tasks.Scope{State: st, Now: now, Table: tab, Def: def, Settings: def.Config.Tasks[schema.TaskRealtimeToOffline]})
	if !due || def.Config.Retention == 0 {
		return 0
	}
	backlog := NewMoveBacklog(st, tab, def, observed, late, now)
	moved, _ := state.MovedUntil(tab)
	waits, expired := false, int64(0)
	for seg := range st.TableSegments(tab.Id) {
		switch _, newest, ok := clusterstate.SegmentTimes(def, seg); {
		case !clusterstate.Visible(seg):
		case !lookup.HasFile(seg):
			// Ingestion does not help a partition that is failing, and a pause does not hinder one that has passed the buffer.
			reported := backlog.Reports[seg.Name].GetState()
			waits = waits || (reported == "PAUSED" || reported == "CATCHING_UP") && !backlog.Passed[seg.Partition] && backlog.Blocks(seg)
		case ok && newest >= moved && newest < now.Add(-def.Config.Retention).UnixMicro():
			expired += int64(seg.Bytes)
		}
	}
	if !waits {
		return 0
	}
	return min(expired, st.Stored(tab.Id).Bytes/2)
}
