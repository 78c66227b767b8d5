package session_test

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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

// These statements choose a commit or a table before they read anything, so they must catch up first.
func TestStatementsCatchUpFirst(t *testing.T) {
	var behind error
	catchUp := func(_ context.Context, mode stmt.CatchUpMode) (time.Duration, error) {
		if mode == stmt.CatchUpNone || mode == stmt.CatchUpBeforeWrite { // a single broker skips the latter
			return 0, nil
		}
		return 0, behind
	}
	s := openSession(t, testengine.NewWritable(t, session.Config{CatchUp: catchUp}), session.Options{})
	mustAsk(t, s, "CREATE TABLE t (k int)")
	insert := prepareText(t, s, "INSERT INTO t VALUES (1)")
	behind = sqlerr.New(sqlerr.CannotConnectNow, "the broker is behind")
	for _, text := range []string{"ERASE FROM t WHERE k = 1", "CREATE TAG 'now'", "EXPIRE t", "VERIFY t", "SHOW SNAPSHOT"} {
		if _, err := ask(s, text); sqlerr.Code(err) != sqlerr.CannotConnectNow {
			t.Errorf("%s: got %v, want %v", text, err, behind)
		}
	}
	mustAsk(t, s, "SET read_consistency = linearizable")
	if _, err := execute(ctx, s, insert); sqlerr.Code(err) != sqlerr.CannotConnectNow {
		t.Errorf("a prepared INSERT: got %v, want %v", err, behind)
	}
}
