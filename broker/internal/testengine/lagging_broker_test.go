package testengine

import (
	"context"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
)

// A write sees what another broker has acknowledged, although its own broker receives that only by catching up.
func TestWriteOnLaggingBroker(t *testing.T) {
	var other *session.Session
	var missed []string
	exec := func(s *session.Session, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if _, err := runLine(t.Context(), s, text, ""); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
		}
	}
	waits := 0
	cfg := withFakes(t, session.Config{})
	cfg.CatchUp = func(_ context.Context, mode stmt.CatchUpMode) (time.Duration, error) {
		if mode != stmt.CatchUpNone {
			texts := missed
			missed, waits = nil, waits+1
			exec(other, texts...)
		}
		return 0, nil
	}
	engine := session.New(cfg)
	open := func() *session.Session {
		s, err := engine.Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		return s
	}
	s := open()
	other = open()
	expect := func(text, want string) {
		t.Helper()
		if got, err := runLine(t.Context(), s, text, ""); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
	exec(s, "CREATE TABLE a (n int)", "CREATE TABLE b (n int)", "INSERT INTO b VALUES (7)", "CREATE SEQUENCE s", "SELECT nextval('s')")

	missed = []string{"ALTER TABLE a RENAME TO a_old", "ALTER TABLE b RENAME TO a"}
	expect("DELETE FROM a RETURNING n", "7")

	missed = []string{"SELECT setval('s', 500)"}
	expect("SELECT nextval('s')", "501")

	for text, want := range map[string]int{
		"INSERT INTO a VALUES (1)":                                     0,
		"INSERT INTO a VALUES (nextval('s')), (nextval('s'))":          1,
		"INSERT INTO a SELECT nextval('s') FROM generate_series(1, 9)": 1,
	} {
		waits = 0
		if exec(s, text); waits != want {
			t.Errorf("%s has waited %d times, want %d", text, waits, want)
		}
	}
}
