package pinotfn

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerPinotFunnels registers the scalar helpers of Pinot's funnel aggregations. An aggregate
// collects the events (for FUNNELCOUNT, the distinct values of each step) into an array, and a
// helper computes the result from it.
func registerPinotFunnels(r *fn.Registry) {
	r.PinotRow("funnelevent(int8,bool...) bytea null", funnelEventOf)
	r.PinotRow("funnelfields(bytea,any...) bytea null", funnelFields)
	finish := func(sig string, put func(c *fn.Call, f *funnel) error) {
		r.PinotRow(strings.Replace(sig, "()", "(bytea[],int8,int4,text...)", 1)+" null", func(c *fn.Call, i int) error {
			f, err := newFunnel(c, i)
			if err != nil {
				return err
			}
			return cmp.Or(put(c, f), f.err)
		})
	}
	finish("funnelmaxstepof() int4", func(c *fn.Call, f *funnel) error { return c.PutInt32(f.maxStep()) })
	finish("funnelcompletecountof() int4", func(c *fn.Call, f *funnel) error { return c.PutInt32(f.completed()) })
	finish("funnelmatchstepof() int4[]", func(c *fn.Call, f *funnel) error {
		for step, reached := int32(0), f.maxStep(); step < f.steps; step++ {
			c.Out.Elems.Append(column.IntValue(schema.Int32, int64(boolByte(step < reached))))
		}
		return c.EndList()
	})
	finish("funnelstepdurationstatsof() float8[]", stepDurationStats)
	finish("funneleventsfunctionevalof() text[]", roundFields)
	r.PinotRow("funnelcountof(anyarray...) int8[] null", funnelCount)
}

// MaxFunnelSteps bounds the steps of a funnel.
const MaxFunnelSteps = 100

// funnelEvent is the time of a row and the first step whose condition it satisfies, or -1.
type funnelEvent struct {
	time   int64
	step   int32
	fields []byte // extra column values, as length-prefixed strings
}

// funnelEventOf encodes a row as a funnel event: 8 bytes of time, and 1 byte for the first step
// whose condition is true.
func funnelEventOf(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	step := slices.IndexFunc(c.Args[1:], func(v *column.Vector) bool { return !v.IsNull(i) && v.Bools[fn.RowIndex(v, i)] })
	c.Out.Data = append(binary.LittleEndian.AppendUint64(c.Out.Data, uint64(c.Int64(0, i))), byte(step))
	return c.EndRow()
}

// funnel slides a window over the events of a group. The window always starts at an event of the
// first step.
type funnel struct {
	ctx                              *fn.Context
	err                              error
	events                           []funnelEvent // sorted by time
	from, to                         int           // the window is events[from:to]
	steps                            int32
	length, gap                      int64 // window length, and maximum time between events (0 for unlimited)
	deduplicate, ordered, increasing bool
	stats                            []string // statistics to compute over step durations
}

func newFunnel(c *fn.Call, i int) (*funnel, error) {
	f := &funnel{ctx: c.Ctx, length: c.Int64(1, i), steps: c.Int32(2, i)}
	if c.IsNull(1, i) || f.length <= 0 {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the funnel window must be greater than 0")
	}
	if c.IsNull(2, i) || f.steps < 1 || f.steps > MaxFunnelSteps {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the number of funnel steps must be between 1 and %d", MaxFunnelSteps)
	}
	for k := 3; k < len(c.Args); k++ {
		if err := f.setOption(c.Str(k, i)); err != nil {
			return nil, err
		}
	}
	for v, j, to := c.ElementRange(0, i); j < to && !c.IsNull(0, i); j++ {
		if b := v.Bytes(j); len(b) >= 9 {
			f.events = append(f.events, funnelEvent{int64(binary.LittleEndian.Uint64(b)), int32(int8(b[8])), b[9:]})
		}
	}
	slices.SortFunc(f.events, compareEvents)
	return f, nil
}

// compareEvents orders events by time, and breaks ties independently of the input order.
func compareEvents(a, b funnelEvent) int {
	if d := cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.step, b.step)); d != 0 {
		return d
	}
	return bytes.Compare(a.fields, b.fields)
}

// setOption parses an option: a mode, mode=a,b, maxStepDuration=n or durationFunctions=a,b.
func (f *funnel) setOption(option string) error {
	option = strings.ToUpper(option)
	if list, ok := strings.CutPrefix(strings.ReplaceAll(option, " ", ""), "DURATIONFUNCTIONS="); ok {
		f.stats = strings.Split(list, ",")
		return nil
	}
	if digits, ok := strings.CutPrefix(option, "MAXSTEPDURATION="); ok {
		if f.gap, _ = strconv.ParseInt(digits, 10, 64); f.gap > 0 { // an invalid value is rejected below as an unknown mode
			return nil
		}
	}
	for mode := range strings.SplitSeq(strings.TrimPrefix(option, "MODE="), ",") {
		switch strings.TrimSpace(mode) {
		case "STRICT_DEDUPLICATION":
			f.deduplicate = true
		case "STRICT_ORDER":
			f.ordered = true
		case "STRICT_INCREASE":
			f.increasing = true
		case "KEEP_ALL": // only affects which rows are collected, which has already happened
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "%.100q is not a valid funnel mode", option)
		}
	}
	return nil
}

// slide moves the window so that it starts at the next event that matches the funnel's first step.
// It returns false if there is none or, as in Pinot, if the previous window already included the
// last event.
func (f *funnel) slide() bool {
	if f.err = f.ctx.Canceled(); f.err != nil || f.to == len(f.events) {
		return false
	}
	for f.from < len(f.events) && f.events[f.from].step != 0 {
		f.from++
	}
	if f.from == len(f.events) {
		return false
	}
	for f.to = max(f.to, f.from+1); f.to < len(f.events); f.to++ {
		if t := f.events[f.to].time; t-f.events[f.from].time >= f.length || f.gap > 0 && t-f.events[f.to-1].time > f.gap {
			break
		}
	}
	return true
}

// breaks reports whether event e aborts the funnel under STRICT_DEDUPLICATION (it repeats the last
// step) or STRICT_ORDER (it is not the next step). reached is the number of steps completed so far.
func (f *funnel) breaks(e funnelEvent, reached int32) bool {
	return f.deduplicate && e.step == reached-1 || f.ordered && e.step != reached
}

// reached returns the number of steps completed in order within the window.
func (f *funnel) reached() (reached int32) {
	last := int64(-1)
	for _, e := range f.events[f.from:f.to] {
		if reached == f.steps || f.breaks(e, reached) {
			break
		}
		if e.step == reached && !(f.increasing && e.time == last) {
			reached, last = reached+1, e.time
		}
	}
	return reached
}

// maxStep returns the highest number of steps completed in any window.
func (f *funnel) maxStep() (most int32) {
	for ; most < f.steps && f.slide(); f.from++ {
		most = max(most, f.reached())
	}
	return most
}

// durations returns, for each step, the sorted times to the next step over all completed windows,
// and the highest number of steps reached. As in Pinot, a step starts at the first event of that
// step or a later one.
func (f *funnel) durations() (byStep [][]int64, most int32) {
	byStep = make([][]int64, f.steps)
	for ; f.slide(); f.from++ {
		reached := f.reached()
		if most = max(most, reached); reached < f.steps {
			continue
		}
		step, since := int32(0), f.events[f.from].time
		for _, e := range f.events[f.from:f.to] {
			if e.step > step && step+1 < f.steps {
				byStep[step] = append(byStep[step], e.time-since)
				step, since = step+1, e.time
			}
		}
	}
	for _, times := range byStep {
		slices.Sort(times)
	}
	return byStep, most
}

// stepDurationStats returns each statistic for each step. COUNT is 1 if the step was reached.
// Without COUNT, the result is empty unless the funnel was completed.
func stepDurationStats(c *fn.Call, f *funnel) error {
	if len(f.stats) == 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "funnelStepDurationStats requires 'durationFunctions=…'")
	}
	if err := c.Reserve(fn.MulSize(len(f.stats), 32*int(f.steps))); err != nil {
		return err
	}
	byStep, most := f.durations()
	shown := len(f.events) > 0 && (most == f.steps || slices.Contains(f.stats, "COUNT"))
	for step, times := range byStep {
		for _, name := range f.stats {
			x, ok := durationStat(name, times, step < int(most))
			if !ok {
				return sqlerr.New(sqlerr.InvalidParameter, "unrecognized duration function %.100q", name).
					WithHint("Valid functions are COUNT, AVG, MEDIAN, MIN, MAX and PERCENTILE0 to PERCENTILE100.")
			}
			if shown {
				c.Out.Elems.Append(column.FloatValue(schema.Float64, x))
			}
		}
	}
	return c.EndList()
}

var percentileNames = map[string]string{"MIN": "0", "MEDIAN": "50", "MAX": "100"}

// durationStat computes a statistic of sorted durations, or 0 if there are none.
func durationStat(name string, times []int64, reached bool) (x float64, known bool) {
	switch name {
	case "COUNT":
		return float64(boolByte(reached)), true
	case "AVG":
		for _, t := range times {
			x += float64(t)
		}
		return x / float64(max(len(times), 1)), true
	}
	digits, named := percentileNames[name]
	if !named {
		digits, named = strings.CutPrefix(name, "PERCENTILE")
	}
	p, err := strconv.ParseFloat(digits, 64)
	if known = named && err == nil && p >= 0 && p <= 100; known && len(times) > 0 {
		x = float64(times[min(int(p/100*float64(len(times))), len(times)-1)])
	}
	return x, known
}

// completed returns the number of times that the funnel was completed.
func (f *funnel) completed() (n int32) {
	for range f.rounds {
		n++
	}
	return n
}

// rounds yields once per completion of the funnel, with f positioned on that window.
func (f *funnel) rounds(yield func() bool) {
	for f.slide() {
		reached, last, next := int32(0), int64(-1), f.events[f.from].time
		for _, e := range f.events[f.from:f.to] {
			if f.breaks(e, reached) {
				reached = 0
			}
			if f.increasing && e.time == last {
				continue
			}
			if last = e.time; e.step == reached {
				reached++
			}
			if reached == f.steps {
				if reached, next = 0, e.time; !yield() {
					return
				}
			}
		}
		for f.from++; f.from < f.to && f.events[f.from].time < next; {
			f.from++
		}
	}
}

// funnelCount returns, for each array, the size of its intersection with all earlier arrays.
func funnelCount(c *fn.Call, i int) error {
	var before valueSet
	for k := range c.Args {
		var now valueSet
		for v, j, to := c.ElementRange(k, i); j < to && !c.IsNull(k, i); j++ {
			if !v.IsNull(j) && (k == 0 || before.contains(v, j)) {
				now.add(v, j)
			}
		}
		before = now
		c.Out.Elems.Append(column.IntValue(schema.Int64, int64(len(now.has))))
	}
	return c.EndList()
}
