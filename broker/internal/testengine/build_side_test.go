package testengine

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/query/plan"
)

// If a build side is too large to broadcast, the join falls back to the broker automatically.
func TestTooLargeSidesAreJoinedByTheBroker(t *testing.T) {
	c := New(t)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, sql := range []string{
		"SELECT a.n, b.n FROM numbers a JOIN numbers b ON a.n = b.n + 1 WHERE b.n < 5 ORDER BY 1",
		"SELECT count(*), sum(b.n) FROM numbers a LEFT JOIN numbers b ON a.n = b.n * 2",
		"SELECT count(*) FROM numbers a WHERE EXISTS (SELECT 1 FROM numbers b WHERE b.n = a.n AND b.n % 3 = 0)",
	} {
		c.smallMessages.Store(false)
		plan, err := run(s, "EXPLAIN "+sql)
		if err != nil || !slices.ContainsFunc(plan, func(l string) bool {
			return strings.HasPrefix(strings.TrimSpace(l), "Inner Join:") || strings.Contains(l, "Left Join:") || strings.Contains(l, "Semi Join:")
		}) {
			t.Errorf("%s: no leaf joins: %v, %q", sql, err, plan)
		}
		want, err := run(s, sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		c.smallMessages.Store(true)
		got, err := run(s, sql)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", sql, got, err, want)
		}
	}
}

// A query starts over only as long as that repeats no side effect.
func TestRestartRepeatsNoSideEffects(t *testing.T) {
	c := New(t)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "u", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c.smallMessages.Store(true)
	const call = "set_config('test.calls', current_setting('test.calls') || 'x', false)"
	for sql, want := range map[string]error{
		"SELECT " + call + " FROM numbers a JOIN numbers b ON a.n = b.n + 1 WHERE b.n = 1":                                  nil,
		"SELECT count(*) FROM numbers a JOIN numbers b ON a.n = b.n + 1 WHERE b.n < (SELECT length(" + call + "))":          plan.ErrSideTooLarge,
		"SELECT count(*) FROM numbers a JOIN (SELECT length(" + call + ") n FROM generate_series(1, 1)) b ON a.n = b.n + 1": plan.ErrSideTooLarge,
	} {
		if _, err := run(s, "SET test.calls = ''"); err != nil {
			t.Fatal(err)
		}
		rows, err := run(s, sql)
		if !errors.Is(err, want) || err == nil && !slices.Equal(rows, []string{"x"}) {
			t.Errorf("%s: got %q and %v, want the error %v or a single call", sql, rows, err, want)
		}
	}
}
