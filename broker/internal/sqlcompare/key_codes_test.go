package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// openLarge returns an engine whose table t is large enough to trigger the optimizations for large
// inputs. If consuming is true, the last of its three segments is not sealed.
func openLarge(t *testing.T, rows int, consuming bool) (localEngine, *resource.Spill) {
	t.Helper()
	r := rand.New(rand.NewPCG(1, 2))
	orNull := func(s string) string {
		if r.IntN(50) == 0 {
			return testengine.Null
		}
		return s
	}
	parts := make([][][]string, 4)
	for id := range rows {
		p := id * 3 / rows
		parts[p] = append(parts[p], []string{fmt.Sprint(id), orNull(fmt.Sprint("long-key-", r.IntN(rows/12)+100*p)),
			orNull(strings.Repeat("é", r.IntN(4))), orNull(fmt.Sprint(r.IntN(40_000) - 20_000)),
			orNull(fmt.Sprintf("1969-12-%02d 10:%02d:00.5", 1+r.IntN(31), r.IntN(60)))})
	}
	if consuming {
		parts = parts[:3]
	}
	c := testengine.New(t)
	c.PutParts(t, "t", schema.TableConfig{}, []schema.Field{{ID: 1, Name: "id", Type: schema.Int32}, {ID: 2, Name: "k", Type: schema.Text},
		{ID: 3, Name: "l", Type: schema.Text}, {ID: 4, Name: "v", Type: schema.Int32}, {ID: 5, Name: "ts", Type: schema.Timestamp}}, parts...)
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Engine(session.Config{Spill: spill}).Open(session.Options{User: "admin", Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return localEngine{s, c}, spill
}

// wantSameRows checks that two queries succeed and return the same rows in the same order.
func (e localEngine) wantSameRows(t *testing.T, sql, reference string) {
	t.Helper()
	got, want := e.query(sql), e.query(reference)
	if got.Error != "" || len(want.Rows) == 0 || !slices.EqualFunc(got.Rows, want.Rows, slices.Equal) {
		t.Errorf("%s: %d rows (%s) differ from the %d rows (%s) of the reference", sql, len(got.Rows), got.Text, len(want.Rows), want.Text)
	}
}

// TestDictionaryCodes checks sorts and windows that use dictionary codes instead of strings as
// keys. The reference is the same query with computed keys, which are never dictionary-encoded.
func TestDictionaryCodes(t *testing.T) {
	testutil.SlowUnlessRace(t)
	for servers, consuming := range map[int]bool{1: false, 2: true} {
		e, spill := openLarge(t, 140_000, consuming)
		e.c.Spread(servers, spill)
		setup := "SET exchange = on;"
		f := func(sql string, coded bool) {
			t.Helper()
			columns := strings.ReplaceAll(sql, "@", "")
			e.wantSameRows(t, setup+columns, "RESET memory_limit; SET exchange = off;"+strings.ReplaceAll(sql, "@", " || ''"))
			if plan := fmt.Sprint(e.query(setup + "EXPLAIN ANALYZE " + columns).Rows); coded && !strings.Contains(plan, "dictionary codes") {
				t.Errorf("%s: want codes, got %s", sql, plan)
			}
		}
		window := func(call, scanned, kept string, coded bool) {
			t.Helper()
			f("SELECT l, min(k), count(k), sum(w * id::bigint), sum(ascii(right(k, 1)) * id) FROM (SELECT id, k, l, "+call+
				" AS w FROM t WHERE "+scanned+") s WHERE "+kept+" GROUP BY 1 ORDER BY 1", coded)
		}
		const some = "id >= 70000"
		window("lag(v) OVER (PARTITION BY k@ ORDER BY id)", "true", "true", true)
		window("sum(v) OVER (PARTITION BY k@, l@)", some, "true", true)
		window("rank() OVER (PARTITION BY l@ ORDER BY k@ DESC) + count(*) OVER (ORDER BY k@ NULLS FIRST)", some, "true", true)
		window("rank() OVER (PARTITION BY k@ ORDER BY v)", "true", "w <= 2", true)
		window("row_number() OVER (PARTITION BY l@ ORDER BY id DESC)", "true", "w = 1", true)
		window("length(lag(k) OVER (PARTITION BY k@ ORDER BY id))", some, "true", false)
		f("SELECT sum(w) FROM (SELECT sum(v) OVER (PARTITION BY k@ ORDER BY id) AS w FROM t) s", true)
		f("SELECT DISTINCT ON (k@) k, id FROM t ORDER BY k@, id DESC", true)
		f("SELECT k, l, id FROM t WHERE "+some+" ORDER BY k@ DESC NULLS LAST, l@, id OFFSET 65000", true)
		// One server has too few rows to encode them.
		window("lag(v) OVER (PARTITION BY k@ ORDER BY id)", "id >= 93000", "true", true)

		setup += "SET memory_limit = '6MB';"
		window("lag(v) OVER (PARTITION BY k@, l@ ORDER BY id)", "true", "true", true)
		window("rank() OVER (ORDER BY l@, k@) + max(v) OVER (ORDER BY l@, k@)", "true", "true", true)
		f("SELECT k, l, id FROM t ORDER BY k@, l@, id OFFSET 135000", true)
		if spill.Files() == 0 {
			t.Error("no statement spilled")
		}
	}
}

// TestCodesInAggregations checks partial groups whose keys are codes, and distinct values that are collected
// as codes. The reference has computed keys and no exchange.
func TestCodesInAggregations(t *testing.T) {
	testutil.SlowUnlessRace(t)
	e, spill := openLarge(t, 210_000, true)
	e.c.Spread(2, spill)
	setup := "SET exchange = on;"
	f := func(sql string, coded bool) {
		t.Helper()
		columns := strings.ReplaceAll(sql, "@", "")
		e.wantSameRows(t, setup+columns, "RESET memory_limit; SET exchange = off;"+strings.ReplaceAll(sql, "@", " || substr(id::text, 99)"))
		if !coded {
			return
		}
		if plan := fmt.Sprint(e.query(setup + "SET result_cache = off; EXPLAIN ANALYZE " + columns).Rows); !strings.Contains(plan, "dictionary codes") {
			t.Errorf("%s: want codes, got %s", sql, plan)
		}
		e.query("RESET result_cache")
	}
	groups := func(key, where string, coded bool) {
		t.Helper()
		f("SELECT a, count(*), sum(n * b), max(b), count(b) FROM (SELECT "+key+", v * 100 + id % 100, count(*) FROM t WHERE "+where+
			" GROUP BY 1, 2) s(a, b, n) GROUP BY 1 ORDER BY 1", coded)
	}
	groups("l@", "true", true)
	groups("l@", "true", false) // the result cache keeps a result that recurs, and must get strings
	groups("reverse(left(k@, 11))", "true", true)
	groups("l@", "id < 80000 OR id > 140000", true) // one server has too few groups
	f("SELECT v / 10, count(DISTINCT k@), count(DISTINCT id), max(k) FROM t GROUP BY 1 ORDER BY 1", false)

	setup += "SET memory_limit = '8MB';"
	groups("upper(l@)", "true", false)
	f("SELECT ts, count(DISTINCT k@) FROM t GROUP BY 1 ORDER BY 1", false)
}
