package testengine

import (
	"context"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// racingSource commits a change of the catalog just before one of the reads of its version.
type racingSource struct {
	overlay
	reads int // until the change
	next  entities
}

func (s *racingSource) Version() uint64 {
	if s.reads--; s.reads == 0 {
		s.committed = s.next
		s.changes++
	}
	return s.overlay.Version()
}

// ApplyDDL rejects commands whose expected versions or owners the change has outdated, as a controller would.
// It rejects all commands that precede the change, because those are of no interest.
func (s *racingSource) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	for _, cmd := range r.Commands {
		put := cmd.GetPutObject()
		outdated := put != nil && put.ExpectedVersion != s.committed.byID(put.Object.Id).GetObject().GetVersion()
		for id, owner := range cmd.ExpectedOwners {
			outdated = outdated || owner != catalog.New(&s.overlay).Access().Owner(id)
		}
		if s.next != nil && (outdated || s.reads > 0) {
			return nil, api.ErrConflict
		}
	}
	return s.overlay.ApplyDDL(ctx, r)
}

// race runs setup in a session, and then calls attempt once for each point at which attempt looks at the catalog.
// An administrator's change commits at that point. changed reports whether it has.
func race(t *testing.T, setup []string, change string, attempt func(s *session.Session, changed func() bool)) {
	cfg := withFakes(t, session.Config{})
	c := cfg.DDLApplier.(*ddlCluster)
	source := &racingSource{overlay: overlay{ddlCluster: c}}
	cfg.Catalog, cfg.DDLApplier = catalog.New(source), source
	engine := session.New(cfg)
	run := func(script ...string) *session.Session {
		s, err := engine.Open(session.Options{User: "admin", Database: Database})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		for _, line := range script {
			if _, err := runLine(t.Context(), s, line, ""); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
		}
		return s
	}
	s := run(setup...)
	before := c.committed
	run(change)
	source.next = c.committed
	for point := 1; source.reads <= 0; point++ {
		c.committed, source.reads = before, point
		c.changes++
		attempt(s, func() bool { return source.reads <= 0 })
	}
}

// The owner of a view or function limits what it reads, but a dropped object has no owner.
func TestDefinitionDroppedDuringPlanning(t *testing.T) {
	for _, c := range []struct{ object, definition, read string }{
		{"view d", "as select count(*) from @", "select * from d"},
		{"function d()", "returns bigint language sql as 'select count(*) from @'", "select d()"},
	} {
		define := func(from string) string {
			return "create or replace " + c.object + " " + strings.Replace(c.definition, "@", from, 1)
		}
		// A stored statement is planned again when it runs. Unlike its first plan, that one is final.
		setup := []string{"create role eve", define("generate_series(1, 2)"), "alter " + c.object + " owner to eve", "prepare p as " + c.read, define("numbers")}
		race(t, setup, "drop "+c.object, func(s *session.Session, _ func() bool) {
			if _, err := runLine(t.Context(), s, "execute p", ""); err == nil {
				t.Errorf("%s has read a table that its owner may not read", c.object)
			}
		})
	}
}

func TestExplainPreparedDuringRevoke(t *testing.T) {
	setup := []string{"create role eve", "grant select on numbers to eve", "set role eve"}
	race(t, setup, "revoke select on numbers from eve", func(s *session.Session, changed func() bool) {
		s.DropPrepared("p")
		parsed, _ := s.Parse("explain select * from numbers")
		if s.Store(t.Context(), "p", &parsed[0], nil) != nil || !changed() {
			return
		}
		if _, err := runLine(t.Context(), s, "execute p", ""); err == nil {
			t.Error("the statement has outlived the privilege")
		}
	})
}

func TestFormerOwnerCannotChangeACL(t *testing.T) {
	setup := []string{
		"create role eve", "create role bob", "grant create on schema public to eve",
		"alter table numbers enable row level security, owner to eve", "set role eve",
	}
	for _, statement := range []string{"alter table numbers owner to eve", "alter table numbers disable row level security"} {
		race(t, setup, "alter table numbers owner to bob", func(s *session.Session, changed func() bool) {
			if _, err := runLine(t.Context(), s, statement, ""); err != nil || !changed() {
				return
			}
			// The statement may succeed if it has had no effect.
			const query = "select relowner::regrole, relrowsecurity from pg_class where relname = 'numbers'"
			if got, err := runLine(t.Context(), s, query, ""); got != "bob|t" {
				t.Errorf("%s: got %s, %v", statement, got, err)
			}
		})
	}
}

func TestTableDroppedDuringInsert(t *testing.T) {
	setup := []string{
		"create role eve", "create sequence s", "create table t (n bigint)", "alter table t owner to eve", "prepare p as insert into t default values",
		"alter table t alter n set default nextval('s')",
	}
	race(t, setup, "drop table t", func(s *session.Session, _ func() bool) {
		runLine(t.Context(), s, "execute p", "") // the insert may fail at any point
		if got, err := runLine(t.Context(), s, "select currval('s')", ""); err == nil {
			t.Fatalf("the default has advanced a sequence that the table's owner may not use, to %s", got)
		}
	})
}

// A transaction sends all its commands again with each statement, so their size matters.
func TestDDLDoesNotListPlainGroups(t *testing.T) {
	cfg := withFakes(t, session.Config{})
	applier := &recordingApplier{ddlCluster: cfg.DDLApplier.(*ddlCluster)}
	cfg.DDLApplier = applier
	s, err := session.New(cfg).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, line := range []string{
		"create role a", "create role b", "create role eve in role a, b", "grant create on schema public to a", "set role eve", "create view v as select 1",
	} {
		if _, err := runLine(t.Context(), s, line, ""); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if got := applier.last.Commands[0].ExpectedRoles; len(got) != 1 || len(got[0].MemberOf) != 2 {
		t.Errorf("got %v, want only eve with her two memberships", got)
	}
}

type recordingApplier struct {
	*ddlCluster
	last *pb.ApplyDDLRequest
}

func (a *recordingApplier) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	a.last = r
	return a.ddlCluster.ApplyDDL(ctx, r)
}

// A user's own table hides another user's table of the same name, until the user drops it.
func TestHistoryCommandChecksTheTableThatItUses(t *testing.T) {
	setup := []string{
		"create table rates (k int, vf date, vt date, key (k), period for valid_time (vf, vt)) with system versioning",
		"create role eve", "grant erase on database " + Database + " to eve", "create schema eve authorization eve",
		"create table eve.rates (k int)", "alter table eve.rates owner to eve", "set role eve", "set search_path = eve, public",
	}
	race(t, setup, "drop table eve.rates", func(s *session.Session, _ func() bool) {
		_, err := runLine(t.Context(), s, "expire rates", "")
		// The user's own table is not temporal.
		if code := sqlerr.Code(err); code != sqlerr.WrongObjectType && code != sqlerr.InsufficientPrivilege && code != sqlerr.UndefinedTable {
			t.Errorf("the command has reached the other table: %v", err)
		}
	})
}
