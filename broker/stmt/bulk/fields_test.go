package bulk

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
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
	check := func(typ schema.Type, text string) {
		t.Helper()
		ctx, f := &fn.Context{}, newCopyField(&schema.Field{Type: typ}, &Options{})
		want, wantErr := textio.ParseText(ctx, []byte(text), typ)
		if err := f.add(ctx, []byte(text)); (err == nil) != (wantErr == nil) {
			t.Fatalf("%v %q: error %v, want %v", typ, text, err, wantErr)
		}
		if wantErr != nil {
			return
		}
		if got := f.v.Value(0); got.I != want.I || got.D != want.D || math.Float64bits(got.F) != math.Float64bits(want.F) {
			t.Fatalf("%v %q: got %v, want %v", typ, text, got, want)
		}
	}
	for _, text := range strings.Fields("0 -0 0.00 0.1 1e-45 1e-46 1e-999 1e39 1e999 16777217 -inf - 1_0 1. -.5") {
		check(schema.Float32, text)
		check(schema.Float64, text)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	for range 5000 {
		number := pick("", "-", "+") + pick("", "0", "007", "999", "999999999999999999") +
			pick("", ".", ".0", ".5", ".995", ".1.2", "9") + pick("", "", "0", "e1")
		check(schema.Numeric, number)
		check(schema.Type{ID: schema.TypeNumeric, Precision: 5, Scale: 2}, number)
		at := time.Unix(rng.Int64N(1e10)-5e9, 0).UTC().Format(pick(time.DateTime, "2006-01-02T15:04:05"))
		check(schema.TimestampTZ, at+pick("", ".", ".5", ".123456", ".1234567")+
			pick("Z", "+00", "-00", "-08", "+15", "+16", "+5", "")+pick("", "", ":30", ":60", "30", ":30:15"))
	}
}
