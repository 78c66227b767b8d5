package pinotfn

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// registerPinotFunnels registers the scalar helpers of Pinot's funnel aggregations.
func registerPinotFunnels(r *fn.Registry) {
	r.PinotRow("funnelevent(int8,bool...) bytea null", funnelEventOf)
	r.PinotRow("funnelfields(bytea,any...) bytea null", funnelFields)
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
// whose condition is true. The bytewise order is by time, and breaks ties independently of the input order.
func funnelEventOf(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	step := slices.IndexFunc(c.Args[1:], func(v *column.Vector) bool { return !v.IsNull(i) && v.Bools[fn.RowIndex(v, i)] })
	c.Out.Data = append(binary.BigEndian.AppendUint64(c.Out.Data, uint64(c.Int64(0, i))^1<<63), byte(step+1))
	return c.EndRow()
}

// Funnel slides a window over the events of a group. The window always starts at an event of the
// first step. Only the events of the window are in memory.
type Funnel struct {
	steps                            int32
	length, gap                      int64 // window length, and maximum time between events (0 for unlimited)
	deduplicate, ordered, increasing bool
	stats                            []string // statistics to compute over step durations

	group       Group
	err         error
	hasEvents   bool
	window      []funnelEvent
	windowBytes int64
	next        funnelEvent // the event after the window, if hasNext
	hasNext     bool
}

// WindowFunnel returns the finalizer of an aggregate over the results of funnelevent. length is that
// of the window, in the unit of the events' times. compute is a method of Funnel.
func WindowFunnel(length, steps int64, options []string, compute func(*Funnel, *column.Vector) error) (Finalizer, error) {
	if length <= 0 {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the funnel window must be greater than 0")
	}
	if steps < 1 || steps > MaxFunnelSteps {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the number of funnel steps must be between 1 and %d", MaxFunnelSteps)
	}
	empty := Funnel{length: length, steps: int32(steps)}
	for _, option := range options {
		if err := empty.setOption(option); err != nil {
			return nil, err
		}
	}
	return func(g Group, out *column.Vector) error {
		f := empty
		f.group = g
		f.readNext()
		f.hasEvents = f.hasNext
		err := compute(&f, out)
		return cmp.Or(f.err, err)
	}, nil
}

// readNext sets f.next. It skips malformed events.
func (f *Funnel) readNext() {
	for args, i := f.group.Next(); args != nil; args, i = f.group.Next() {
		if b := args[0].Bytes(i); len(b) >= 9 {
			f.next, f.hasNext = funnelEvent{time: int64(binary.BigEndian.Uint64(b) ^ 1<<63), step: int32(b[8]) - 1}, true
			f.next.fields = append(f.next.fields, b[9:]...)
			return
		}
	}
	f.hasNext = false
}

// eventBytes is the memory of an event without its fields, including the room for the window to grow.
const eventBytes = 64

// extend adds the next event to the window.
func (f *Funnel) extend() {
	before := f.windowBytes
	f.window, f.windowBytes = append(f.window, f.next), before+eventBytes+int64(len(f.next.fields))
	if f.windowBytes/fn.SmallBytes > before/fn.SmallBytes {
		f.err = f.group.Check(f.windowBytes)
	}
	f.readNext()
}

// dropFirst removes the first event of the window.
func (f *Funnel) dropFirst() {
	f.window, f.windowBytes = f.window[1:], f.windowBytes-eventBytes-int64(len(f.window[0].fields))
}

const maxDurationFunctions = 1000

// setOption parses an option: a mode, mode=a,b, maxStepDuration=n or durationFunctions=a,b.
func (f *Funnel) setOption(option string) error {
	option = strings.ToUpper(option)
	if list, ok := strings.CutPrefix(strings.ReplaceAll(option, " ", ""), "DURATIONFUNCTIONS="); ok {
		if strings.Count(list, ",") >= maxDurationFunctions {
			return sqlerr.New(sqlerr.InvalidParameter, "a funnel can have at most %d duration functions", maxDurationFunctions)
		}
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
func (f *Funnel) slide() bool {
	if f.err = cmp.Or(f.err, f.group.Check(0)); f.err != nil || !f.hasNext {
		return false
	}
	for len(f.window) > 0 && f.window[0].step != 0 {
		f.dropFirst()
	}
	if len(f.window) == 0 {
		for f.hasNext && f.next.step != 0 {
			f.readNext()
		}
		if !f.hasNext {
			return false
		}
		f.extend()
	}
	for f.hasNext && f.err == nil {
		if t := f.next.time; t-f.window[0].time >= f.length || f.gap > 0 && t-f.window[len(f.window)-1].time > f.gap {
			break
		}
		f.extend()
	}
	return f.err == nil
}

// breaks reports whether event e aborts the funnel under STRICT_DEDUPLICATION (it repeats the last
// step) or STRICT_ORDER (it is not the next step). reached is the number of steps completed so far.
func (f *Funnel) breaks(e funnelEvent, reached int32) bool {
	return f.deduplicate && e.step == reached-1 || f.ordered && e.step != reached
}

// reached returns the number of steps completed in order within the window.
func (f *Funnel) reached() (reached int32) {
	last := int64(-1)
	for _, e := range f.window {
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
func (f *Funnel) maxStep() (most int32) {
	for ; most < f.steps && f.slide(); f.dropFirst() {
		most = max(most, f.reached())
	}
	return most
}

// MaxStep appends the result of FUNNELMAXSTEP to out.
func (f *Funnel) MaxStep(out *column.Vector) error {
	out.Append(column.IntValue(schema.Int32, int64(f.maxStep())))
	return nil
}

// MatchStep appends an array that has 1 for each step that was reached, and 0 for the others.
func (f *Funnel) MatchStep(out *column.Vector) error {
	for step, reached := int32(0), f.maxStep(); step < f.steps; step++ {
		out.Elems.Append(column.IntValue(schema.Int32, int64(boolByte(step < reached))))
	}
	return endList(out)
}

// durations returns, for each step, the frequency of each time to the next step over all completed windows,
// and the highest number of steps reached. As in Pinot, a step starts at the first event of that
// step or a later one.
func (f *Funnel) durations() (byStep []map[int64]int64, most int32) {
	byStep = make([]map[int64]int64, f.steps)
	for step := range byStep {
		byStep[step] = map[int64]int64{}
	}
	for ; f.slide(); f.dropFirst() {
		reached := f.reached()
		if most = max(most, reached); reached < f.steps {
			continue
		}
		step, since := int32(0), f.window[0].time
		for _, e := range f.window {
			if e.step > step && step+1 < f.steps {
				byStep[step][e.time-since]++
				step, since = step+1, e.time
			}
		}
		held := f.windowBytes
		for _, times := range byStep {
			held += 64 * int64(len(times)) // a map entry, and its sorted copy
		}
		f.err = f.group.Check(held)
	}
	return byStep, most
}

// StepDurationStats appends each statistic for each step. COUNT is 1 if the step was reached.
// Without COUNT, the result is empty unless the funnel was completed.
func (f *Funnel) StepDurationStats(out *column.Vector) error {
	if len(f.stats) == 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "funnelStepDurationStats requires 'durationFunctions=…'")
	}
	if err := f.group.Check(int64(fn.MulSize(len(f.stats), 32*int(f.steps)))); err != nil {
		return err
	}
	byStep, most := f.durations()
	shown := f.hasEvents && (most == f.steps || slices.Contains(f.stats, "COUNT"))
	for step, counts := range byStep {
		times := sortDurations(counts)
		for _, name := range f.stats {
			x, ok := times.stat(name, step < int(most))
			if !ok {
				return sqlerr.New(sqlerr.InvalidParameter, "unrecognized duration function %.100q", name).
					WithHint("Valid functions are COUNT, AVG, MEDIAN, MIN, MAX and PERCENTILE0 to PERCENTILE100.")
			}
			if shown {
				out.Elems.Append(column.FloatValue(schema.Float64, x))
			}
		}
	}
	return endList(out)
}

var percentileNames = map[string]string{"MIN": "0", "MEDIAN": "50", "MAX": "100"}

// durationRanks is a cumulative frequency table.
type durationRanks struct {
	times []int64 // ascending
	ends  []int64 // ends[i] durations are at most times[i]
	n     int64
	sum   float64
}

func sortDurations(counts map[int64]int64) durationRanks {
	r := durationRanks{times: slices.Sorted(maps.Keys(counts))}
	for _, t := range r.times {
		r.n, r.sum = r.n+counts[t], r.sum+float64(float64(t)*float64(counts[t]))
		r.ends = append(r.ends, r.n)
	}
	return r
}

// stat computes a statistic of the durations, or 0 if there are none.
func (r durationRanks) stat(name string, reached bool) (x float64, known bool) {
	switch name {
	case "COUNT":
		return float64(boolByte(reached)), true
	case "AVG":
		return r.sum / float64(max(r.n, 1)), true
	}
	digits, named := percentileNames[name]
	if !named {
		digits, named = strings.CutPrefix(name, "PERCENTILE")
	}
	p, err := strconv.ParseFloat(digits, 64)
	if known = named && err == nil && p >= 0 && p <= 100; known && r.n > 0 {
		i, _ := slices.BinarySearch(r.ends, min(int64(p/100*float64(r.n))+1, r.n))
		x = float64(r.times[i])
	}
	return x, known
}

// CompleteCount appends the number of times that the funnel was completed.
func (f *Funnel) CompleteCount(out *column.Vector) error {
	var n int64
	for range f.rounds {
		n++
	}
	out.Append(column.IntValue(schema.Int32, n))
	return nil
}

// rounds yields once per completion of the funnel, with f positioned on that window.
func (f *Funnel) rounds(yield func() bool) {
	for f.slide() {
		reached, last, next := int32(0), int64(-1), f.window[0].time
		for _, e := range f.window {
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
		for f.dropFirst(); len(f.window) > 0 && f.window[0].time < next; {
			f.dropFirst()
		}
	}
}

// FunnelCount returns the finalizer of FUNNELCOUNT, whose rows have a value and a boolean for each step.
// For each step, it counts the values that have rows for that step and for all earlier ones.
func FunnelCount(steps int) Finalizer {
	return func(g Group, out *column.Vector) error {
		counts, seen := make([]int64, steps), make([]bool, steps)
		var key, previous []byte
		reached := 0
		for args, i := g.Next(); args != nil; args, i = g.Next() {
			if key = kernel.AppendKey(key[:0], args[0], i); !slices.Equal(key, previous) {
				clear(seen)
				key, previous, reached = previous, key, 0
			}
			for step, v := range args[1:] {
				seen[step] = seen[step] || !v.IsNull(i) && v.Bools[i]
			}
			for ; reached < steps && seen[reached]; reached++ {
				counts[reached]++
			}
		}
		for _, n := range counts {
			out.Elems.Append(column.IntValue(schema.Int64, n))
		}
		return endList(out)
	}
}
