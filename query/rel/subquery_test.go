package rel

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The memo shrinks when another operator takes most of the memory, and never fails the statement.
func TestMemoUnderMemoryPressure(t *testing.T) {
	const limit = 32 << 20
	for _, c := range []struct {
		name             string
		taken            int64
		results          int
		minKept, maxKept int
	}{
		{"no pressure", 0, 5000, 5000, 5000},
		{"few results", limit * 3 / 4, 100, 100, 100},
		{"many results", limit * 3 / 4, 5000, 1, 200},
		{"no memory", limit, 100, 0, 0},
	} {
		ctx := testContext()
		ctx.Memory = resource.NewAccount(limit)
		if err := ctx.Memory.Reserve(c.taken); err != nil {
			t.Fatal(err)
		}
		s := &subquery{q: &query{queryRuntime: newQueryRuntime(ctx, nil)}, memo: map[string]*subResult{}}
		for i := range c.results {
			if err := s.memoize(strconv.Itoa(i), &subResult{}); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
		}
		if kept := len(s.memo); kept < c.minKept || kept > c.maxKept {
			t.Errorf("%s: kept %d results, want %d to %d", c.name, kept, c.minKept, c.maxKept)
		}
	}
}

// checkCounter counts a statement's checks for cancellation, of which each run of a subquery makes at least one.
type checkCounter struct {
	context.Context
	checks int
}

func (c *checkCounter) Err() error {
	c.checks++
	return nil
}

func TestSubqueryRunsOncePerWideOuterValue(t *testing.T) {
	const (
		rows   = 500
		values = "(SELECT repeat('x', 100000 + k) a FROM generate_series(1, 2) k OFFSET 0) s"
		lookUp = "i IN (SELECT generate_series(1, length(a) % 10) LIMIT 9) OR i < 0"
	)
	for _, c := range []struct{ text, want string }{
		{fmt.Sprintf("SELECT (SELECT count(*) FROM generate_series(1, %d) i WHERE %s LIMIT 1) FROM %s", rows, lookUp, values), "1,2"},
		{fmt.Sprintf("SELECT count(*) FILTER (WHERE %s) FROM generate_series(1, %d) i, %s", lookUp, rows, values), "3"},
	} {
		ctx, counter := testContext(), &checkCounter{Context: context.Background()}
		ctx.Context = counter
		// Without Stop, Run would derive a context of its own.
		if got := result(ctx, c.text, Env{Stop: func() {}}); got != c.want || counter.checks == 0 || counter.checks >= rows {
			t.Errorf("%s: got %s after %d checks for cancellation, want %s after fewer than %d", c.text, got, counter.checks, c.want, rows)
		}
	}
}

func TestWideMemoKeysAreCharged(t *testing.T) {
	const size, subqueries = 1 << 20, 50
	ctx := limited(1 << 30)
	root, err := bind(ctx, "SELECT "+strings.Repeat("(SELECT j FROM generate_series(1, 2) j WHERE a IS NOT NULL LIMIT 1), ", subqueries)+
		fmt.Sprintf("1 FROM (SELECT repeat('x', %d + k) a FROM generate_series(1, 1) k OFFSET 0) s", size))
	if err != nil {
		t.Fatal(err)
	}
	before := testutil.LiveBytes()
	out, err := Run(ctx, root, Env{})
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if _, err := out.Next(); err != nil {
		t.Fatal(err)
	}
	if kept := testutil.LiveBytes() - before - out.(*rows).q.Mem.Used(); kept > subqueries*size/2 {
		t.Errorf("the subqueries keep %s more than they have reserved", resource.Bytes(kept))
	}
}
