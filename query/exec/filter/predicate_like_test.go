package filter

import (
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
	test, err := regexpMatcher(strings.Repeat("[ab]{200}", 10) + "c")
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
