package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A portal can outlive the temporary table that it was prepared for.
func TestInsertIntoRecreatedTemporaryTable(t *testing.T) {
	s := openSession(t, testengine.NewWritable(t, session.Config{}), session.Options{})
	run := func(text string) {
		t.Helper()
		if _, err := ask(s, text); err != nil {
			t.Fatal(err)
		}
	}
	run("create temp table t (n int unique)")
	parsed, err := sql.Parse("insert into t values (1) on conflict (n) do nothing", false)
	if err != nil {
		t.Fatal(err)
	}
	p, err := s.Prepare(t.Context(), &parsed[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	run("drop table t")
	run("create temp table t (n int)")
	if _, err := s.Execute(t.Context(), p, nil, session.ExecuteOptions{}); sqlerr.Code(err) != "42P10" {
		t.Errorf("got %v, want 42P10", err)
	}
}
