package timefn

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

func TestDateTruncOfNullWithInvalidUnit(t *testing.T) {
	if _, err := fntest.Call(t, Register, "date_trunc", column.TextValue("fortnight"), column.NullValue(schema.Timestamp)); err != nil {
		t.Error(err)
	}
}

// TestCyclicFields checks that cyclic fields are within FieldRange, and that the scaled fast
// path matches row-by-row evaluation.
func TestCyclicFields(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	times := column.New(schema.Timestamp, 0)
	for range 3000 {
		times.Append(column.IntValue(schema.Timestamp, r.Int64N(4e17)-2e17))
	}
	for name := range pgtime.FieldsByName {
		least, most, scale, ok := FieldRange(name, schema.Timestamp)
		if !ok {
			continue
		}
		args := []*column.Vector{column.NewConst(column.TextValue(name), times.N), times}
		want := &column.Vector{}
		err := fntest.Find(t, Register, "extract", schema.Text, schema.Timestamp).Eval(&fn.Context{}, args, times.N, nil, want)
		if err != nil {
			t.Fatal(err)
		}
		got := &column.Vector{}
		if !scaledField(args, times.N, got) {
			t.Fatalf("%s is not computed with scaled integers", name)
		}
		for i, x := range got.Int64s {
			if d := want.Decimals[i]; d != column.DecimalFromInt64(x, scale) || x < least || x > most {
				t.Fatalf("%s of %d: %v, want %v between %d and %d", name, times.Int64s[i], column.DecimalFromInt64(x, scale), d, least, most)
			}
		}
	}
	if scaledField([]*column.Vector{
		column.NewConst(column.TextValue("hour"), 1),
		fntest.Ints(schema.Timestamp, pgtime.TimestampInfinity),
	}, 1, &column.Vector{}) {
		t.Error("an infinite time has an hour")
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		+(timestamp,interval) 2024-01-31; 1 month => 2024-02-29 00:00:00
		+(time,interval) 23:00; 2 hours => 01:00:00
		-(date,date) 2024-03-01; 2024-02-01 => 29
		-(timestamp,timestamp) infinity; 2024-01-01 => ERROR 22008
		*(interval,float8) 1 month; 1.5 => 1 mon 15 days
		age(timestamp,timestamp) 2001-04-10; 1957-06-13 => 43 years 9 mons 27 days
		justify_interval(interval) 1 mon -1 hour => 29 days 23:00:00
		justify_days(interval) 2147483647 months 30 days => ERROR 22008
		date_trunc(text,timestamp) week; 2024-06-15 12:00 => 2024-06-10 00:00:00
		date_bin(interval,timestamp,timestamp) 15 min; 2020-02-11 15:44; 2001-01-01 => 2020-02-11 15:30:00
		time_bucket(interval,date) 1 week; infinity => infinity
		time_bucket(interval,date) 1 month; -infinity => -infinity
		time_bucket(int4,int4) 10; -2147483648 => ERROR 22008
		time_bucket(int8,int8) 10; -9223372036854775808 => ERROR 22008
		time_bucket(interval,date) 3 months; 2024-05-20 => 2024-04-01
		extract(text,date) isoyear; 2021-01-01 => 2020
		extract(text,timestamp) hour; infinity => NULL
		timezone(text,timestamptz) Asia/Kolkata; 2024-01-01 00:00Z => 2024-01-01 05:30:00
		make_date(int4,int4,int4) 2023; 2; 29 => ERROR 22008
		timestamp(timestamp,int4) -infinity; 0 => -infinity
		overlaps(time,time,time,time) 01:00; 02:00; 02:00; 03:00 => f
	`)
}

func TestExtractBatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, times := range []*column.Vector{
		fntest.ClusteredTimes(r, schema.Timestamp, 300),
		fntest.ClusteredTimes(r, schema.TimestampTZ, 300),
		fntest.Ints(schema.TimestampTZ, 0, pgtime.TimestampInfinity),
		fntest.Ints(schema.Date, 0, 0, -1, 20000, -800000),
		fntest.Ints(schema.Date, 0, math.MaxInt32),
		fntest.Ints(schema.Date, 0, 2e9),
	} {
		for _, name := range []string{"extract", "date_part"} {
			f := fntest.Find(t, Register, name, schema.Text, times.Type)
			for field := range pgtime.FieldsByName {
				for _, zone := range []string{"UTC", "Australia/Lord_Howe"} {
					fntest.CheckBatch(t, &fn.Context{Zone: zone}, f, column.NewConst(column.TextValue(field), times.N), times)
				}
			}
		}
	}
}

func TestShiftBatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, typ := range []schema.Type{schema.Timestamp, schema.TimestampTZ} {
		for _, op := range []string{"+", "-"} {
			f := fntest.Find(t, Register, op, typ, schema.Interval)
			for range 500 {
				times := fntest.ClusteredTimes(r, typ, 10)
				times.Int64s[0] = []int64{0, 1, 2, pgtime.MinTimestamp, pgtime.MaxTimestamp, pgtime.TimestampInfinity}[r.IntN(6)]
				iv := column.Interval{Months: r.Int32N(5) / 4, Days: int32(r.Uint32()) >> r.IntN(50), Micros: int64(r.Uint64()) >> r.IntN(64)}
				ctx := &fn.Context{Zone: []string{"UTC", "Australia/Lord_Howe"}[r.IntN(2)]}
				fntest.CheckBatch(t, ctx, f, times, &column.Vector{Type: schema.Interval, N: times.N, Const: true, Intervals: []column.Interval{iv}})
				varying := &column.Vector{Type: schema.Interval, N: times.N, Intervals: make([]column.Interval, times.N)}
				varying.Intervals[r.IntN(times.N)] = iv
				fntest.CheckBatch(t, ctx, f, times, varying)
			}
		}
	}
}

func TestIntervalBatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	minus := fntest.Find(t, Register, "-", schema.Timestamp, schema.Timestamp)
	times := fntest.Find(t, Register, "*", schema.Float64, schema.Interval)
	for range 2000 {
		a, b := fntest.ClusteredTimes(r, schema.Timestamp, 10), fntest.ClusteredTimes(r, schema.Timestamp, 10)
		a.Int64s[0] = []int64{0, 1, 2, pgtime.MinTimestamp, pgtime.MaxTimestamp, pgtime.TimestampInfinity}[r.IntN(6)]
		fntest.CheckBatch(t, &fn.Context{}, minus, a, b)
		fntest.CheckBatch(t, &fn.Context{}, minus, b, column.NewConst(a.Value(0), b.N))

		iv := column.Interval{Months: r.Int32N(5) / 3, Days: int32(r.Uint32()) >> r.IntN(60), Micros: int64(r.Uint64()) >> r.IntN(64)}
		factors := []float64{float64(int64(r.Uint64()) >> r.IntN(64)), []float64{0, 1, -1, 0.5, math.NaN(), math.Inf(1)}[r.IntN(6)]}
		fntest.CheckBatch(t, &fn.Context{}, times, &column.Vector{Type: schema.Float64, N: 2, Float64s: factors},
			column.NewConst(column.Value{Type: schema.Interval, Iv: iv}, 2))
	}
}
