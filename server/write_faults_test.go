package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// writeFault is a fault injected while a statement uploads a block or commits.
type writeFault struct {
	name string
	// If after is set, the step is applied but its response is lost. kill kills and restarts the
	// server. disk makes the server's disk writes fail during the step.
	after, kill, disk bool
}

var writeFaults = []writeFault{
	{name: "before"}, {name: "after", after: true}, {name: "no disk", disk: true},
	{name: "death before", kill: true}, {name: "death after", kill: true, after: true},
}

// writeSteps connects a broker to the cluster and injects one fault at a time.
type writeSteps struct {
	api.Controller
	c *cluster
	// dropRenewals keeps the broker's lease renewals from reaching the controller.
	dropRenewals atomic.Bool
	failUploads  atomic.Bool

	mu    gate // guards the fields below
	left  int  // steps remaining until the fault; 0 means no fault
	fault writeFault
}

// arm schedules a fault for the given step, counting from 1. Step 0 disables fault injection.
func (w *writeSteps) arm(step int, f writeFault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left, w.fault = step, f
}

// reached reports whether the fault was injected.
func (w *writeSteps) reached() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.left <= 0
}

// step runs a step, injecting the fault if it is due.
func (w *writeSteps) step(do func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.left--; w.left != 0 {
		return do()
	}
	var err error
	if w.fault.disk {
		w.c.disk.dead.Store(true)
	}
	if w.fault.after || w.fault.disk {
		err = do()
	}
	w.c.disk.dead.Store(false)
	if w.fault.disk {
		return err
	}
	if w.fault.kill {
		w.c.kill()
		if err := w.c.tryStart(); err != nil {
			w.c.t.Error(err)
		}
	}
	return errors.Join(err, errLink)
}

// Propose implements api.Controller.
func (w *writeSteps) Propose(ctx context.Context, cmd *pb.Command) (res *pb.ApplyResponse, err error) {
	if cmd.GetRenewUploads() != nil && w.dropRenewals.Load() {
		return nil, errLink
	}
	err = w.step(func() (err error) {
		res, err = w.Controller.Propose(ctx, cmd)
		return err
	})
	return res, err
}

// Ping implements scatter.Servers.
func (*writeSteps) Ping(context.Context, *clusterview.State, string) error { return peers.ErrNoPing }

// Server implements scatter.Servers.
func (w *writeSteps) Server(*clusterview.State, string) (scatter.Server, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	srvMu.Lock()
	defer srvMu.Unlock()
	return w.c.srv, nil
}

// stepStore is the deep store of a broker whose uploads are steps.
type stepStore struct {
	objstore.Store
	steps *writeSteps
}

func (s stepStore) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	if s.steps.failUploads.Load() {
		return errLink
	}
	return s.steps.step(func() error { return s.Store.Put(ctx, key, r, size, opts...) })
}

// TestWritesWithFaultsAtEveryStep injects each fault at each step of a write. Acknowledged rows
// must exist once, rejected rows never, and a write with an unknown outcome must be atomic.
func TestWritesWithFaultsAtEveryStep(t *testing.T) {
	testutil.VirtualTime(t, testWritesWithFaultsAtEveryStep)
}

func testWritesWithFaultsAtEveryStep(t *testing.T) {
	c := newController(t, 1)
	c.start()
	for _, name := range []string{"one", "two"} {
		c.createSQLTable(name)
	}
	w := &writeSteps{Controller: c.ctl, c: c}
	conn := connectBroker(t, w)
	count := func(sql string, args ...any) (n int) {
		t.Helper()
		testutil.Eventually(t, func() error { return conn.QueryRow(context.Background(), sql, args...).Scan(&n) })
		return n
	}
	// This many rows are too large to be stored inline in the commit, so they are first uploaded
	// to the deep store.
	const uploaded = 10_001
	kinds := []struct {
		sql   string
		steps int
		// before and after are the expected results of the count query before and after the
		// statement.
		before, after int
		count         string
	}{
		{"INSERT INTO one VALUES (%d, 1)", 1, 0, 1, "SELECT count(*) FROM one WHERE id = $1"},
		{"BEGIN; INSERT INTO one VALUES (%[1]d, 1); INSERT INTO two VALUES (%[1]d, 1), (%[1]d, 2); COMMIT", 1, 0, 3,
			"SELECT (SELECT count(*) FROM one WHERE id = $1) + (SELECT count(*) FROM two WHERE id = $1)"},
		{"INSERT INTO two SELECT %d, hashtext(g::text) FROM generate_series(1, 10001) g", 2, 0, uploaded, "SELECT count(*) FROM two WHERE id = $1"},
		{"UPDATE one SET v = v + 1 WHERE id = %d", 1, 1, 2, "SELECT sum(v) FROM one WHERE id = $1"},
	}
	id := 0
	for _, k := range kinds {
		for step := 1; step <= k.steps; step++ {
			for _, fault := range writeFaults {
				id++
				if k.before > 0 {
					if _, err := conn.Exec(context.Background(), fmt.Sprintf("INSERT INTO one VALUES (%d, %d)", id, k.before)); err != nil {
						t.Fatal(err)
					}
				}
				w.arm(step, fault)
				var err error
				eventually(t, k.sql+" reaches its steps", func() bool {
					_, err = conn.Exec(context.Background(), fmt.Sprintf(k.sql, id))
					if err == nil || w.reached() {
						return true
					}
					conn.Exec(context.Background(), "ROLLBACK") // the server was still restarting
					return false
				})
				if !w.reached() {
					t.Errorf("%s has no step %d", k.sql, step)
				}
				w.arm(0, writeFault{})
				conn.Exec(context.Background(), "ROLLBACK")
				got := count(k.count, id)
				var e *pgconn.PgError
				switch {
				case err == nil && got == k.after:
				case errors.As(err, &e) && e.Code == sqlerr.TransactionUnknown && (got == k.before || got == k.after):
				case errors.As(err, &e) && e.Code != sqlerr.TransactionUnknown && got == k.before:
				default:
					t.Errorf("%s, %s at step %d: %v, and then %d; want %d or %d", k.sql, fault.name, step, err, got, k.before, k.after)
				}
			}
		}
	}
	rows := count("SELECT (SELECT count(*) FROM one) + (SELECT count(*) FROM two)")
	w.mu.Lock()
	c.kill()
	err := c.tryStart()
	w.mu.Unlock()
	if got := count("SELECT (SELECT count(*) FROM one) + (SELECT count(*) FROM two)"); err != nil || got != rows {
		t.Errorf("%d rows after another death, want %d; %v", got, rows, err)
	}
}

// insertVaried returns an INSERT whose values are varied enough that the encoded rows are too large
// to be stored inline in a commit. COPY would stop virtual time, because pgx waits for it on a mutex.
func insertVaried(table string, rows int) string {
	return fmt.Sprintf("INSERT INTO %s SELECT 1, i * 214013 %% 2000000011 FROM generate_series(0::bigint, %d) i", table, rows-1)
}

// connectBroker starts a broker that reaches the cluster through w, and connects to it.
func connectBroker(t *testing.T, w *writeSteps) *pgx.Conn {
	t.Helper()
	return connectTo(t, w, w)
}

// connectTo starts a broker and connects to it.
func connectTo(t *testing.T, ctl api.Controller, servers scatter.Servers) *pgx.Conn {
	t.Helper()
	l := memnet.Listen()
	inst := &pb.Instance{Id: "Broker_test_1", Role: pb.Role_ROLE_BROKER, Host: "test", Port: 2, PgAddr: l.Addr().String()}
	open := func(ctx context.Context, uri string) (objstore.Store, error) {
		if w, ok := ctl.(*writeSteps); ok {
			return stepStore{w.c.deep, w}, nil
		}
		return objstore.Open(ctx, uri, objstore.Options{})
	}
	b := broker.New(broker.Config{Instance: inst, Controller: ctl, Servers: servers, OpenDeepStore: open, Secret: testSecret, Logger: quiet()})
	b.Start(l)
	t.Cleanup(func() { b.Close() })
	cfg, err := pgx.ParseConfig("postgres://admin:x@" + l.Addr().String() + "/alluvium?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	cfg.DialFunc = memnet.DialContext
	cfg.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	var conn *pgx.Conn
	testutil.Eventually(t, func() (err error) {
		conn, err = pgx.ConnectConfig(context.Background(), cfg)
		return err
	})
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}
