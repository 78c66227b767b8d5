package tasks

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RealtimeToOfflineSegmentsTask copies sealed rows to the OFFLINE table of a hybrid table, one time
// bucket at a time. Its watermark advances in the log entry that makes the new segments visible, so
// a crash never copies a row twice. The REALTIME table serves the rows until the time boundary
// follows.

func init() { Add(&Type{Name: schema.TaskRealtimeToOffline, Plan: planOffline}) }

// Defaults of RealtimeToOfflineSegmentsTask, as in Pinot.
const (
	moveBucket = 24 * time.Hour
	moveBuffer = 48 * time.Hour
)

// MoveSettings are the worker's parameters for a RealtimeToOfflineSegmentsTask.
type MoveSettings struct {
	// From (inclusive) and To (exclusive) are literals of the time column.
	From   string            `json:"from"`
	To     string            `json:"to"`
	Newest int64             `json:"newest"` // inclusive end of the range, in the unit of Segment.MaxTime
	Rows   int               `json:"rows"`   // maximum number of rows per new segment
	RollUp bool              `json:"rollUp,omitempty"`
	Sums   map[string]string `json:"aggregations,omitempty"`
	Round  map[string]int64  `json:"round,omitempty"`
}

var (
	errNoOffline = errors.New("there is no OFFLINE table of the same name to move rows to")
	errNoStream  = errors.New("the task must be configured on the REALTIME table")
	errNoTimes   = errors.New("the time column must hold timestamps, dates or epoch numbers so that rows can be bucketed by time")
)

func planOffline(s *Scope) ([]Subtask, error) {
	m, err := newMover(s)
	if err != nil {
		return nil, err
	}
	offline := s.State.Counterpart(s.Table)
	from, to, ok := m.window(offline)
	if !ok || !m.isDue(to) || !m.complete(to) {
		return nil, nil
	}
	if err := cmp.Or(checkNoBackfill(s), m.checkNotLoaded(offline, from, to)); err != nil {
		return nil, err
	}
	return m.subtask(offline, from, to)
}

// DueMove reports whether the table of s has RealtimeToOfflineSegmentsTask enabled, and the buffer period of its
// next time bucket is over. late is the end of that period in Unix microseconds.
func DueMove(s *Scope) (late int64, due bool) {
	if s.Settings == nil || s.Settings.Off() {
		return 0, false
	}
	m, err := newMover(s)
	if err != nil {
		return 0, false // the planner reports it
	}
	_, to, ok := m.window(s.State.Counterpart(s.Table))
	return to + m.buffer, ok && m.isDue(to)
}

func newMover(s *Scope) (*mover, error) {
	offline := s.State.Counterpart(s.Table)
	at := s.Def.Schema.Index(s.Def.Config.TimeColumn)
	switch {
	case s.Def.Type != schema.Realtime:
		return nil, errNoStream
	case offline == nil:
		return nil, errNoOffline
	case at < 0 || !s.Def.Schema.Fields[at].IsEpochBased():
		return nil, errNoTimes
	}
	m := &mover{s: s, field: &s.Def.Schema.Fields[at], buffer: s.Settings.Period("bufferTimePeriod", moveBuffer).Microseconds()}
	tick := m.field.Tick()
	bucket := max(s.Settings.Period("bucketTimePeriod", moveBucket), tick, time.Millisecond)
	// Round the bucket size up to a multiple of the time column's unit. A bucket that ended between
	// two representable times would lose rows.
	m.bucket = (bucket + (tick-bucket%tick)%tick).Microseconds()
	m.collect()
	return m, nil
}

// isDue reports whether the buffer period after a time is over.
func (m *mover) isDue(to int64) bool { return to+m.buffer <= m.s.Now.UnixMicro() }

// checkNotLoaded rejects moving a time range for which files have been loaded into the OFFLINE table, which would
// then have the rows twice. Skipping the range could lose rows, because the files may cover only a part of it.
// Like State.FirstMoveStart, it ignores segments more than a day in the future.
func (m *mover) checkNotLoaded(offline *pb.Table, from, to int64) error {
	latest := m.s.Now.Add(24 * time.Hour).UnixMicro()
	for seg := range m.s.State.TableSegments(offline.Id) {
		oldest, newest, ok := clusterstate.SegmentTimes(m.s.Def, seg)
		if ok && clusterstate.Visible(seg) && oldest < to && newest >= from && newest <= latest {
			start := m.field.TimeText(m.field.FromMicros(from))
			return fmt.Errorf("cannot move the rows from %s on, because segment %s of the OFFLINE table already covers that time: "+
				"remove the rows that were loaded for that time, or disable the task", start, seg.Name)
		}
	}
	return nil
}

// checkNoBackfill rejects a move while a batch load into the REALTIME table is in progress. If the task
// advanced its watermark past the timestamps of that load's rows, it would never copy them to the
// OFFLINE table. The loads take priority, because the table accepts no more of them after the first move.
func checkNoBackfill(s *Scope) error {
	for l := range s.State.TableLoads(s.Table.Id) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && l.Mode == pb.LoadMode_LOAD_APPEND {
			return fmt.Errorf("cannot move rows while load %d into the REALTIME table is in progress: "+
				"let it finish or abort it, and load further files into the OFFLINE table", l.Id)
		}
	}
	return nil
}

// mover plans which time bucket of a REALTIME table to copy to the OFFLINE table next.
type mover struct {
	s      *Scope
	field  *schema.Field
	bucket int64 // width of a time bucket, in microseconds
	buffer int64 // how long the task waits for late rows, in microseconds
	sealed []sealedRows
	open   []*pb.Segment // segments that are still consuming or being built
}

// sealedRows is a sealed segment with the time range of its rows, in Unix microseconds.
type sealedRows struct {
	seg            *pb.Segment
	oldest, newest int64
}

func (m *mover) collect() {
	for seg := range m.s.State.TableSegments(m.s.Table.Id) {
		oldest, newest, ok := clusterstate.SegmentTimes(m.s.Def, seg)
		switch {
		case !clusterstate.Visible(seg):
		case seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING || seg.Status == pb.SegmentStatus_SEGMENT_ENDED:
			m.open = append(m.open, seg)
		case ok:
			m.sealed = append(m.sealed, sealedRows{seg, oldest, newest})
		}
	}
}

// strayBuckets guards against outlier timestamps. The planner knows only a segment's time range, so
// one row at time 0 would cause a task run for every time bucket since 1970. If no segment ends
// within this many buckets, one run moves all of those buckets together.
const strayBuckets = 32

// window returns the next non-empty time range after the watermark or, on the first run, after the
// existing OFFLINE rows.
func (m *mover) window(offline *pb.Table) (from, to int64, ok bool) {
	from, moved := state.MovedUntil(m.s.Table)
	if !moved {
		from = m.s.State.FirstMoveStart(offline.Id, m.s.Def, m.s.Now)
	}
	first, ends := int64(math.MaxInt64), int64(math.MaxInt64)
	for _, r := range m.sealed {
		if r.newest >= from {
			first, ends, ok = min(first, max(r.oldest, from)), min(ends, r.newest, cmp.Or(r.seg.EndedMicros, ends)), true
		}
	}
	if !ok {
		return 0, 0, false
	}
	start := floorTo(first, m.bucket)
	to = start + m.bucket
	if last := floorTo(ends, m.bucket); (last-start)/m.bucket > strayBuckets {
		to = last
	}
	return max(start, from), to, true
}

func floorTo(at, width int64) int64 {
	at -= ((at % width) + width) % width
	return at
}

// complete reports whether all rows from before a time are in sealed segments.
func (m *mover) complete(to int64) bool {
	if m.s.Sealed != nil {
		return m.s.Sealed(m.s.State, m.s.Table, to, to+m.buffer)
	}
	return !slices.ContainsFunc(m.open, func(seg *pb.Segment) bool {
		return seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || seg.CreatedMicros < to+m.buffer
	})
}

func (m *mover) subtask(offline *pb.Table, from, to int64) ([]Subtask, error) {
	c := m.s.Settings
	how := MoveSettings{
		From:   m.field.TimeText(m.field.FromMicros(from)),
		To:     m.field.TimeText(m.field.FromMicros(to)),
		Newest: m.field.FromMicros(to) - 1,
		Rows:   c.Int("maxNumRecordsPerSegment", mergeRows),
		RollUp: strings.EqualFold(cmp.Or(c["mergeType"], c["collectorType"]), "rollup"),
	}
	if how.RollUp {
		how.Sums = m.s.Def.Config.Ingestion.Combines()
		for key, value := range c {
			if column, ok := strings.CutSuffix(key, ".aggregationType"); ok {
				how.Sums[column] = strings.ToLower(value)
			}
		}
		how.Round = (&merger{s: m.s}).rounding(c.Period("roundBucketTimePeriod", 0))
	}
	raw, err := json.Marshal(how)
	if err != nil {
		return nil, err
	}
	mark := fmt.Sprintf(`{"watermarkMs":%s}`, strconv.FormatInt(to/1000, 10))
	s := Subtask{
		Table:    offline.Id,
		Source:   m.s.Table.Id,
		Settings: raw,
		Watermarks: []Watermark{{Table: m.s.Table.Id, Type: schema.TaskRealtimeToOffline, Value: mark,
			Expected: m.s.Table.TaskWatermarks[schema.TaskRealtimeToOffline]}},
	}
	for _, r := range m.sealed {
		if r.oldest >= to || r.newest < from {
			continue
		}
		if r.seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			return nil, nil // wait until the segment has been uploaded
		}
		s.Reads, s.Rows, s.Bytes = append(s.Reads, r.seg.Name), s.Rows+r.seg.Rows, s.Bytes+r.seg.Bytes
	}
	return []Subtask{s}, nil
}
