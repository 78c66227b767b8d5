package tasks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Streams, SQL writes and small file loads keep producing small segments, each of which adds query
// overhead, so adjacent segments of a partition are merged automatically. A merge must at least double
// its largest input, which keeps write amplification logarithmic. Levels in a MergeRollupTask config
// replace this policy. In both cases, a segment with many deleted rows is rewritten on its own.

func init() {
	// The task applies even to a table that has only loaded segments, because DELETE can empty them.
	Add(&Type{Name: schema.TaskMerge, Plan: planMerge, Always: func(*Scope) bool { return true }})
}

// SettingMergeAge is the cluster setting that overrides mergeAge.
const SettingMergeAge = "alluvium.merge.age"

// Limits of automatic merges.
const (
	// mergeAge is the minimum time since a segment ended, so that servers and brokers have finished
	// the handoff.
	mergeAge = 10 * time.Minute
	// minMergeInputs is the minimum number of segments to merge. Fewer are merged only if adding
	// the next segment would exceed the time span limit.
	minMergeInputs = 8
	// mergeSpan limits the time range of a merged segment, because retention can drop only whole
	// segments. The range is also limited to a tenth of the table's retention period. Temporal
	// tables have no limit.
	mergeSpan = 24 * time.Hour
	// mergeRows and mergeBytes limit the output, and maxMergeInputs the number of inputs.
	mergeRows      = 5_000_000
	mergeBytes     = 512 << 20
	maxMergeInputs = 100
	// smallLoadRows is the size below which a file load is merged. A larger load keeps the segment size
	// that the user chose.
	smallLoadRows = 500_000
	// maxDeletedShare is the share of deleted rows from which a segment is rewritten without them.
	// A rewrite then copies at most two live rows for each row that it removes.
	maxDeletedShare = 1.0 / 3
	// maxSubtasks is the default limit on subtasks per run.
	maxSubtasks = 16
)

// mergeSettings are the worker's parameters for a merge.
type mergeSettings struct {
	Level  string            `json:"level,omitempty"`
	RollUp bool              `json:"rollUp,omitempty"`
	Sums   map[string]string `json:"aggregations,omitempty"`
	Round  map[string]int64  `json:"round,omitempty"` // rounding granularity by column, in that column's unit
}

func planMerge(s *Scope) ([]Subtask, error) {
	m := &merger{s: s, maxSubtasks: s.Settings.Int(schema.TaskMaxSubtasks, maxSubtasks)}
	levels := mergeLevels(s.Settings)
	if !s.Def.CanRollUp() && slices.ContainsFunc(levels, func(l mergeLevel) bool { return l.rollUp }) {
		return nil, fmt.Errorf("table %q cannot be rolled up because it has a primary, unique or foreign key", s.Def.Name)
	}
	if s.Def.Type == schema.Realtime && s.State.Counterpart(s.Table) != nil && slices.ContainsFunc(levels, mergeLevel.rounds) {
		return nil, fmt.Errorf("MergeRollupTask cannot round times in the REALTIME table of hybrid table %q, "+
			"because it could move rows behind the time boundary: set roundBucketTimePeriod for the OFFLINE table instead", s.Def.Name)
	}
	if len(levels) == 0 {
		for run := range m.runs() {
			if m.inPlace(run[0]) {
				m.planAutomaticMerges(run, mergeSettings{})
				m.aggregate(run)
			} else {
				m.mergeSmallLoads(run)
			}
		}
	}
	for i := range levels {
		m.level(levels, i)
	}
	m.reclaim()
	return m.subtasks, m.err
}

// merger collects the subtasks of a merge plan.
type merger struct {
	s           *Scope
	maxSubtasks int
	subtasks    []Subtask
	taken       map[string]bool // segments already in a subtask
	err         error
}

// add adds a subtask that merges segs, unless the plan is full.
func (m *merger) add(segs []*pb.Segment, how mergeSettings) {
	if len(m.subtasks) >= m.maxSubtasks {
		return
	}
	if ing := &m.s.Def.Config.Ingestion; ing.RollsUp() && (how.RollUp || m.wasAggregated(segs[0])) {
		sums := ing.Combines()
		maps.Copy(sums, how.Sums)
		how.RollUp, how.Sums, how.Level = true, sums, cmp.Or(how.Level, aggregatedLevel)
	}
	raw, err := json.Marshal(how)
	if err != nil {
		m.err = err
		return
	}
	s := Subtask{Table: m.s.Table.Id, Settings: raw}
	if m.taken == nil {
		m.taken = map[string]bool{}
	}
	for _, seg := range segs {
		s.Replaces = append(s.Replaces, seg.Name)
		s.Rows, s.Bytes = s.Rows+seg.Rows, s.Bytes+seg.Bytes
		m.taken[seg.Name] = true
	}
	m.subtasks = append(m.subtasks, s)
}

// aggregatedLevel is the merge level recorded for a segment that was rolled up by the table's
// ingestion-time aggregation rules, instead of by a level in its MergeRollupTask config.
const aggregatedLevel = "aggregated"

// aggregate adds a rollup subtask for each eligible segment that is not part of a merge. Such a
// segment might otherwise never be rolled up, because it is too large to merge or has too few
// neighbors.
func (m *merger) aggregate(run []*pb.Segment) {
	if !m.s.Def.Config.Ingestion.RollsUp() {
		return
	}
	for i, seg := range run {
		if seg.MergeLevel == "" && seg.Rows > 1 && seg.Bytes <= mergeBytes && !m.taken[seg.Name] && m.wasAggregated(seg) {
			m.add(run[i:i+1], mergeSettings{})
		}
	}
}

// wasAggregated reports whether the table had ingestion-time rollup configured when seg was
// ingested. Rows from before rollup was configured are never rolled up.
func (m *merger) wasAggregated(seg *pb.Segment) bool {
	then, err := clusterstate.DecodeTableAt(m.s.Table, seg.SchemaVersion)
	return err == nil && then.Config.Ingestion.RollsUp() && then.Config.Ingestion.CombinesDifferently(&m.s.Def.Config.Ingestion) == ""
}

// age returns the time that a segment must have been sealed before it is rewritten.
func (m *merger) age() time.Duration {
	if d, err := time.ParseDuration(m.s.State.Setting(SettingMergeAge)); err == nil {
		return d
	}
	return mergeAge
}

// ready reports whether a segment can be an input of a new subtask.
func (m *merger) ready(seg *pb.Segment, age time.Duration) bool {
	return clusterstate.Visible(seg) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && seg.EndedMicros <= m.s.Now.Add(-age).UnixMicro() && !m.taken[seg.Name]
}

// reclaim adds a subtask for each remaining segment in which many rows are deleted. Versioned tables
// remove their rows in other ways.
func (m *merger) reclaim() {
	if m.s.Def.Model().Versioned() {
		return
	}
	age := m.age()
	for seg := range m.s.State.TableSegments(m.s.Table.Id) {
		if m.ready(seg, age) && worthReclaiming(seg, m.s.Now.Add(-age/10)) {
			m.add([]*pb.Segment{seg}, mergeSettings{Level: seg.MergeLevel})
		}
	}
}

// worthReclaiming reports whether enough rows of a segment are deleted, and none after the given
// time. A delete during the rewrite would abort it.
func worthReclaiming(seg *pb.Segment, quietSince time.Time) bool {
	var deleted uint64
	for _, d := range seg.DeleteBitmaps {
		if deleted += d.Count; d.TimeMicros > quietSince.UnixMicro() {
			return false
		}
	}
	return deleted > 0 && float64(deleted) >= maxDeletedShare*float64(seg.Rows)
}

// runs yields lists of mergeable segments: consecutive segments of a partition, or batch segments
// with the same schema version.
func (m *merger) runs() func(yield func([]*pb.Segment) bool) {
	age := m.age()
	return func(yield func([]*pb.Segment) bool) {
		var run []*pb.Segment
		flush := func() bool {
			full := run
			run = nil
			return len(full) == 0 || yield(full)
		}
		for seg := range m.s.State.TableSegments(m.s.Table.Id) {
			ready := m.ready(seg, age)
			if !clusterstate.Visible(seg) {
				continue // queries do not see this segment, so its neighbors can still be merged
			}
			if n := len(run); n > 0 && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && run[n-1].Partition == seg.Partition {
				// Exclude the partition's last sealed segment from merging. The stream consumer of
				// the following segment needs it at startup.
				run = run[:n-1]
			}
			if len(run) > 0 && !(ready && m.canMerge(run[len(run)-1], seg)) && !flush() {
				return
			}
			if ready {
				run = append(run, seg)
			}
		}
		flush()
	}
}

// canMerge reports whether a and b can be merged.
func (m *merger) canMerge(a, b *pb.Segment) bool {
	if a.SchemaVersion != b.SchemaVersion {
		return false
	}
	return !m.inPlace(a) && !m.inPlace(b) || state.Contiguous(a, b)
}

func (m *merger) inPlace(seg *pb.Segment) bool {
	return clusterstate.CoversOffsetRange(string(m.s.Def.Type), seg)
}

// planAutomaticMerges adds a merge subtask for each window of adjacent segments in run that is worth merging.
func (m *merger) planAutomaticMerges(run []*pb.Segment, how mergeSettings) {
	span := mergeSpan
	if r := m.s.Def.Config.Retention; r > 0 {
		span = min(span, r/10)
	}
	if m.s.Table.GetTemporal() {
		// Retention never drops the segments of a temporal table, and every additional segment
		// slows key lookups, so merge without a time limit.
		span = math.MaxInt64
	}
	for from := 0; from < len(run); {
		w := window{span: span, def: m.s.Def}
		to := from
		for to < len(run) && w.tryAdd(run[to]) {
			to++
		}
		if to == from {
			// This segment alone exceeds the merge limits.
			from++
			continue
		}
		if w.largest*2 > w.rows && w.rows > 0 {
			// The merge would not double its largest input, so restart after that segment.
			from += w.at + 1
			continue
		}
		if to-from >= minMergeInputs || w.exceedsSpan && to-from > 1 {
			m.add(run[from:to], how)
		}
		from = to
	}
}

// loadsLevel is the merge level recorded for a segment that was merged from small file loads.
const loadsLevel = "loads"

// mergeSmallLoads plans the merges of a run of batch-loaded segments. It combines only segments that cover
// the same UTC days, because a load can replace a time range only if no segment straddles its ends.
func (m *merger) mergeSmallLoads(run []*pb.Segment) {
	def := m.s.Def
	if len(def.Config.Indexing.Partition) > 0 || def.Config.Ingestion.RollsUp() || def.Model().Versioned() {
		return // a merge would mix the partitions, or change the rows
	}
	byDays := map[[2]int64][]*pb.Segment{}
	for _, seg := range run {
		if seg.MergeLevel != loadsLevel && !m.isFromSmallLoad(seg) {
			continue
		}
		oldest, newest, ok := clusterstate.SegmentTimes(def, seg)
		if !ok {
			oldest, newest = seg.EndedMicros, seg.EndedMicros
		}
		day := func(micros int64) int64 { return time.UnixMicro(micros).Truncate(24 * time.Hour).Unix() }
		days := [2]int64{day(oldest), day(newest)}
		byDays[days] = append(byDays[days], seg)
	}
	for _, days := range slices.SortedFunc(maps.Keys(byDays), func(a, b [2]int64) int { return slices.Compare(a[:], b[:]) }) {
		// The largest come first, so that a segment that is too large to merge does not separate the others.
		slices.SortStableFunc(byDays[days], func(a, b *pb.Segment) int { return cmp.Compare(b.Rows, a.Rows) })
		m.planAutomaticMerges(byDays[days], mergeSettings{Level: loadsLevel})
	}
}

// isFromSmallLoad reports whether a small load has appended seg from input files. Only such a load puts
// its ID in segment names. That excludes uploaded segments, which clients replace by name, and those of a
// restored or cloned table, which all belong to one appending load, however they were first loaded.
func (m *merger) isFromSmallLoad(seg *pb.Segment) bool {
	l := m.s.State.Load(seg.Load) // the state forgets a load that has no file fingerprints
	return (l == nil || l.Mode == pb.LoadMode_LOAD_APPEND && l.Rows < smallLoadRows) && strings.Contains(seg.Name, fmt.Sprintf("_load_%d_", seg.Load))
}

// window accumulates adjacent segments up to the merge limits.
type window struct {
	span           time.Duration
	def            *schema.Table
	n, at          int // number of segments in the window, and index of the largest one
	rows, bytes    uint64
	largest        uint64
	oldest, newest int64
	exceedsSpan    bool // adding the next segment would exceed the time range limit
}

func (w *window) tryAdd(seg *pb.Segment) bool {
	oldest, newest, ok := clusterstate.SegmentTimes(w.def, seg)
	if !ok {
		oldest, newest = seg.EndedMicros, seg.EndedMicros
	}
	if w.n > 0 {
		oldest, newest = min(oldest, w.oldest), max(newest, w.newest)
	}
	w.exceedsSpan = w.n > 0 && newest-oldest > w.span.Microseconds()
	if w.exceedsSpan || w.n == maxMergeInputs || w.rows+seg.Rows > mergeRows || w.bytes+seg.Bytes > mergeBytes || seg.Full {
		return false
	}
	if seg.Rows > w.largest {
		w.largest, w.at = seg.Rows, w.n
	}
	w.n, w.rows, w.bytes, w.oldest, w.newest = w.n+1, w.rows+seg.Rows, w.bytes+seg.Bytes, oldest, newest
	return true
}

// mergeLevel is one level in the config of Pinot's MergeRollupTask. The segments of a time bucket
// are merged once the bucket is older than the level's buffer period.
type mergeLevel struct {
	name           string
	bucket, buffer time.Duration
	round          time.Duration
	rows           uint64
	rollUp         bool
	sums           map[string]string
}

// rounds reports whether the level changes the times of rows.
func (l mergeLevel) rounds() bool { return l.rollUp && l.round > 0 }

// mergeLevels parses the levels of a MergeRollupTask config, in ascending order of bucket size.
func mergeLevels(c schema.TaskConfig) []mergeLevel {
	names := map[string]bool{}
	sums := map[string]string{}
	for key, value := range c {
		level, name, _ := strings.Cut(key, ".")
		switch name {
		case "":
		case "aggregationType":
			sums[level] = strings.ToLower(value)
		default:
			names[level] = true
		}
	}
	var out []mergeLevel
	for name := range names {
		out = append(out, mergeLevel{
			name: name, sums: sums, rollUp: strings.EqualFold(c[name+".mergeType"], "rollup"),
			bucket: max(c.Period(name+".bucketTimePeriod", 24*time.Hour), time.Second), buffer: c.Period(name+".bufferTimePeriod", 24*time.Hour),
			round: c.Period(name+".roundBucketTimePeriod", 0), rows: uint64(c.Int(name+".maxNumRecordsPerSegment", mergeRows)),
		})
	}
	slices.SortFunc(out, func(a, b mergeLevel) int {
		return cmp.Or(cmp.Compare(a.bucket, b.bucket), strings.Compare(a.name, b.name))
	})
	return out
}

// level plans the merges for levels[at]. It groups the segments of each time bucket, up to the
// level's row limit, and skips groups that were already merged at this level.
func (m *merger) level(levels []mergeLevel, at int) {
	l := &levels[at]
	how := mergeSettings{Level: l.name, RollUp: l.rollUp}
	if l.rollUp {
		how.Sums, how.Round = l.sums, m.rounding(l.round)
	}
	rank := func(seg *pb.Segment) int {
		return slices.IndexFunc(levels, func(o mergeLevel) bool { return o.name == seg.MergeLevel })
	}
	flush := func(list []*pb.Segment) {
		fresh := slices.ContainsFunc(list, func(s *pb.Segment) bool { return rank(s) < at })
		if fresh && (len(list) > 1 || l.rollUp) {
			m.add(list, how)
		}
	}
	for run := range m.runs() {
		if !m.inPlace(run[0]) {
			slices.SortStableFunc(run, func(a, b *pb.Segment) int { return cmp.Compare(a.MinTime, b.MinTime) })
		}
		var list []*pb.Segment
		var rows uint64
		var bucket int64
		for _, seg := range run {
			b, ok := m.bucketOf(seg, l)
			fits := ok && rank(seg) <= at && seg.Rows <= l.rows
			// Segments from a stream or from SQL writes can be merged only if they are consecutive.
			// An ineligible segment therefore ends the list of segments to merge.
			between := !fits && m.inPlace(seg)
			if len(list) > 0 && (!ok || between || b != bucket || rows+seg.Rows > l.rows || len(list) == maxMergeInputs) {
				flush(list)
				list, rows = nil, 0
			}
			if fits {
				list, rows, bucket = append(list, seg), rows+seg.Rows, b
			}
		}
		flush(list)
	}
}

// bucketOf returns the time bucket of seg. It returns false if seg has no time range, is too
// recent, or is a batch segment that spans buckets, since batch data is replaced by time range.
func (m *merger) bucketOf(seg *pb.Segment, l *mergeLevel) (int64, bool) {
	oldest, newest, ok := clusterstate.SegmentTimes(m.s.Def, seg)
	width := l.bucket.Microseconds()
	if !ok || newest > m.s.Now.Add(-l.buffer).UnixMicro() || !m.inPlace(seg) && oldest/width != newest/width {
		return 0, false
	}
	// In a hybrid table, queries read the rows after the boundary from the REALTIME table. Rounding their copies
	// down to the boundary would count them twice.
	if b := m.s.Table.Boundary; l.rounds() && m.s.State.Counterpart(m.s.Table) != nil && (b == nil || seg.MaxTime > b.Time) {
		return 0, false
	}
	return oldest / width, true
}

// rounding returns the granularity to which a merge rounds the time column, in that column's unit.
func (m *merger) rounding(width time.Duration) map[string]int64 {
	name := m.s.Def.Config.TimeColumn
	i := m.s.Def.Schema.Index(name)
	if width == 0 || i < 0 {
		return nil
	}
	f := &m.s.Def.Schema.Fields[i]
	unit := time.Microsecond // the unit of timestamp columns
	switch {
	case f.Type.ID == schema.TypeDate:
		unit = 24 * time.Hour
	case !f.Type.IsTime():
		unit = f.Format.Unit.Duration() * time.Duration(max(f.Format.Size, 1))
	}
	return map[string]int64{name: max(int64(width/unit), 1)}
}
