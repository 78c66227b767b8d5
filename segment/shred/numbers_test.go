package shred_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonnum"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

func numberText(f float64, scale int) string {
	return string(jsonnum.Append(nil, f, int64(scale)))
}

func TestParseNumber(t *testing.T) {
	for _, text := range strings.Fields("-0.0 1e2 NaN - . 1. .5 01.5 1.2.3 0.10000000000000001 9007199254740993 1.000000000000000000") {
		if _, _, ok := jsonnum.Parse([]byte(text)); ok {
			t.Errorf("accepted %s", text)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		coef := rng.Int64N(column.PowersOfTen[1+rng.IntN(18)]) * (1 - 2*rng.Int64N(2))
		text := column.DecimalFromInt64(coef, uint8(rng.IntN(jsonnum.MaxScale+1))).String()
		want := must(strconv.ParseFloat(text, 64))
		isShortest := must(column.ParseDecimal(strconv.FormatFloat(want, 'f', -1, 64))).Cmp(must(column.ParseDecimal(text))) == 0
		if f, scale, ok := jsonnum.Parse([]byte(text)); ok != isShortest || ok && (f != want || numberText(f, scale) != text) {
			t.Fatalf("%s: got %v, %d, %t", text, f, scale, ok)
		}
	}
}

// TestFloatsAndScales checks the float and scale sub-columns when the first non-integer arrives
// after a full block of integers, and when a number has no exact float representation.
func TestFloatsAndScales(t *testing.T) {
	docs, keys := make([]string, segment.BlockRows+3000), []string{"a"}
	for i := range docs {
		if i%5 > 0 {
			docs[i] = fmt.Sprintf(`{"a": %.*f}`, i/(segment.BlockRows+100)*i%3, float64(i)/4)
		}
	}
	want := valuesAt(docs, keys)
	expect := func(seg segment.Segment, typed bool) {
		t.Helper()
		path, _, err := seg.Metadata().Column(1).JSON.Lookup(t.Context(), keys)
		if check(err); (path.Floats != 0) != typed {
			t.Fatalf("got %+v", path)
		}
		if !typed {
			return
		}
		var floats, scales column.Vector
		check(must(seg.Column(path.Floats)).Read(0, int(seg.NumDocs()), &floats))
		check(must(seg.Column(path.Scales)).Read(0, int(seg.NumDocs()), &scales))
		for i, w := range want[:floats.N] {
			if floats.IsNull(i) != (w == "") || w != "" && numberText(floats.Float64s[i], int(scales.Int64s[i])) != w {
				t.Fatalf("row %d: got %v with scale %d, want %q", i, floats.Float64s[i], scales.Int64s[i], w)
			}
		}
	}
	s := must(mutable.New(mutable.Config{Table: table}))
	expect(appendDocs(s, docs[:500]), false)
	older := appendDocs(s, docs[500:len(docs)-700])
	expect(appendDocs(s, docs[len(docs)-700:]), true)
	expect(older, true)
	sealed := seal(t, docs, config())
	expect(sealed, true)
	checkReader(t, must(remote(t, sealed.Raw()).Column(1)), docs)
	if path, _, _ := sealed.Metadata().Column(1).JSON.Lookup(t.Context(), keys); path.Columns[segment.JSONNumber] != 0 {
		t.Error("distinct numbers kept their text")
	}
	expect(appendDocs(s, []string{`{"a": 9007199254740993}`}), false)
}
