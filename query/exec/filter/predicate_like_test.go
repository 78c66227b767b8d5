package filter

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/segment"
)

func TestDictionaryRegexpIsCanceled(t *testing.T) {
	test, err := compileRegexp(nil, strings.Repeat("[ab]{200}", 10)+"c")
	if err != nil {
		t.Fatal(err)
	}
	for length, count := range map[int]int{100_000: 1, 1000: 1, 1: matchStep} {
		v := column.New(schema.Text, count)
		for range count {
			v.AppendString(strings.Repeat("a", length))
		}
		if err := test.test(v, 0, column.NewBitmap(count), func() error { return context.Canceled }); !errors.Is(err, context.Canceled) {
			t.Errorf("%d values of %d bytes: got %v, want a cancellation", count, length, err)
		}
	}
}

func TestParallelDictionaryScan(t *testing.T) {
	const lo, hi = scanStep + 5, 4*scanStep + 9
	v := column.New(schema.Text, 0)
	for i := range hi + 100 {
		v.AppendString([]string{"a Timeout", "time", "TIMEOUT é"}[i%3])
	}
	matcher, err := ilikeMatcher("%timeOut%")
	got := column.NewBitmap(v.N)
	if err != nil || !matcher.scan(&fn.Context{}, pool.NewHelpers(3), segment.ValuesOf(v), lo, hi, got) {
		t.Fatalf("the scan failed: %v", err)
	}
	for i := range v.N {
		if want := lo <= i && i < hi && i%3 != 1; got.Get(i) != want {
			t.Fatalf("value %d: want %v", i, want)
		}
	}
}

// The dictionary scan takes shortcuts for some forms of pattern. They must agree with the general matcher.
func TestDictionaryScanOfAllShortPatterns(t *testing.T) {
	words := func(letters []string, length int) []string {
		all := []string{""}
		for from := 0; length > 0; length-- {
			shorter := all[from:]
			from = len(all)
			for _, word := range shorter {
				for _, letter := range letters {
					all = append(all, word+letter)
				}
			}
		}
		return all
	}
	v := column.New(schema.Text, 0)
	for _, word := range words([]string{"a", "é", "_", "%"}, 3) {
		v.AppendString(word)
	}
	for _, pattern := range words([]string{"a", "_", "%", `\_`}, 5) {
		matcher, err := likeMatcher(pattern)
		got := column.NewBitmap(v.N)
		if err != nil || !matcher.scan(&fn.Context{}, pool.NewHelpers(0), segment.ValuesOf(v), 0, v.N, got) {
			t.Fatalf("%s: the scan failed: %v", pattern, err)
		}
		for i := range v.N {
			want, _ := matcher.match(v.Bytes(i), func() error { return nil })
			hasPrefix := bytes.HasPrefix(v.Bytes(i), matcher.prefix)
			if got.Get(i) != want || want && !hasPrefix || matcher.prefixOnly && hasPrefix && !want {
				t.Fatalf("%q LIKE %q must be %v", v.Bytes(i), pattern, want)
			}
		}
	}
}
