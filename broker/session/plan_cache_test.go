package session

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/sql"
)

func TestLongTextIsNotCached(t *testing.T) {
	c, long := lru.New[planKey, *compiler.Query](2, 1<<20), planKey{text: strings.Repeat("x", maxCachedText+1)}
	if putPlan(c, long, &compiler.Query{}, 0); c.Get(long) != nil {
		t.Error("a long text was cached")
	}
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
