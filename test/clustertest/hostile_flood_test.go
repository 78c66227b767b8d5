//go:build integration

package clustertest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

var floodName = flag.String("hostile-flood", "", "send only the floods whose names contain this text")

// flood is data that the attacker sends on many connections at once, without reading the responses.
type flood struct {
	name, listener string
	data           []byte
}

const (
	// maxFloodConnections leaves the other attackers some of the user's 900 connections.
	maxFloodConnections = 800
	// maxFloodText keeps the kernel's socket buffers, and the time to fill them, within reason.
	maxFloodText = 100_000
)

// runFloods sends one flood after another.
func (a *attack) runFloods(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		f := randomFlood(rng)
		if !strings.Contains(f.name, *floodName) {
			continue
		}
		var conns []net.Conn
		for range maxFloodConnections >> rng.IntN(4) {
			conn, err := a.dial(ctx, f.listener)
			if err != nil {
				break // the process may reject the attacker
			}
			conns = append(conns, conn)
		}
		a.begin(-2, fmt.Sprintf("%s on %d connections", f.name, len(conns)), string(f.data))
		var wg sync.WaitGroup
		for _, conn := range conns {
			wg.Go(func() { conn.Write(f.data) }) // the process may close the connection
		}
		retry.Sleep(ctx, 3*time.Second)
		for _, conn := range conns {
			conn.(*net.TCPConn).SetLinger(0) // leave no ports in TIME_WAIT
			conn.Close()
		}
		wg.Wait()
	}
}

// dial opens a connection, and logs in if it is to the PostgreSQL port.
func (a *attack) dial(ctx context.Context, listener string) (net.Conn, error) {
	if listener != "pg" {
		return new(net.Dialer).DialContext(ctx, "tcp", a.addr(listener))
	}
	conn, err := a.connect(ctx, "guest")
	if err != nil {
		return nil, err
	}
	raw, err := conn.Hijack()
	if err != nil {
		return nil, err
	}
	return raw.Conn, nil
}

func randomFlood(rng *rand.Rand) flood {
	text := func(s hostile.Shape) string {
		for {
			if text := s.Random(rng); len(text) <= maxFloodText || s.Size < 2 {
				return text
			}
			s.Size /= 2
		}
	}
	switch rng.IntN(4) {
	case 0:
		return hostile.Pick(rng, protocolFloods())
	case 1:
		r := hostile.Pick(rng, hostile.Requests)
		req, _ := http.NewRequest(r.Method, "http://127.0.0.1"+hostile.ForRun(r.Path, 0), strings.NewReader(text(r.Shape)))
		req.SetBasicAuth("guest", Password)
		var data bytes.Buffer
		req.Write(&data)
		return flood{r.Name, r.Listener, bytes.Repeat(data.Bytes(), 3)}
	}
	shape := hostile.Pick(rng, slices.Concat(hostile.PlanningShapes, hostile.ExecutionShapes, hostile.SessionShapes))
	query := &pgproto3.Query{String: hostile.ForRun(text(shape), 0)}
	return messages(shape.Name, 3, query)
}

// protocolFloods are the floods that a Shape cannot express.
func protocolFloods() []flood {
	long := strings.Repeat("a", 65_000)
	portals := []pgproto3.FrontendMessage{&pgproto3.Query{String: "BEGIN"}, &pgproto3.Parse{Query: "SELECT 1"}}
	for i := range 3000 {
		portals = append(portals, &pgproto3.Bind{DestinationPortal: fmt.Sprint("p", i)})
	}
	return []flood{
		messages("idle portals", 1, portals...),
		messages("buffers", 1, &pgproto3.Parse{Query: "SELECT 1"}, &pgproto3.Bind{}, &pgproto3.Execute{},
			&pgproto3.Close{ObjectType: 'S', Name: long}, &pgproto3.Close{ObjectType: 'S', Name: long}, &pgproto3.Sync{},
			&pgproto3.Describe{ObjectType: 'S', Name: long}, &pgproto3.Execute{Portal: long}, &pgproto3.Parse{Name: long},
			&pgproto3.Bind{Parameters: make([][]byte, 16_000)}, &pgproto3.CopyFail{Message: long}),
		messages("pipelined parameters", 1, slices.Concat(
			[]pgproto3.FrontendMessage{
				&pgproto3.Query{String: "CREATE TEMP TABLE t (n numeric); BEGIN"}, &pgproto3.Parse{Query: "INSERT INTO t VALUES ($1)"},
			},
			slices.Repeat([]pgproto3.FrontendMessage{&pgproto3.Bind{Parameters: [][]byte{[]byte("9e131000")}}, &pgproto3.Execute{}}, 3000))...),
		copyFlood("COPY of slow values", "numeric", strings.Repeat("9e131000\n", 10_000)),
		copyFlood("COPY of arrays", "numeric[]", strings.Repeat("{9e131000}\n", 10_000)),
		copyFlood("COPY of empty fields", "text", strings.Repeat("\t", maxFloodText)+"\n"),
		messages("COPY of a wide header", 1, &pgproto3.Query{String: "CREATE TEMP TABLE t (n int); COPY t FROM STDIN (FORMAT csv, HEADER)"},
			&pgproto3.CopyData{Data: []byte(strings.Repeat(",", 65_000) + "\n")}),
		messages("COPY of wide rows", 1, &pgproto3.Query{String: "CREATE TEMP TABLE t (" + columns(1590, "numeric") + "); COPY t FROM STDIN"},
			&pgproto3.CopyData{Data: []byte(strings.Repeat(strings.Repeat("1\t", 1589)+"1\n", 20))}),
		messages("padded defaults", 1, &pgproto3.Query{String: "CREATE TEMP TABLE t (" + columns(20, "char(10485760) DEFAULT 'a'") + ")"}),
		messages("COPY without data", 1, slices.Concat(
			[]pgproto3.FrontendMessage{&pgproto3.Query{String: "CREATE TEMP TABLE t (n int); COPY t FROM STDIN"}},
			slices.Repeat([]pgproto3.FrontendMessage{&pgproto3.Flush{}}, 100_000))...),
		copyFlood("COPY of spaced bytes", "bytea", `\\x`+strings.Repeat("00 ", maxFloodText/3)+"\n"),
		messages("escaped bytes", 1, &pgproto3.Query{String: "SET bytea_output = escape; COPY (SELECT a" + strings.Repeat(", a", 43) +
			" FROM (SELECT ARRAY[decode(repeat('5c', 1000000), 'hex')] a OFFSET 0) s) TO STDOUT"}),
		messages("fetches of slow values", 1,
			&pgproto3.Query{String: "DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT 9e131000 FROM generate_series(1, 3000)"},
			&pgproto3.Query{String: "FETCH ALL c"}),
		messages("moves of a spooled cursor", 1, &pgproto3.Query{String: "DECLARE c SCROLL CURSOR WITH HOLD FOR TABLE numbers"},
			&pgproto3.Query{String: strings.Repeat("MOVE ALL c; MOVE BACKWARD ALL c;", 3000)}),
		messages("pipelined results", 1, slices.Concat(
			[]pgproto3.FrontendMessage{
				&pgproto3.Query{String: "CREATE TEMP TABLE t (n int); BEGIN"},
				&pgproto3.Parse{Query: "INSERT INTO t VALUES ($1) RETURNING repeat(n::text, 50000)"},
			},
			slices.Repeat([]pgproto3.FrontendMessage{&pgproto3.Bind{Parameters: [][]byte{[]byte("1")}}, &pgproto3.Execute{}}, 1500),
			[]pgproto3.FrontendMessage{&pgproto3.Sync{}})...),
		messages("scans of wide rows", 3, &pgproto3.Query{String: "SELECT count(*) FROM wide WHERE s || a::text || d::text > ''"}),
		messages("unread results", 400, &pgproto3.Query{String: "SELECT repeat('x', 20000)"}),
		messages("short statements", 5000, &pgproto3.Query{String: "SELECT 1"}),
		messages("password changes", 20, &pgproto3.Query{String: "ALTER ROLE guest PASSWORD '" + Password + "'"}),
	}
}

// columns returns the definitions of n columns of one type.
func columns(n int, columnType string) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("c%d %s", i, columnType)
	}
	return strings.Join(list, ", ")
}

// copyFlood returns a flood that starts to copy data into a column of the given type.
func copyFlood(name, columnType, data string) flood {
	return messages(name, 1, &pgproto3.Query{String: "CREATE TEMP TABLE t (c " + columnType + "); COPY t FROM STDIN"}, &pgproto3.CopyData{Data: []byte(data)})
}

// messages returns a flood that repeats a list of messages n times.
func messages(name string, n int, list ...pgproto3.FrontendMessage) flood {
	var data []byte
	for _, m := range list {
		data, _ = m.Encode(data) // fails only above the protocol's limits
	}
	return flood{name, "pg", bytes.Repeat(data, n)}
}
