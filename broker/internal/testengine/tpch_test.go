package testengine

import (
	"context"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/tpch"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// putTable loads a generated table into several segments, the last of which is consuming.
func putTable(t *testing.T, c *Cluster, table data.Table, parts int) {
	t.Helper()
	cfg, name, typ, _, err := pinotconf.ParsePinotTable(table.Config)
	if err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version++
	def := &schema.Table{ID: uint32(c.version), Version: uint32(c.version), Name: name, Type: typ, Config: cfg, Schema: table.Schema}
	src := table.New(table.Rows)
	for i := range parts {
		seg, err := mutable.New(mutable.Config{Name: fmt.Sprintf("%s__0__%d", name, i), Table: def})
		if err != nil {
			t.Fatal(err)
		}
		for left := table.Rows*(i+1)/parts - table.Rows*i/parts; left > 0; {
			var b column.Batch
			if !src.Next(min(left, 8192), &b) {
				t.Fatalf("%s ends too early", name)
			}
			left -= b.N
			if err := seg.Append(&b); err != nil {
				t.Fatal(err)
			}
		}
		if err := seg.Commit(mutable.Commit{}); err != nil {
			t.Fatal(err)
		}
		if i < parts-1 {
			c.sealed[def.ID] = append(c.sealed[def.ID], seal(t, def, seg))
			continue
		}
		c.segs[def.ID] = seg
	}
	c.tables = append(c.tables, def)
}

// query returns a statement's rows as text.
func query(s *session.Session, sql string) (out answer.Rows, err error) {
	stmts, err := s.Parse(sql)
	if err != nil {
		return nil, err
	}
	p, err := s.Prepare(context.Background(), &stmts[0], nil)
	if err != nil {
		return nil, err
	}
	r, err := s.Execute(context.Background(), p, nil, session.ExecuteOptions{})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for {
		b, err := r.Next()
		if err != nil || b == nil {
			return out, err
		}
		for i := range b.N {
			row := make([]*string, len(b.Cols))
			for k, v := range b.Cols {
				if !v.IsNull(i) {
					text := string(textio.FormatText(nil, r.FnContext(), v, i))
					row[k] = &text
				}
			}
			out = append(out, row)
		}
	}
}

// TestTPCH compares the 22 queries with DuckDB's results, using leaf joins, broker joins and
// exchanges.
func TestTPCH(t *testing.T) {
	want, err := tpch.Answers()
	if err != nil {
		t.Fatal(err)
	}
	queries, err := tpch.Queries(tpch.AnswersScale)
	if err != nil {
		t.Fatal(err)
	}
	c := New(t)
	for _, table := range tpch.Tables(tpch.AnswersScale) {
		parts := 4
		if table.Files == 1 {
			parts = 2
		}
		putTable(t, c, table, parts)
	}
	c.Spread(2, nil)
	settings := []string{"leaf_joins = on", "leaf_joins = off", "exchange = on"}
	for _, setting := range testutil.Scale(settings[:1], settings) {
		s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		if _, err := query(s, "SET "+setting); err != nil {
			t.Fatal(err)
		}
		for _, q := range queries {
			t.Run(q.Name+" "+setting, func(t *testing.T) {
				got, err := query(s, q.SQL)
				if err != nil {
					t.Fatal(err)
				}
				if err := answer.Same(got, want[q.Name]); err != nil {
					t.Errorf("result differs from DuckDB's: %v, for\n%s", err, q.SQL)
				}
				if len(got) == 0 {
					t.Error("the result is empty, so the comparison is vacuous")
				}
			})
		}
	}
}
