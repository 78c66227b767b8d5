package pgwire

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
