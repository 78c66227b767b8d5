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

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Streams make small segments for ever, and each costs every query something. So those
// of REALTIME tables are merged by themselves: neighbours of a partition, as many as
// make the new one at least twice as large as the largest of them, so that a row is
// written again only as often as its segment doubles. Tables with a MergeRollupTask in
// their config are merged as that says instead.

func init() {
	Add(&Type{Name: schema.TaskMerge, Plan: planMerge, Always: func(s *Scope) bool {
		return s.Def.Type == schema.Realtime || s.State.Partition(s.Table.Id, api.WritePartition) != nil
	}})
}

// SettingMergeAge is the cluster setting that overrides mergeAge.
const SettingMergeAge = "alluvium.merge.age"

// Bounds of merges without a config.
const (
	// mergeAge is how long ago a segment ended: servers and brokers may still be busy
	// with the ends of younger ones.
	mergeAge = 10 * time.Minute
	// mergeFew is the least number of segments that are worth it, unless no younger one can ever join them.
	mergeFew = 8
	// mergeSpan is the longest time that rows of a segment lie apart, so that
	// retention stays exact; and at most a tenth of the retention. Temporal tables have none.
	mergeSpan = 24 * time.Hour
	// mergeRows and mergeBytes bound the new segment, mergeMany the old ones.
	mergeRows  = 5_000_000
	mergeBytes = 512 << 20
	mergeMany  = 100
	// maxUnits bounds one run.
	maxUnits = 16
)

// mergeSettings are for the worker.
type mergeSettings struct {
	Level  string            `json:"level,omitempty"`
	RollUp bool              `json:"rollUp,omitempty"`
	Sums   map[string]string `json:"aggregations,omitempty"`
	Round  map[string]int64  `json:"round,omitempty"` // in the columns' own units
}

func planMerge(s *Scope) ([]Unit, error) {
	p := &merger{s: s, most: s.Settings.Whole(schema.TaskMaxUnits, maxUnits)}
	levels := mergeLevels(s.Settings)
	if s.Def.Config.Together() && slices.ContainsFunc(levels, func(l mergeLevel) bool { return l.rollUp }) {
		return nil, fmt.Errorf("table %q: upsert and dedup tables cannot be rolled up", s.Def.Name)
	}
	if len(levels) == 0 {
		for run := range p.runs() {
			if p.inPlace(run[0]) { // files of batch loads are as large as somebody wanted them
				p.grow(run)
				p.aggregate(run)
			}
		}
		return p.units, p.err
	}
	for i := range levels {
		p.level(levels, i)
	}
	return p.units, p.err
}

// merger collects the units of a plan.
type merger struct {
	s     *Scope
	most  int
	units []Unit
	taken map[string]bool // segments in units
	err   error
}

// add makes a unit of segments.
func (p *merger) add(segs []*pb.Segment, how mergeSettings) {
	if len(p.units) >= p.most {
		return
	}
	if n := &p.s.Def.Config.Ingestion; n.RollsUp() && (how.RollUp || p.wasAggregated(segs[0])) {
		sums := n.Combines()
		maps.Copy(sums, how.Sums)
		how.RollUp, how.Sums, how.Level = true, sums, cmp.Or(how.Level, aggregatedLevel)
	}
	raw, err := json.Marshal(how)
	if err != nil {
		p.err = err
		return
	}
	u := Unit{Table: p.s.Table.Id, Settings: raw}
	if p.taken == nil {
		p.taken = map[string]bool{}
	}
	for _, seg := range segs {
		u.Replaces = append(u.Replaces, seg.Name)
		u.Rows, u.Bytes = u.Rows+seg.Rows, u.Bytes+seg.Bytes
		p.taken[seg.Name] = true
	}
	p.units = append(p.units, u)
}

// aggregatedLevel marks a segment whose rows were combined by its table's rules, and by no level of a config.
const aggregatedLevel = "aggregated"

// aggregate makes a unit of each segment whose rows are yet to be combined, and that no merge takes: it may be too
// large for one, or never get enough neighbours.
func (p *merger) aggregate(run []*pb.Segment) {
	if !p.s.Def.Config.Ingestion.RollsUp() {
		return
	}
	for i, seg := range run {
		if seg.MergeLevel == "" && seg.Rows > 1 && seg.Bytes <= mergeBytes && !p.taken[seg.Name] && p.wasAggregated(seg) {
			p.add(run[i:i+1], mergeSettings{})
		}
	}
}

// wasAggregated tells whether the rules that a segment was read by let its rows be combined. Those of before
// a table had such rules are records, and stay so.
func (p *merger) wasAggregated(seg *pb.Segment) bool {
	then, err := api.DecodeTableAt(p.s.Table, seg.SchemaVersion)
	return err == nil && then.Config.Ingestion.RollsUp()
}

// runs yields lists of segments that one may stand for: those of a stream that follow
// one another, and all of an OFFLINE table.
func (p *merger) runs() func(yield func([]*pb.Segment) bool) {
	age := mergeAge
	if d, err := time.ParseDuration(p.s.State.Setting(SettingMergeAge)); err == nil {
		age = d
	}
	oldest := p.s.Now.Add(-age).UnixMicro()
	return func(yield func([]*pb.Segment) bool) {
		var run []*pb.Segment
		flush := func() bool {
			full := run
			run = nil
			return len(full) == 0 || yield(full)
		}
		for seg := range p.s.State.TableSegments(p.s.Table.Id) {
			ready := api.Visible(seg) && seg.Status == pb.SegmentStatus_SEGMENT_DURABLE && seg.EndedMicros <= oldest && !p.taken[seg.Name]
			if !api.Visible(seg) {
				continue // it is no part of the partition
			}
			if n := len(run); n > 0 && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && run[n-1].Partition == seg.Partition {
				run = run[:n-1] // whoever begins to consume looks for the segment before
			}
			if len(run) > 0 && !(ready && p.joins(run[len(run)-1], seg)) && !flush() {
				return
			}
			if ready {
				run = append(run, seg)
			}
		}
		flush()
	}
}

// joins tells whether one segment can hold the rows of both.
func (p *merger) joins(a, b *pb.Segment) bool {
	if a.SchemaVersion != b.SchemaVersion {
		return false
	}
	return !p.inPlace(a) && !p.inPlace(b) || state.Adjoin(a, b)
}

func (p *merger) inPlace(seg *pb.Segment) bool { return api.InPlace(string(p.s.Def.Type), seg) }

// grow finds segments of a run that are worth merging.
func (p *merger) grow(run []*pb.Segment) {
	span := mergeSpan
	if r := p.s.Def.Config.Retention; r > 0 {
		span = min(span, r/10)
	}
	if p.s.Table.GetTemporal() {
		span = math.MaxInt64 // no segment of it is ever dropped for its age, and each one costs every question about a key
	}
	for from := 0; from < len(run); {
		w := window{span: span, def: p.s.Def}
		to := from
		for to < len(run) && w.take(run[to]) {
			to++
		}
		if to == from { // too large by itself
			from++
			continue
		}
		if w.largest*2 > w.rows && w.rows > 0 {
			from += w.at + 1 // it has more than all others together
			continue
		}
		if to-from >= mergeFew || w.past && to-from > 1 {
			p.add(run[from:to], mergeSettings{})
		}
		from = to
	}
}

// window is a list of neighbours that grows as long as they may become one.
type window struct {
	span           time.Duration
	def            *schema.Table
	n, at          int // at is the place of the largest
	rows, bytes    uint64
	largest        uint64
	oldest, newest int64
	past           bool // the next one is of another time
}

func (w *window) take(seg *pb.Segment) bool {
	oldest, newest, ok := api.SegmentTimes(w.def, seg)
	if !ok {
		oldest, newest = seg.EndedMicros, seg.EndedMicros
	}
	if w.n > 0 {
		oldest, newest = min(oldest, w.oldest), max(newest, w.newest)
	}
	w.past = w.n > 0 && newest-oldest > w.span.Microseconds()
	if w.past || w.n == mergeMany || w.rows+seg.Rows > mergeRows || w.bytes+seg.Bytes > mergeBytes {
		return false
	}
	if seg.Rows > w.largest {
		w.largest, w.at = seg.Rows, w.n
	}
	w.n, w.rows, w.bytes, w.oldest, w.newest = w.n+1, w.rows+seg.Rows, w.bytes+seg.Bytes, oldest, newest
	return true
}

// mergeLevel is a level of Pinot's MergeRollupTask: rows of a bucket of time are
// merged once it is older than the buffer.
type mergeLevel struct {
	name           string
	bucket, buffer time.Duration
	round          time.Duration
	rows           uint64
	rollUp         bool
	sums           map[string]string
}

// mergeLevels reads the levels of a config, those of the shortest buckets first.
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
			round: c.Period(name+".roundBucketTimePeriod", 0), rows: uint64(c.Whole(name+".maxNumRecordsPerSegment", mergeRows)),
		})
	}
	slices.SortFunc(out, func(a, b mergeLevel) int {
		return cmp.Or(cmp.Compare(a.bucket, b.bucket), strings.Compare(a.name, b.name))
	})
	return out
}

// level plans the merges of a level: segments of one bucket become one as long as it
// has not too many rows. Those that were merged by the level alone stay.
func (p *merger) level(levels []mergeLevel, at int) {
	l := &levels[at]
	how := mergeSettings{Level: l.name, RollUp: l.rollUp}
	if l.rollUp {
		how.Sums, how.Round = l.sums, p.rounding(l.round)
	}
	rank := func(seg *pb.Segment) int {
		return slices.IndexFunc(levels, func(o mergeLevel) bool { return o.name == seg.MergeLevel })
	}
	flush := func(list []*pb.Segment) {
		fresh := slices.ContainsFunc(list, func(s *pb.Segment) bool { return rank(s) < at })
		if fresh && (len(list) > 1 || l.rollUp) {
			p.add(list, how)
		}
	}
	for run := range p.runs() {
		if !p.inPlace(run[0]) {
			slices.SortStableFunc(run, func(a, b *pb.Segment) int { return cmp.Compare(a.MinTime, b.MinTime) })
		}
		var list []*pb.Segment
		var rows uint64
		var bucket int64
		for _, seg := range run {
			b, ok := p.bucketOf(seg, l)
			fits := ok && rank(seg) <= at && seg.Rows <= l.rows
			between := !fits && p.inPlace(seg) // its neighbours do not follow one another
			if len(list) > 0 && (!ok || between || b != bucket || rows+seg.Rows > l.rows || len(list) == mergeMany) {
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

// bucketOf returns the bucket of a segment, false when it is none of the level's
// business: it has no times, is too young, or lies in several buckets of an OFFLINE
// table, which are replaced by ranges of time.
func (p *merger) bucketOf(seg *pb.Segment, l *mergeLevel) (int64, bool) {
	oldest, newest, ok := api.SegmentTimes(p.s.Def, seg)
	width := l.bucket.Microseconds()
	if !ok || newest > p.s.Now.Add(-l.buffer).UnixMicro() || !p.inPlace(seg) && oldest/width != newest/width {
		return 0, false
	}
	return oldest / width, true
}

// rounding returns the widths that the time column is rounded to, in its own unit.
func (p *merger) rounding(width time.Duration) map[string]int64 {
	name := p.s.Def.Config.TimeColumn
	i := p.s.Def.Schema.Index(name)
	if width == 0 || i < 0 {
		return nil
	}
	f := &p.s.Def.Schema.Fields[i]
	unit := time.Microsecond // of timestamps
	switch {
	case f.Type.ID == schema.TypeDate:
		unit = 24 * time.Hour
	case !f.Type.IsTime():
		unit = f.Format.Unit.Duration() * time.Duration(max(f.Format.Size, 1))
	}
	return map[string]int64{name: max(int64(width/unit), 1)}
}
