package window

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

type noLimits struct{}

func (noLimits) Check() error            { return nil }
func (noLimits) CheckMemory(int64) error { return nil }

// sample is sorted test input with its partitions, peer groups and sort key.
type sample struct {
	rows  Rows
	part  []int
	group []int // peer group of each row, numbered across partitions
	key   *column.Vector
}

func randomSample(r *rand.Rand, n int) *sample {
	s := &sample{rows: Rows{N: n}, key: column.New(schema.Int64, n)}
	longest := []int{1, 3, 50, 100000}[r.IntN(4)]
	ties := 1 + r.IntN(4)
	part, group, key := -1, -1, int64(0)
	for i := 0; i < n; part++ {
		part := part + 1
		s.rows.Partitions = append(s.rows.Partitions, uint32(i))
		key = 0
		for end := min(i+1+r.IntN(longest), n); i < end; i++ {
			if i == int(s.rows.Partitions[part]) || r.IntN(ties) == 0 {
				group++
				s.rows.Peers = append(s.rows.Peers, uint32(i))
				key += 1 + r.Int64N(3)
			}
			s.part, s.group = append(s.part, part), append(s.group, group)
			s.key.Append(column.IntValue(schema.Int64, key))
		}
	}
	s.rows.Partitions, s.rows.Peers = append(s.rows.Partitions, uint32(n)), append(s.rows.Peers, uint32(n))
	return s
}

// inFrame is the reference implementation of frames: it reports whether row j is in the frame of
// row i.
func (s *sample) inFrame(f *Frame, i, j int) bool {
	if s.part[i] != s.part[j] {
		return false
	}
	at := map[Mode]int{Range: int(s.key.Int64s[j] - s.key.Int64s[i]), RowsMode: j - i, Groups: s.group[j] - s.group[i]}[f.Mode]
	from := map[Bound]int{UnboundedPreceding: -1 << 40, Preceding: -int(f.StartOffset), Following: int(f.StartOffset)}[f.Start]
	to := map[Bound]int{UnboundedFollowing: 1 << 40, Preceding: -int(f.EndOffset), Following: int(f.EndOffset)}[f.End]
	if at < from || at > to {
		return false
	}
	switch f.Exclude {
	case ExcludeCurrentRow:
		return i != j
	case ExcludeGroup:
		return s.group[i] != s.group[j]
	case ExcludeTies:
		return i == j || s.group[i] != s.group[j]
	}
	return true
}

func (s *sample) randomFrame(r *rand.Rand) Frame {
	f := Frame{Mode: Mode(r.IntN(3)), Start: Bound(r.IntN(4)), Exclude: Exclude(r.IntN(4))}
	f.End = max(f.Start, CurrentRow-Bound(r.IntN(2))) + Bound(r.IntN(3))
	f.End = min(f.End, UnboundedFollowing)
	f.StartOffset, f.EndOffset = r.Int64N(40), r.Int64N(40)
	f.Range = &RangeKey{Key: s.key}
	f.Range.Start = f.Range.Shift(column.IntValue(schema.Int64, f.StartOffset), f.Start == Preceding, false)
	f.Range.End = f.Range.Shift(column.IntValue(schema.Int64, f.EndOffset), f.End == Preceding, true)
	return f
}

func randomValues(r *rand.Rand, t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	for range n {
		x := r.Int64N(100) - 50
		switch {
		case r.IntN(6) == 0:
			v.AppendNull()
		case t.Kind() == schema.KindBytes:
			v.AppendString(fmt.Sprint(x))
		case t.Kind() == schema.KindDecimal:
			v.Append(column.DecimalValue(column.DecimalFromInt64(x, 1)))
		case t.Kind() == schema.KindFloat64:
			v.Append(column.FloatValue(t, float64(x)/4)) // multiples of 1/4 add without rounding
		default:
			v.Append(column.IntValue(t, x))
		}
	}
	return v
}

// TestAggregatesOverFrames checks every algorithm against naive aggregation of each frame.
func TestAggregatesOverFrames(t *testing.T) {
	names := []string{"count", "sum", "avg", "min", "max", "stddev", "mode", "string_agg", "bool_or"}
	types := []schema.Type{schema.Int32, schema.Int64, schema.Float64, schema.Numeric, {ID: schema.TypeNumeric, Precision: 9, Scale: 2}, schema.Text}
	for seed := range testutil.Scale[uint64](50, 400) {
		r := rand.New(rand.NewPCG(seed, 2))
		s := randomSample(r, 1+r.IntN([]int{20, 400}[r.IntN(2)]))
		name, typ := names[r.IntN(len(names))], types[r.IntN(len(types))]
		args := []schema.Type{typ}
		if name == "string_agg" {
			args = []schema.Type{schema.Text, schema.Text}
		}
		spec, castTo, err := agg.Resolve(name, args, r.IntN(5) == 0, fn.Postgres)
		if err != nil || castTo[0] != args[0] {
			continue
		}
		c := Call{Agg: spec, Frame: s.randomFrame(r), Type: spec.ResultType()}
		for _, a := range args {
			c.Args = append(c.Args, randomValues(r, a, s.rows.N))
		}
		if r.IntN(3) == 0 {
			c.Filter = column.NewBitmap(s.rows.N)
			for i := range s.rows.N {
				if r.IntN(2) == 0 {
					c.Filter.Set(i)
				}
			}
		}
		got, err := c.Compute(&s.rows, noLimits{})
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.rows.N {
			var rows []uint32
			for j := range s.rows.N {
				if s.inFrame(&c.Frame, i, j) && (c.Filter == nil || c.Filter.Get(j)) {
					rows = append(rows, uint32(j))
				}
			}
			want := column.New(c.Type, 1)
			acc := spec.New()
			acc.Grow(1)
			vecs := make([]*column.Vector, len(c.Args))
			for k, v := range c.Args {
				vecs[k] = &column.Vector{}
				kernel.Gather(v, rows, vecs[k])
			}
			if len(rows) > 0 {
				if err := acc.Update(nil, len(rows), vecs); err != nil {
					t.Fatal(err)
				}
			}
			if err := acc.Final(0, 1, want); err != nil {
				t.Fatal(err)
			}
			if !close(got, i, want) {
				t.Fatalf("seed %d: %s(%s) distinct=%v over %+v of %d rows: row %d is %v, want %v",
					seed, name, typ, spec.Distinct, c.Frame, s.rows.N, i, got.Value(i), want.Value(0))
			}
		}
	}
}

// close reports whether row i of v equals the single row of want. Floats are compared to 12 digits.
func close(v *column.Vector, i int, want *column.Vector) bool {
	a, b := v.Value(i), want.Value(0)
	if a.Null || b.Null || v.Kind() != schema.KindFloat64 {
		return kernel.CompareRows(v, i, want, 0) == 0
	}
	d := a.F - b.F
	return d*d <= 1e-24*max(1, b.F*b.F)
}

// TestValuesOfFrames compares first_value, last_value, nth_value, lag and lead with a reference
// implementation, with and without IGNORE NULLS.
func TestValuesOfFrames(t *testing.T) {
	for seed := range testutil.Scale[uint64](150, 1500) {
		r := rand.New(rand.NewPCG(seed, 3))
		s := randomSample(r, 1+r.IntN(200))
		c := Call{Func: []string{"first_value", "last_value", "nth_value", "lag", "lead"}[r.IntN(5)], IgnoreNulls: r.IntN(2) == 0, Frame: s.randomFrame(r)}
		c.Type = []schema.Type{schema.Int32, schema.Text, schema.Float64}[r.IntN(3)]
		c.Args = []*column.Vector{randomValues(r, c.Type, s.rows.N)}
		far := 1 + r.IntN(4)
		if c.Func != "first_value" && c.Func != "last_value" {
			if c.Func != "nth_value" {
				far -= 2 // include zero and negative offsets
			}
			c.Args = append(c.Args, column.NewConst(column.IntValue(schema.Int32, int64(far)), s.rows.N))
			if c.Func != "nth_value" && r.IntN(2) == 0 {
				c.Args = append(c.Args, randomValues(r, c.Type, s.rows.N))
			}
		}
		got, err := c.Compute(&s.rows, noLimits{})
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.rows.N {
			row := s.choose(&c, i, far)
			want := column.New(c.Type, 1)
			switch {
			case row >= 0:
				want.AppendFrom(c.Args[0], row)
			case len(c.Args) == 3:
				want.AppendFrom(c.Args[2], i)
			default:
				want.AppendNull()
			}
			if !close(got, i, want) {
				t.Fatalf("seed %d: %s far %d, ignoring NULLs %v, over %+v: row %d is %v, want %v",
					seed, c.Func, far, c.IgnoreNulls, c.Frame, i, got.Value(i), want.Value(0))
			}
		}
	}
}

// choose returns the row whose value call c should return for row i, or -1 if there is none.
func (s *sample) choose(c *Call, i, far int) int {
	var rows []int // rows whose value the function may return, in sort order
	for j := range s.rows.N {
		shift := c.Func == "lag" || c.Func == "lead"
		if s.part[j] == s.part[i] && (shift || s.inFrame(&c.Frame, i, j)) && !(c.IgnoreNulls && c.Args[0].IsNull(j)) {
			rows = append(rows, j)
		}
	}
	at := -1
	switch c.Func {
	case "first_value":
		at = 0
	case "last_value":
		at = len(rows) - 1
	case "nth_value":
		at = far - 1
	default:
		if c.Func == "lag" {
			far = -far
		}
		return step(rows, i, far)
	}
	if at < 0 || at >= len(rows) {
		return -1
	}
	return rows[at]
}

// step returns the element of rows that is far steps from row i, or -1. i need not be in rows.
func step(rows []int, i, far int) int {
	if far == 0 {
		return i
	}
	for k := range rows {
		if far < 0 {
			k = len(rows) - 1 - k
		}
		switch j := rows[k]; {
		case far > 0 && j > i:
			far--
		case far < 0 && j < i:
			far++
		default:
			continue
		}
		if far == 0 {
			return rows[k]
		}
	}
	return -1
}

// cancelingLimits fails after a given number of checks.
type cancelingLimits struct{ left *int }

var errStopped = errors.New("stopped")

func (l cancelingLimits) Check() error {
	if *l.left--; *l.left < 0 {
		return errStopped
	}
	return nil
}
func (l cancelingLimits) CheckMemory(int64) error { return nil }

// TestLongFramesCanBeStopped checks that slow aggregates poll for cancellation.
func TestLongFramesCanBeStopped(t *testing.T) {
	const n = 20000
	spec, _, err := agg.Resolve("mode", []schema.Type{schema.Int32}, false, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	c := Call{Agg: spec, Type: schema.Int32, Args: []*column.Vector{randomValues(rand.New(rand.NewPCG(1, 1)), schema.Int32, n)}}
	rows := &Rows{N: n, Partitions: []uint32{0, n}, Peers: append(upTo(n), n)}
	for _, f := range []Frame{{End: CurrentRow}, {Mode: RowsMode, Start: Preceding, StartOffset: 1000, End: CurrentRow}} {
		c.Frame = f
		left := 3
		if _, err := c.Compute(rows, cancelingLimits{&left}); !errors.Is(err, errStopped) {
			t.Errorf("frame %+v: %v", f, err)
		}
	}
}

// memoryLimits fails for more than limit bytes, and records the most that was requested.
type memoryLimits struct {
	noLimits
	limit, most int64
}

func (l *memoryLimits) CheckMemory(bytes int64) error {
	if l.most = max(l.most, bytes); bytes > l.limit {
		return errStopped
	}
	return nil
}

// Rows of NULL allocate no sketches, so they say nothing about the memory of the rows after them.
func TestLargeStatesAfterNullsAreCheckedEarly(t *testing.T) {
	const nulls, n, limit = 30_000, 40_000, 16 << 20
	spec, _, err := agg.Resolve("distinctcountrawull", []schema.Type{schema.Int32}, false, fn.Pinot)
	if err == nil {
		err = spec.SetParams([]column.Value{column.IntValue(schema.Int32, 20)}) // 1 MiB for each sketch
	}
	if err != nil {
		t.Fatal(err)
	}
	v := column.New(schema.Int32, n)
	for i := range n {
		v.Append(column.Value{Type: schema.Int32, I: int64(i), Null: i < nulls})
	}
	c := Call{Agg: spec, Type: spec.ResultType(), Args: []*column.Vector{v}, Frame: Frame{Mode: RowsMode, Start: Preceding, StartOffset: 300, End: CurrentRow}}
	limits := &memoryLimits{limit: limit}
	if _, err := c.Compute(&Rows{N: n, Partitions: []uint32{0, n}, Peers: append(upTo(n), n)}, limits); !errors.Is(err, errStopped) || limits.most > 3*limit {
		t.Errorf("the states took %d bytes, error %v", limits.most, err)
	}
}

func BenchmarkSlidingSum(b *testing.B)    { benchmark(b, "sum", schema.Int64) }
func BenchmarkSlidingMax(b *testing.B)    { benchmark(b, "max", schema.Int64) }
func BenchmarkSlidingAvg(b *testing.B)    { benchmark(b, "avg", schema.Float64) }
func BenchmarkSlidingStddev(b *testing.B) { benchmark(b, "stddev", schema.Float64) }

// benchmark aggregates a 1000-row frame over a million rows.
func benchmark(b *testing.B, name string, t schema.Type) {
	const n = 1 << 20
	spec, _, err := agg.Resolve(name, []schema.Type{t}, false, fn.Postgres)
	if err != nil {
		b.Fatal(err)
	}
	c := Call{Agg: spec, Type: spec.ResultType(), Args: []*column.Vector{randomValues(rand.New(rand.NewPCG(1, 1)), t, n)},
		Frame: Frame{Mode: RowsMode, Start: Preceding, StartOffset: 999, End: CurrentRow}}
	rows := &Rows{N: n, Partitions: []uint32{0, n}, Peers: append(upTo(n), n)}
	for b.Loop() {
		if _, err := c.Compute(rows, noLimits{}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
}
