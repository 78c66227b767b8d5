package pgwire

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestCancelAtAnotherBroker sends cancel requests to a broker that does not own the session, as a
// load balancer may.
func TestCancelAtAnotherBroker(t *testing.T) {
	const secret = "what brokers know"
	var home string
	broker := func(number uint32, secret string) (*Server, string) {
		elsewhere := func(ctx context.Context, r session.CancelRequest) bool {
			return session.BrokerOf(r.PID) != number && Peers{Secret: secret}.Cancel(ctx, home, r)
		}
		s := newServer(t, func(c *Config) {
			c.Secret = secret
			c.Engine = testengine.New(t).Engine(session.Config{Number: number, ForwardCancel: elsewhere})
		})
		return s, serve(t, s)
	}
	homeServer, home := broker(1, secret)
	_, other := broker(2, secret)
	_, stranger := broker(3, "a guess")

	conn := mustDial(t, home)
	run := func(cancel func()) error {
		t.Helper()
		ctx, stop := context.WithTimeout(context.Background(), testutil.Timeout)
		defer stop()
		ended := make(chan error, 1)
		go func() {
			_, err := conn.PgConn().Exec(ctx, "SELECT * FROM stuck").ReadAll()
			ended <- err
		}()
		waitRunning(t, homeServer)
		cancel()
		return <-ended
	}
	if err := run(func() { sendCancel(t, other, conn) }); sqlstate(err) != "57014" {
		t.Errorf("cancel key sent to another broker: %v", err)
	}
	admin := mustDial(t, other)
	if err := run(func() { askCancel(t, admin, conn.PgConn().PID()) }); sqlstate(err) != "57014" {
		t.Errorf("pg_cancel_backend at another broker: %v", err)
	}
	if askCancel(t, mustDial(t, stranger), conn.PgConn().PID()) {
		t.Error("a cancel request from another cluster's broker was accepted")
	}
	list := Peers{Secret: secret}.Activities(context.Background(), home)
	if len(list) != 1 || uint32(list[0].PID) != conn.PgConn().PID() || list[0].Query != "SELECT * FROM stuck" || list[0].State != "idle" {
		t.Errorf("sessions of the owning broker: %+v", list)
	}
	if list := (Peers{Secret: "a guess"}).Activities(context.Background(), home); list != nil {
		t.Errorf("sessions were listed despite a wrong secret: %+v", list)
	}
	var done bool
	if err := admin.QueryRow(context.Background(), "SELECT pg_terminate_backend($1)", int32(conn.PgConn().PID())).Scan(&done); err != nil || !done {
		t.Error(done, err)
	}
	if _, err := conn.Exec(context.Background(), "SELECT 1"); sqlstate(err) != "57P01" {
		t.Errorf("session terminated through another broker: %v", err)
	}
}

// sendCancel sends the cancel key of a connection to an address.
func sendCancel(t *testing.T, addr string, conn *pgx.Conn) {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	packet := binary.BigEndian.AppendUint32(nil, 16)
	packet = binary.BigEndian.AppendUint32(packet, codeCancel)
	packet = binary.BigEndian.AppendUint32(packet, conn.PgConn().PID())
	if _, err := nc.Write(append(packet, conn.PgConn().SecretKey()...)); err != nil {
		t.Fatal(err)
	}
	io.Copy(io.Discard, nc) // the broker closes the connection once it has handled the request
}

func askCancel(t *testing.T, conn *pgx.Conn, pid uint32) (found bool) {
	t.Helper()
	if err := conn.QueryRow(context.Background(), "SELECT pg_cancel_backend($1)", int32(pid)).Scan(&found); err != nil {
		t.Fatal(err)
	}
	return found
}
