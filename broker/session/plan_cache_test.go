package session

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/sql"
)

func TestPlanCacheEvictsLRU(t *testing.T) {
	c := newLRU[planKey, *compiler.Query](2, 1<<20)
	key := func(text string) planKey { return planKey{text: text} }
	a, b := &compiler.Query{}, &compiler.Query{}
	c.put(key("a"), a, 1)
	c.put(key("b"), b, 1)
	c.get(key("a"))
	c.put(key("c"), &compiler.Query{}, 1)
	if c.get(key("a")) != a || c.get(key("b")) != nil {
		t.Error("the least recently used plan was not evicted")
	}
	c.put(key("a"), b, 1)
	if c.get(key("a")) != b || c.order.Len() != 2 || len(c.byKey) != 2 {
		t.Error("a plan was not replaced")
	}
	long := key(strings.Repeat("x", maxCachedText+1))
	if putPlan(c, long, a, 0); c.get(long) != nil {
		t.Error("a long text was cached")
	}
	if c.get(planKey{text: "a", zone: "Asia/Tokyo"}) != nil {
		t.Error("the plan was reused for another time zone")
	}
	if c.startEpoch(0); c.get(key("a")) == nil {
		t.Error("a plan of the current catalog was dropped")
	}
	if c.startEpoch(1); c.get(key("a")) != nil || c.order.Len() != 0 || c.bytes != 0 {
		t.Error("a plan of an older catalog was kept")
	}
}

func TestCacheLimitsBytes(t *testing.T) {
	c := newLRU[int, bool](1000, 100)
	for i := range 10 {
		c.put(i, true, 20)
	}
	c.put(10, true, 60)
	if c.get(4) || !c.get(5) || c.get(10) || c.bytes != 100 {
		t.Errorf("the cache holds %d entries with %d bytes", c.order.Len(), c.bytes)
	}
}

func TestCacheDoesNotReturnIdleEntries(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := newLRU[int, bool](10, 100)
		c.put(1, true, 1)
		c.put(2, true, 1)
		time.Sleep(maxIdle - time.Minute)
		c.get(2)
		time.Sleep(2 * time.Minute)
		if c.get(1) || !c.get(2) {
			t.Error("only the entry that was used within maxIdle should remain")
		}
	})
}

// TestTextsAreParsedOnce checks the cache of parsed statements, including a change of dialect and
// SQL that is not cached.
func TestTextsAreParsedOnce(t *testing.T) {
	s := newSession(t, nil)
	parse := func(text string) []sql.Statement {
		t.Helper()
		stmts, err := s.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return stmts
	}
	f := func(text string, kept bool) {
		t.Helper()
		a, b := parse(text), parse(text)
		if same := &a[0] == &b[0]; same != kept {
			t.Errorf("%.20s…: parsed once: %t", text, same)
		}
	}
	f("SELECT 1", true)
	f("SELECT 1; SELECT 2", false)
	f("SELECT 1 --"+strings.Repeat("x", maxParsedText), false)
	for range 2 {
		if _, err := s.Parse("SELECT 1 LIMIT 1, 2"); sqlerr.Code(err) != sqlerr.SyntaxError {
			t.Errorf("error %v", err)
		}
	}
	before := parse("SELECT 1")
	do(t, s, "SET dialect = pinot")
	if after := parse("SELECT 1"); &before[0] == &after[0] {
		t.Error("parsed statements were reused across dialects")
	}
	if n := testing.AllocsPerRun(100, func() { parse("SELECT 1") }); n > 0 && !testutil.RaceEnabled {
		t.Errorf("%v allocations", n)
	}
}

func TestStoredStatementsAreBounded(t *testing.T) {
	s := newSession(t, nil)
	for i := range maxStored {
		if err := s.StoreEmpty(fmt.Sprint("s", i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.StoreEmpty("more"); sqlerr.Code(err) != sqlerr.ConfigLimitExceeded {
		t.Errorf("error %v", err)
	}
	if err := s.StoreEmpty(""); err != nil {
		t.Errorf("unnamed statement: %v", err)
	}
	s.DropPrepared("s0")
	if _, err := s.Stored("s0"); sqlerr.Code(err) != sqlerr.InvalidStatementName {
		t.Errorf("error %v", err)
	}
	do(t, s, "DEALLOCATE ALL")
	if err := s.StoreEmpty("more"); err != nil {
		t.Error(err)
	}
}
