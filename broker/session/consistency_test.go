package session_test

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// With linearizable reads, a prepared statement must see the new table after another broker has
// replaced the table that the statement was planned for.
func TestLinearizableDefinitions(t *testing.T) {
	c := testengine.New(t)
	put := func(n string) { c.Put(t, "mine", []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}, []string{n}) }
	put("1")
	hear := func() {}
	s := openSession(t, c.Engine(session.Config{CatchUp: func(context.Context, stmt.CatchUpMode) (time.Duration, error) { hear(); return 0, nil }}), session.Options{})
	mustAsk(t, s, "SET read_consistency = linearizable")
	stmts, err := s.Parse("SELECT n FROM mine")
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Prepare(ctx, &stmts[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	hear = func() { put("2") }
	if a, err := execute(ctx, s, p); err != nil || len(a.rows) != 1 || a.rows[0] != "2" {
		t.Errorf("%+v, %v", a, err)
	}
}
