package textio

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TestPlainDates checks that the fast path agrees with package time, and declines all other input.
func TestPlainDates(t *testing.T) {
	for day := int32(-719_162); day < 2_932_897; day += 13 { // from year 1 to 9999
		at := time.Unix(int64(day)*86_400, 0).UTC()
		got, ok := plainDate(at.AppendFormat(nil, time.DateOnly))
		if leap := at.Month() == time.February && at.Day() == 29; ok == leap || ok && got != day {
			t.Fatalf("%s is day %d (%v), want %d", at, got, ok, day)
		}
	}
	for _, text := range []string{
		"", "2024-1-01", "2024-13-01", "2024-00-01", "2024-02-30", "0000-01-01", "2024-01-0x",
		"20240101xx", "infinity  ", "2024-01-011",
	} {
		if got, ok := plainDate([]byte(text)); ok {
			t.Errorf("%q is day %d", text, got)
		}
	}
}

func TestFastPathsMatchParseText(t *testing.T) {
	accepted := map[schema.Type]int{}
	check := func(typ schema.Type, text string) {
		t.Helper()
		for _, ctx := range []*fn.Context{nil, {}} {
			v := column.New(typ, 1)
			if !AppendPlain(ctx, v, []byte(text)) {
				if v.N > 0 || len(v.Data) > 0 {
					t.Fatalf("%v %q was declined, but the vector has changed", typ, text)
				}
				continue
			}
			accepted[typ]++
			want, err := ParseText(ctx, []byte(text), typ)
			got := v.Value(0)
			if err != nil || got.I != want.I || got.D != want.D || math.Float64bits(got.F) != math.Float64bits(want.F) || !bytes.Equal(got.B, want.B) {
				t.Fatalf("%v %q: got %v, want %v (%v)", typ, text, got, want, err)
			}
		}
	}
	for _, text := range strings.Fields("0 -0 0.00 0.1 1e-45 1e-46 1e-999 1e39 1e999 16777217 -inf - 1_0 1. -.5 0x1p4") {
		check(schema.Float32, text)
		check(schema.Float64, text)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	for range 5000 {
		number := pick("", "-", "+") + pick("", "0", "007", "999", "32768", "999999999999999999", "9223372036854775808") +
			pick("", ".", ".0", ".5", ".995", ".1.2", "9") + pick("", "", "0", "e1")
		for _, typ := range []schema.Type{
			schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Numeric,
			{ID: schema.TypeNumeric, Precision: 5, Scale: 2}, {ID: schema.TypeNumeric, Precision: 20, Scale: 2},
		} {
			check(typ, number)
			check(typ, strconv.FormatFloat(rng.NormFloat64()*1e4, 'f', rng.IntN(16), 64))
		}
		at := time.Unix(rng.Int64N(1e10)-5e9, 0).UTC().Format(pick(time.DateTime, "2006-01-02T15:04:05", time.DateOnly, time.TimeOnly)) +
			pick("", "", ".", ".5", ".123456", ".1234567", ".9999995", ".123456499") +
			pick("Z", "+00", "-00", "-08", "+15", "+16", "+5", "", "") + pick("", "", "", ":30", ":60", "30", ":30:15")
		for _, typ := range []schema.Type{schema.TimestampTZ, schema.Timestamp, schema.Date, schema.Time} {
			check(typ, at)
		}
		check(schema.Bool, pick("t", "f", "true", "false", "T", "", "tx"))
		check(schema.Bytea, pick(`\x`, "")+pick("", "0", "0aFf", "0g", "0a ff"))
		check(schema.UUID, "123E4567-e89b-12d3-a456"+pick("-", "0")+pick("426614174000", "42661417400g", "4266141740"))
	}
	if len(accepted) != 15 {
		t.Errorf("the fast paths accepted only values of these types: %v", accepted)
	}
}
