package sqlcompare

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// uniqueStatistics claims that every column is unique, so any equality is estimated at one row.
type uniqueStatistics struct{ consulted *atomic.Bool }

func (uniqueStatistics) Rows() float64 { return 20_000 }

func (s uniqueStatistics) Column(uint32) plan.ColumnStatistics {
	s.consulted.Store(true)
	return plan.ColumnStatistics{Distinct: s.Rows()}
}

func TestReplanAfterLargeBuildSide(t *testing.T) {
	c := testengine.New(t)
	fields := []schema.Field{{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}}
	c.Put(t, "fact", fields, slices.Repeat([][]string{{"1", "0"}}, 120_000)...)
	c.Put(t, "dim", fields, []string{"1", "2"})
	var consulted atomic.Bool
	stats := func(uint32) plan.Statistics { return uniqueStatistics{&consulted} }
	s, err := c.Engine(session.Config{Statistics: stats}).Open(session.Options{User: "admin", Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const join = "SELECT sum(d.v) FROM dim d JOIN fact f USING (k) WHERE f.v = 0"
	prepare := func(sql string) *stmt.Prepared {
		t.Helper()
		stmts, err := s.Parse(sql)
		if err != nil {
			t.Fatal(err)
		}
		p, err := s.Prepare(t.Context(), &stmts[0], nil)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	run := func(p *stmt.Prepared, want string, replans bool) {
		t.Helper()
		consulted.Store(false)
		r, err := s.Execute(t.Context(), p, nil, session.ExecuteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		got, err := readRows(r)
		if err != nil || !strings.Contains(fmt.Sprint(got.Rows), want) || consulted.Load() != replans {
			t.Errorf("%s: %v, %v, re-planned: %v", p.Text(), got, err, consulted.Load())
		}
	}
	run(prepare(join), "240000", true)
	run(prepare(join), "240000", false) // no re-planning, because the first run cached the corrected plan
	run(prepare(join+" HAVING random() < 2"), "240000", false)
	// The first branch of the UNION returns a row before the join starts, so the query can no
	// longer be re-planned.
	run(prepare("SELECT 1 UNION ALL "+join), "240000", false)

	// Re-planning must use the settings under which the statement was prepared, not the current
	// ones.
	p := prepare(join + " HAVING 7 / 2 = 3") // true now, but false after the switch to Pinot's dialect, where 7 / 2 is 3.5
	run(prepare("SET dialect = 'pinot'"), "", false)
	run(p, "240000", true)
}
