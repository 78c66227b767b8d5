package sqlcompare

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// TestOracleRestarts checks that a plan that starts over after it has run out of memory returns the same rows.
func TestOracleRestarts(t *testing.T) {
	testutil.Slow(t)
	runOracle(t, 2, func(t *testing.T, o *oracle, seed uint64) {
		d := NewDataset(seed, 0)
		c := testengine.New(t)
		for _, table := range d.Tables {
			putTable(t, c, table, len(table.Rows)/3, len(table.Rows)*2/3)
		}
		spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		c.Spread(1+2*int(seed%2), spill)
		s, err := c.Engine(session.Config{Statistics: randomStatistics(seed), Spill: spill}).Open(session.Options{User: "admin", Database: testengine.Database})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		e := &restartingEngine{localEngine: localEngine{s, c}}
		o.load(t, e, d)
		o.exchanges = true
		for i := seed << 16; i < seed<<16+100; i++ {
			o.check(t, oneOf(rand.New(rand.NewPCG(i, 79)), d.exchangeQuery, d.distinctQuery, fallbackQuery)(i), "", i)
		}
		if e.restarts < 50 {
			t.Errorf("only %d plans started over", e.restarts)
		}
	})
}

// restartingEngine runs each query again with a lack of memory at each of its first steps.
type restartingEngine struct {
	localEngine
	restarts int
}

// query returns the first result that differs from the undisturbed one, other than by running out of memory.
func (e *restartingEngine) query(sql string) *Result {
	want := execute(e.localEngine, sql, "")
	if strings.HasPrefix(sql, "SET") || want.Error != "" {
		return want
	}
	for _, steps := range []uint64{0b1, 0b10, 0b11, 0b100, 0b101, 0b1000, 0b10000, 0b1000000} {
		e.c.RunOutOfMemory(steps)
		got := execute(e.localEngine, sql, "")
		if e.c.RunOutOfMemory(0) == steps {
			break
		}
		if got.Error == sqlerr.OutOfMemory {
			continue
		}
		if e.restarts++; got.String() != want.String() {
			return &Result{Error: sqlerr.InternalError, Text: "after a restart: " + got.String() + " " + got.Text}
		}
	}
	return want
}

// fallbackQuery generates an operator that has a fallback, often in a place where it is opened several times.
func fallbackQuery(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 83))
	from := oneOf(r, "ta", "tb WHERE v > 1", "tc JOIN (SELECT k FROM tb) b USING (k)", "(SELECT * FROM ta UNION ALL SELECT * FROM td) u",
		"ta WHERE v < (SELECT count(DISTINCT s) FROM tb)", "(SELECT * FROM tb ORDER BY s, k, v, n LIMIT 100000 OFFSET 1) top")
	call := oneOf(r, "min(s)", "sum(n)::text", "length(string_agg(s, ','))::text", "array_agg(s ORDER BY s)::text", "array_agg(DISTINCT v)::text",
		"count(DISTINCT s)::text", "count(DISTINCT v) || max(s)", "(cardinality(array_agg(v) FILTER (WHERE v > 1)) + count(*))::text")
	rows := oneOf(r,
		seq("SELECT k, ", call, " x FROM ", from, " GROUP BY ", oneOf(r, "k", "k", "k, v % 2", "ROLLUP (k)", "k, CUBE (v)"),
			oneOf(r, "", "", " HAVING count(*) > 1", " ORDER BY 1, 2 LIMIT 3 OFFSET 1")),
		seq("SELECT k, ", call, " x FROM ", from, " GROUP BY k"),
		seq("SELECT k, s x FROM ", from, " ORDER BY s, k LIMIT 100000", oneOf(r, "", " OFFSET 2")))
	return oneOf(r, rows, rows,
		seq("WITH c AS MATERIALIZED (", rows, ") SELECT a.k, max(b.x), array_agg(a.x ORDER BY a.x) FROM c a JOIN c b ON a.k >= b.k GROUP BY 1"),
		seq("SELECT k, (SELECT max(x) FROM (", rows, ") c WHERE c.k < o.v) FROM td o"),
		seq("SELECT o.k, max(c.x) FROM td o JOIN (", rows, ") c ON c.k = o.v GROUP BY 1"),
		seq("SELECT count(*), min(x), string_agg(x, ',' ORDER BY x) FROM (", rows, ") c GROUP BY ", oneOf(r, "k", "x", "k % 2")),
		seq("WITH RECURSIVE w (i, x) AS (SELECT 0, '' UNION SELECT i + 1, c.x FROM w JOIN (", rows, ") c ON c.k >= i WHERE i < 3) TABLE w"))
}
