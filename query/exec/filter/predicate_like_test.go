package filter

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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
