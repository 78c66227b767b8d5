package pgwire

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestMessagesAndPortalsAreCharged(t *testing.T) {
	pool := resource.NewPool(4 << 20)
	conn := mustDial(t, serve(t, newServer(t, func(c *Config) { c.Engine = testengine.New(t).Engine(session.Config{Memory: pool}) })))
	if _, err := conn.Prepare(t.Context(), "p", "SELECT $1::text"); err != nil {
		t.Fatal(err)
	}
	value, front := []byte(strings.Repeat("x", 100_000)), conn.PgConn().Frontend()
	for i := range 30 {
		front.Send(&pgproto3.Bind{DestinationPortal: "c" + strconv.Itoa(i), PreparedStatement: "p", Parameters: [][]byte{value[:60_000]}})
		front.Send(&pgproto3.Bind{DestinationPortal: "d" + strconv.Itoa(i), PreparedStatement: "p", Parameters: [][]byte{value[:60_000]}})
	}
	front.Send(&pgproto3.Sync{})
	if err := front.Flush(); err != nil {
		t.Fatal(err)
	}
	code := ""
	for ready := false; !ready; {
		msg, err := front.Receive()
		if err != nil {
			t.Fatal(err)
		}
		if e, ok := msg.(*pgproto3.ErrorResponse); ok {
			code = e.Code
		}
		_, ready = msg.(*pgproto3.ReadyForQuery)
	}
	if code != sqlerr.OutOfMemory || pool.Used() != 0 {
		t.Errorf("SQLSTATE %q, and %d bytes are still charged", code, pool.Used())
	}
	if _, err := conn.Exec(t.Context(), "p", string(value)); err != nil {
		t.Errorf("a large message within the budget: %v", err)
	}
	if _, err := conn.Exec(t.Context(), "p", strings.Repeat("x", 3<<20)); err == nil {
		t.Error("a message above the budget was accepted")
	}
}

// A connection keeps the buffer of a lookahead, and pgproto3 the last message of each type.
func TestConnectionBuffersAreCharged(t *testing.T) {
	closes := strings.Repeat("C\x00\x00\x00\x06P\x00", 2000) + "S\x00\x00\x00\x04"
	for _, full := range []error{nil, sqlerr.New(sqlerr.OutOfMemory, "full")} {
		var charged int64
		r := newBoundedReader(strings.NewReader(closes))
		r.retain = func(n int64) error {
			charged += n
			return full
		}
		if found := r.syncFollows(); charged != maxLookahead || found != (full == nil) || (r.r.Size() == maxLookahead) != found {
			t.Errorf("budget %v: found %v with a buffer of %d bytes, charged %d", full, found, r.r.Size(), charged)
		}
		r.reserve = r.retain
		if _, err := r.Next(10_000); !errors.Is(err, full) || charged < maxLookahead+20_000 {
			t.Errorf("budget %v: %v, charged %d", full, err, charged-maxLookahead)
		}
	}
}

// Whatever an idle connection keeps of its earlier statements must be charged.
func TestIdleConnectionKeepsNothingUncharged(t *testing.T) {
	type messages = []pgproto3.FrontendMessage
	run := func(text, portal string, rows uint32) messages {
		return messages{&pgproto3.Parse{Query: text}, &pgproto3.Bind{DestinationPortal: portal}, &pgproto3.Execute{Portal: portal, MaxRows: rows}}
	}
	const wide = "SELECT repeat('a', 8000000 + i) FROM generate_series(1, 1) i"
	const temp = "CREATE TEMP TABLE t (s text, d jsonb); "
	long, numbers := "SELECT length('"+strings.Repeat("a", 8<<20)+"')", "["+strings.Repeat("1e999,", 8000)+"1]"
	closed := append(run(long, "", 0), &pgproto3.Close{ObjectType: 'S'})
	catalogs := ""
	for i := range 300 {
		catalogs += fmt.Sprintf("CREATE TEMP TABLE t%[1]d (c int); PREPARE p%[1]d AS SELECT 1 FROM pg_class;", i)
	}
	var shows messages
	for i := range 12 {
		shows = append(shows, run("SHOW a.b", strconv.Itoa(i), 1)...)
	}
	for name, c := range map[string]struct {
		setup string
		send  messages
	}{
		"pipeline":          {"", closed},
		"unnamed portal":    {"BEGIN", closed},
		"completed portal":  {temp + "BEGIN", run("INSERT INTO t VALUES ('a') RETURNING repeat(s, 8000000)", "p", 0)},
		"closed portal":     {"BEGIN", append(run(wide, "p", 1), run("CLOSE p", "", 0)...)},
		"suspended SHOW":    {"BEGIN; SELECT set_config('a.b', repeat('a', 1000000), false) IS NULL", shows},
		"finished cursor":   {setup: "BEGIN; DECLARE c NO SCROLL CURSOR FOR " + wide + "; MOVE ALL c"},
		"inserted rows":     {setup: temp + "INSERT INTO t VALUES (repeat('a', 8000000)); TRUNCATE t"},
		"VALUES":            {setup: temp + "PREPARE p AS INSERT INTO t (d) VALUES ('" + numbers + "')"},
		"repeated JSON key": {setup: `PREPARE p AS SELECT '{"a":` + numbers + `, "a": 1}'::jsonb`},
		"arguments":         {"PREPARE p(text) AS SELECT $1 IS NULL", messages{&pgproto3.Parse{Query: "EXPLAIN EXECUTE p(repeat('a', 8000000))"}}},
		"old catalogs":      {setup: catalogs},
		"undo":              {"CREATE TEMP TABLE t AS " + wide, append(run("BEGIN", "", 0), run("DROP TABLE t", "", 0)...)},
		"dropped table":     {setup: "CREATE TEMP TABLE t AS " + wide + "; PREPARE p AS TABLE t; DROP TABLE t"},
	} {
		t.Run(name, func(t *testing.T) {
			pool := resource.NewPool(1 << 30)
			conn := mustDial(t, serve(t, newServer(t, func(c *Config) { c.Engine = testengine.NewWritable(t, session.Config{Memory: pool}) }))).PgConn()
			exchange := func(list ...pgproto3.FrontendMessage) {
				for _, m := range list {
					conn.Frontend().Send(m)
				}
				if err := conn.Frontend().Flush(); err != nil {
					t.Fatal(err)
				}
				for {
					msg, err := conn.Frontend().Receive()
					switch m := msg.(type) {
					case nil, *pgproto3.ErrorResponse:
						t.Fatal(m, err)
					case *pgproto3.DataRow: // the client must not keep its buffers either
						m.Values = nil
					case *pgproto3.CommandComplete:
						m.CommandTag = nil
					case *pgproto3.ReadyForQuery:
						return
					}
				}
			}
			uncharged := func() int64 {
				exchange(&pgproto3.Sync{})
				testutil.LiveBytes() // a sync.Pool is empty after two collections
				return testutil.LiveBytes() - pool.Used()
			}
			before := uncharged()
			exchange(&pgproto3.Query{String: c.setup})
			exchange(append(c.send, &pgproto3.Sync{})...)
			if kept := uncharged() - before; kept > 4<<20 {
				t.Errorf("the connection keeps %d MiB without a charge", kept>>20)
			}
		})
	}
}

func TestClosedPortalsAreFreed(t *testing.T) {
	nc := rawConn(t, newServer(t, trusting))
	bind := func(portals int) {
		data, _ := (&pgproto3.Parse{Query: "RESET ALL"}).Encode(nil)
		for i := range portals {
			data, _ = (&pgproto3.Bind{DestinationPortal: strconv.Itoa(i)}).Encode(data)
		}
		data, _ = (&pgproto3.Sync{}).Encode(data)
		go nc.Write(data)
		readUntil(t, nc, 'Z')
	}
	bind(1)
	before := testutil.LiveBytes()
	bind(20_000)
	if bind(1); testutil.LiveBytes()-before > 400<<10 {
		t.Errorf("the connection keeps %d bytes", testutil.LiveBytes()-before)
	}
}
