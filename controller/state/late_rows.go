package state

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RealtimeToOfflineSegmentsTask copies each time bucket once, from the segments that were sealed when it
// planned the move. Any other segment with rows before the watermark may hold the only copy of those
// rows. Segment.LateRows records that, so that retention keeps the segment.

// MoveWatermark is the watermark of RealtimeToOfflineSegmentsTask, in Pinot's format.
type MoveWatermark struct {
	Watermark int64 `json:"watermarkMs"`
}

// MovedUntil returns the watermark of a REALTIME table in Unix microseconds. ok is false before the
// first move.
func MovedUntil(tab *pb.Table) (at int64, ok bool) {
	return parseWatermark(tab.GetTaskWatermarks()[schema.TaskRealtimeToOffline])
}

func parseWatermark(raw string) (at int64, ok bool) {
	var m MoveWatermark
	if raw == "" || json.Unmarshal([]byte(raw), &m) != nil {
		return 0, false
	}
	return m.Watermark * 1000, true
}

// FirstMoveStart returns where the task starts without a watermark, in Unix microseconds: at the end of
// the existing OFFLINE data, ignoring segments more than a day in the future.
func (s *State) FirstMoveStart(offlineID uint32, def *schema.Table, now time.Time) int64 {
	from, latest := int64(0), now.Add(24*time.Hour).UnixMicro()
	for seg := range s.TableSegments(offlineID) {
		if _, newest, ok := clusterstate.SegmentTimes(def, seg); ok && clusterstate.Visible(seg) && newest <= latest {
			tick := def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)].Tick()
			from = max(from, newest+max(tick.Microseconds(), 1))
		}
	}
	return from
}

// startsBeforeWatermark reports whether the task has already passed the oldest row of seg.
func (s *State) startsBeforeWatermark(seg *pb.Segment) bool {
	tab := s.Table(seg.TableId)
	until, moved := MovedUntil(tab)
	if !moved {
		return false
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return true // when in doubt, keep the rows
	}
	oldest, _, ok := clusterstate.SegmentTimes(def, seg)
	return ok && oldest < until
}

// markMissedSegments sets LateRows on the segments that were sealed while the move l was in progress.
// It rejects the move if files were loaded for its time range meanwhile, because their rows would be duplicated.
// The caller must not have set the watermarks of l yet.
func (t *tx) markMissedSegments(l *pb.Load) error {
	for _, w := range l.Watermarks {
		tab := t.Table(w.TableId)
		if w.Type != schema.TaskRealtimeToOffline || tab == nil {
			continue
		}
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			return err
		}
		to, _ := parseWatermark(w.Value)
		from, moved := MovedUntil(tab)
		for seg := range t.TableSegments(l.TableId) {
			oldest, newest, ok := clusterstate.SegmentTimes(def, seg)
			loadedSince := clusterstate.Visible(seg) && seg.VisibleIndex > l.Job && seg.EndReason != "task"
			if ok && loadedSince && oldest < to && (!moved || newest >= from) {
				return apierr.Conflict("cannot move the rows: segment %s was loaded concurrently for the same time", seg.Name)
			}
		}
		if !moved {
			from = t.FirstMoveStart(l.TableId, def, time.UnixMicro(t.cmd.TimeMicros))
		}
		var missed []*pb.Segment
		for seg := range t.TableSegments(tab.Id) {
			oldest, newest, ok := clusterstate.SegmentTimes(def, seg)
			if !ok || oldest >= to || newest < from || seg.RetiredMicros != 0 || slices.Contains(l.Reads, seg.Name) {
				continue
			}
			// The output of a merge inherits the flag from its inputs when the merge commits.
			if !seg.Staged || t.Load(seg.Load).GetMode() != pb.LoadMode_LOAD_SWAP {
				missed = append(missed, clone(seg))
			}
		}
		for _, seg := range missed {
			seg.LateRows = true
			t.setSegment(seg)
		}
	}
	return nil
}
