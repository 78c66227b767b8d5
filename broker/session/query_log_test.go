package session_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

func enabled() bool { return true }

func TestQueryLogOmitsValues(t *testing.T) {
	e := testengine.New(t).Engine(session.Config{LogsQueries: enabled, LogConstants: true})
	s := openSession(t, e, session.Options{})
	f := func(statement, query, sqlstate string) {
		t.Helper()
		_, err := ask(s, statement)
		if got := session.TakeQueryLog(e); len(got) == 0 || got[0] != [2]string{query, sqlstate} {
			t.Errorf("%s (error %v) is logged as %q", statement, err, got)
		}
	}
	for _, constant := range []string{"1", "22", "333"} { // these share an auto-parameterized plan
		f("SELECT n FROM numbers WHERE n = "+constant, "SELECT n FROM numbers WHERE n = ?", "")
	}
	f("SELECT gone FROM numbers WHERE n = 5", "SELECT gone FROM numbers WHERE n = ?", "42703")
	f(`SELECT $x$secret$x$ || E'\'secret' /* secret */`, "SELECT ? || ?", "")
	f(`SELECT "secret" FROM numbers`, "SELECT", "42703")
	f("SELECT 'secret'::int", "SELECT ?::int", "22P02")
	f("SELECT 1; SET app.key = secret", "SELECT ?", "")
	f("/* secret */ SET nothing=secret", "SET NOTHING", "42704")
	f("ALTER USER ann PASSWORD secret", "", "42601")
}

func TestQueryLogCountsDroppedEntries(t *testing.T) {
	registry := prometheus.NewRegistry()
	e := testengine.New(t).Engine(session.Config{LogsQueries: enabled, Registerer: registry})
	expectDropped := func(want float64) {
		t.Helper()
		families, err := registry.Gather()
		got := -1.0
		for _, f := range families {
			if f.GetName() == "alluvium_broker_query_log_dropped_total" {
				got = f.Metric[0].Counter.GetValue()
			}
		}
		if got != want {
			t.Errorf("%v entries were dropped, want %v (error %v)", got, want, err)
		}
	}
	s := openSession(t, e, session.Options{User: strings.Repeat("u", 1<<20)}) // seven entries fit in the buffer
	for range 10 {
		mustAsk(t, s, "SELECT 1")
	}
	expectDropped(3)
	e.FlushQueryLog(t.Context()) // fails, because this engine cannot write
	expectDropped(10)
	if left := session.TakeQueryLog(e); left != nil {
		t.Errorf("the log recorded its own write: %q", left)
	}
}
