package testengine

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// cancelingCluster cancels a statement at one of its steps, which are its reads of a catalog and its DDL requests.
type cancelingCluster struct {
	*ddlCluster
	session *session.Session
	store   *rowStore
	steps   int // until the cancellation; negative after it
	cancel  func()
}

func newCancelingCluster(t *testing.T, setup string) *cancelingCluster {
	cfg := withFakes(t, session.Config{})
	c := &cancelingCluster{ddlCluster: cfg.DDLApplier.(*ddlCluster), store: cfg.Writer.(*rowStore)}
	cfg.Catalog, cfg.DDLApplier = catalog.New(cancelingSource{&overlay{ddlCluster: c.ddlCluster}, c}), c
	var err error
	if c.session, err = session.New(cfg).Open(session.Options{User: "admin", Database: Database}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.session.Close)
	for line := range strings.SplitSeq(setup, ";") {
		if _, err := runLine(t.Context(), c.session, line, ""); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return c
}

func (c *cancelingCluster) step() {
	if c.steps--; c.steps == 0 {
		c.cancel()
		synctest.Wait() // package plan learns of the cancellation on another goroutine
	}
}

// run executes a statement, and cancels it at the given step.
func (c *cancelingCluster) run(ctx context.Context, text string, step int) error {
	ctx, c.cancel = context.WithCancel(ctx)
	defer c.cancel()
	c.steps = step
	_, err := runLine(ctx, c.session, text, "")
	return err
}

// stall executes a statement, and lets a minute pass at the given step.
func (c *cancelingCluster) stall(ctx context.Context, text string, step int) error {
	c.steps, c.cancel = step, func() { time.Sleep(time.Minute) }
	_, err := runLine(ctx, c.session, text, "")
	return err
}

func (c *cancelingCluster) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	defer c.step()
	return c.ddlCluster.ApplyDDL(ctx, r)
}

func (c *cancelingCluster) With(changes clusterview.Overlay, temps []*plan.Virtual) catalog.Reader {
	c.overlays++
	return catalog.New(cancelingSource{&overlay{c.ddlCluster, changes.Changes, temps, c.overlays}, c})
}

type cancelingSource struct {
	*overlay
	cluster *cancelingCluster
}

func (s cancelingSource) Version() uint64 {
	s.cluster.step()
	return s.overlay.Version()
}

func (s cancelingSource) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	s.cluster.step()
	return s.overlay.Objects()
}

const cancellationSetup = `create role eve; create schema s; create sequence q;
	create table t (id serial primary key, a int check (a > 0), b text, g int generated always as (a + 1) stored);
	create index i on t (a); create index j on t (b); comment on column t.a is 'a'; insert into t (a, b) values (1, 'x'), (2, 'y');
	create table child (id int references t); create table plain (k int not null, v int); insert into plain values (1, 1);
	create view v as select b from t; create function f(x int) returns int language sql as 'select x';
	create materialized view m with (refresh = manual) as select id from t; create policy p on t using (id > 0);
	create temp table tmp (a int, b int); insert into tmp values (1, 2)`

// Wherever a cancellation strikes, DDL either succeeds or leaves nothing behind.
func TestCanceledDDLIsAtomic(t *testing.T) {
	for _, text := range []string{
		"create table u (id serial, n bigint generated always as identity, c int default f(1) references t)",
		"create table u (like t including all)",
		"create table u as select * from t",
		"create temp table u as select * from t",
		"alter table t add c serial, add unique (a), alter a set not null",
		"alter table t alter id type bigint",
		"alter table t drop b cascade",
		"alter table plain alter v type text",
		"alter table tmp add c int default 1, drop b",
		"alter table t rename a to z",
		"alter table t rename to u",
		"alter table t set schema s",
		"alter table t owner to eve",
		"alter sequence q restart with 5",
		"create unique index on t (lower(b))",
		"create or replace view v as select b, a from t",
		"create materialized view n with (refresh = manual) as select a from t",
		"create materialized view n as select k, sum(v) from plain group by k",
		"refresh materialized view m",
		"create policy r on t using (a > 0)",
		"create mask k on t (b) as (upper(b))",
		"grant select (a), insert on t to eve",
		"comment on table t is 't'",
		"truncate t, child, tmp restart identity",
		"drop index i, j",
		"drop table t, tmp cascade",
	} {
		t.Run(text, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testCanceledDDLIsAtomic(t, text) }) })
	}
}

func testCanceledDDLIsAtomic(t *testing.T, text string) {
	c := newCancelingCluster(t, cancellationSetup)
	describe := func() string {
		got, err := runLine(t.Context(), c.session, `select relname, attname, atttypid, (select count(*) from m), (select count(*) from tmp)
			from pg_class c join pg_attribute on attrelid = c.oid where relpersistence = 't' order by 1, 2`, "")
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	committed, staged, temporary := c.committed, len(c.store.staged), describe()
	for step := 1; ; step++ {
		c.changes++ // so that every attempt takes the same steps, without cached plans
		err := c.run(t.Context(), text, step)
		canceled := c.steps <= 0
		c.steps = 0
		switch {
		case err == nil && step == 1:
			t.Fatal("the statement has ignored the cancellation")
		case err == nil:
			return
		case !canceled || sqlerr.Code(err) != sqlerr.QueryCanceled:
			t.Fatalf("step %d: %v", step, err)
		case !slices.Equal(c.committed, committed) || describe() != temporary:
			t.Fatalf("step %d: the canceled statement has changed the catalog", step)
		case len(c.store.staged) > staged:
			t.Fatalf("step %d: the canceled statement has not released its blocks", step)
		}
	}
}

// None of these loops checks for cancellation itself.
func TestCanceledDDLEndsAtOnce(t *testing.T) {
	list := func(item string) string {
		var items []string
		for _, a := range "abcdefghijklmno" {
			for _, b := range "abcdefghijklmno" {
				items = append(items, strings.ReplaceAll(item, "#", "x"+string(a)+string(b)))
			}
		}
		return strings.Join(items, ", ")
	}
	for name, text := range map[string]string{
		"sequences": "create table u (" + list("# serial") + ")",
		"functions": "drop function if exists " + list("#()"),
		"schemas":   "drop schema if exists " + list("#"),
		"indexes":   "drop index if exists " + list("#"),
		"calls":     "create table u (c int default greatest(" + list("#()") + "))",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCancelingCluster(t, "set search_path = public, s")
				if err := c.run(t.Context(), text, 100); sqlerr.Code(err) != sqlerr.QueryCanceled || c.steps < -20 {
					t.Errorf("got %v, %d steps after the cancellation", err, -c.steps)
				}
			})
		})
	}
}
