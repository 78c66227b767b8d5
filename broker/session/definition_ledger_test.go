package session_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestReplacedDefinitionIsChargedOnce(t *testing.T) {
	for _, c := range []struct{ keep, release string }{
		{"PREPARE p AS SELECT c0 FROM wide", "DEALLOCATE p"},
		{"PREPARE p AS SELECT (SELECT max(w.c0) FROM wide w JOIN parent p ON w.c1 = p.id)", "DEALLOCATE ALL"},
		{"PREPARE p AS INSERT INTO wide (c0) VALUES (1)", "DISCARD ALL"},
		{"PREPARE p AS INSERT INTO parent SELECT c0 FROM wide", "DEALLOCATE p"},
		{"PREPARE p AS DELETE FROM parent", "DEALLOCATE p"},
		{"BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1", "COMMIT"},
	} {
		t.Run(c.keep, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newLedgerFixture(t)
				first, second, third := f.open(), f.open(), f.open()
				for _, s := range []*session.Session{first, second, third} {
					mustAsk(t, s, c.keep)
					mustAsk(t, s, "SELECT 1")
				}
				f.expectCopies("while the definition is current", 0)
				f.replaceWide()
				f.expectCopies("while three sessions keep it", 1)
				first.Close()
				mustAsk(t, second, c.release)
				f.expectCopies("while one session keeps it", 1)
				mustAsk(t, third, c.release)
				f.expectCopies("after all have released it", 0)
			})
		})
	}
}

func TestUnnamedStatementKeepsItsDefinition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLedgerFixture(t)
		s := f.open()
		if err := s.Store(ctx, "", prepareText(t, s, "SELECT c0 FROM wide").Parsed, nil); err != nil {
			t.Fatal(err)
		}
		f.replaceWide()
		f.expectCopies("after the replacement", 1)
		if err := s.StoreEmpty(""); err != nil {
			t.Fatal(err)
		}
		f.expectCopies("after the next statement", 0)
	})
}

// ledgerFixture is an engine whose cluster state is under the test's control.
type ledgerFixture struct {
	t      *testing.T
	pool   *resource.Pool
	engine *session.Engine
	state  atomic.Pointer[clusterview.State]
	wide   *schema.Table
	opened []*session.Session
}

func newLedgerFixture(t *testing.T) *ledgerFixture {
	f := &ledgerFixture{t: t, pool: resource.NewPool(256 << 20)}
	f.state.Store(&clusterview.State{})
	f.engine = testengine.NewWritable(t, session.Config{Memory: f.pool, ClusterState: f.state.Load})
	s := f.open()
	mustAsk(t, s, "CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE wide ("+intColumns(1000)+", FOREIGN KEY (c1) REFERENCES parent)")
	f.wide = prepareText(t, s, "SELECT c0 FROM wide").Tables[0]
	f.state.Store(&clusterview.State{TablesVersion: 1, Tables: map[uint32]*clusterview.Table{f.wide.ID: {Def: f.wide}}})
	return f
}

func (f *ledgerFixture) open() *session.Session {
	s := openSession(f.t, f.engine, session.Options{})
	f.opened = append(f.opened, s)
	return s
}

func (f *ledgerFixture) replaceWide() { f.state.Store(&clusterview.State{TablesVersion: 2}) }

// expectCopies checks how often the wide definition is charged outside the sessions' own budgets.
func (f *ledgerFixture) expectCopies(when string, want int64) {
	f.t.Helper()
	time.Sleep(time.Minute)
	charged := f.pool.Used()
	for _, s := range f.opened {
		charged -= s.HeldBytes()
	}
	if got := charged / f.wide.Bytes(); got != want {
		f.t.Errorf("%s: the definition is charged %d times, want %d", when, got, want)
	}
}
