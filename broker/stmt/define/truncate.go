package define

import (
	"context"
	"fmt"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// truncatePlan is a prepared TRUNCATE.
type truncatePlan struct {
	tables []*schema.Table
	// catalogIndex is the Raft log index of the catalog at planning time. The commit uses it to
	// detect a foreign key that was added later.
	catalogIndex uint64
	// restart is true if the statement has RESTART IDENTITY.
	restart bool
}

// PrepareTruncate prepares TRUNCATE.
func PrepareTruncate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.TruncateStmt) error {
	known := env.Txn.CatalogIndex()
	set := tableSet{has: map[tableKey]bool{}}
	for _, r := range n.Relations {
		if err := env.Planning.Canceled(); err != nil { // each name can take a search of the whole search path
			return err
		}
		t, err := dml.ResolveTarget(ctx, env, p, r.GetRangeVar(), access.Truncate, nil)
		if err != nil {
			return err
		}
		set.add(t)
	}
	if n.Behavior == pg.DropBehavior_DROP_CASCADE {
		named := len(set.tables)
		set.addReferencing(env)
		for _, t := range set.tables[named:] {
			if err := dml.AuthorizeWrite(env, p, &plan.Relation{Table: t, OID: catalog.OID(t.ID)}, access.Truncate, nil); err != nil {
				return err
			}
		}
	}
	p.Statement = truncatePlan{set.tables, known, n.RestartSeqs}
	return set.checkTruncatable(env)
}

// Execute implements stmt.Statement.
func (truncatePlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	if err := env.ReprepareIfStale(ctx, p); err != nil {
		return err
	}
	return env.Txn.UndoTempsOnError(func() error { return p.Statement.(truncatePlan).run(ctx, env, ex, p) })
}

func (t truncatePlan) run(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) error {
	var changes []txn.Change
	for _, tab := range t.tables {
		switch {
		case env.Txn.Temps.Of(tab) != nil:
			env.Txn.SetTempRows(tab, nil)
			continue
		case tab.Source().HasStream() && env.Settings.Parsed().Application == "pg_restore":
			// A parallel restore truncates a table only if it has just created it, because that makes COPY
			// faster in PostgreSQL. The rows that the stream has delivered since then must stay.
			ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, fmt.Sprintf("pg_restore does not truncate stream table %q", catalog.BaseName(tab.Name)))
			continue
		case !tab.Model().SupportsTruncate():
			return sqlerr.Unsupported("TRUNCATE of a stream table").
				WithHint("Use DELETE instead. A deleted key reappears if the stream delivers a newer row for it.")
		}
		c := txn.Change{Table: tab.ID, Name: tab.Schema.Name, Truncate: true, CatalogIndex: t.catalogIndex}
		// The commit also removes the rows that others add until then.
		c.Reauthorize = env.Authz.WatchPrivilege(tab.ID, access.Truncate)
		if tab.Model().KeepsHistory() { // the table becomes empty but keeps its history
			c.Rollback = clusterstate.RollbackToEmpty
		}
		changes = append(changes, c)
	}
	ex.Tag = "TRUNCATE TABLE"
	if len(changes) == 0 {
		return nil
	}
	if !t.restart {
		return env.Txn.Apply(ctx, changes...)
	}
	env.Begin(ctx, ex, p.Text()) // restarting sequences is DDL, which can be slow
	ctx = ex.Ctx
	defer plan.AllowInterrupts(ctx)()
	for attempt := 1; ; attempt++ {
		err := env.Txn.Atomically(ctx, func() error {
			if err := env.Txn.Apply(ctx, changes...); err != nil {
				return err
			}
			return restartSequences(ctx, env, ex, t.tables)
		})
		// Retry after a serialization failure, which a concurrent nextval can cause.
		if env.Txn.DefersCommit() || attempt == stmt.MaxAttempts || !env.CatchUpAfterConflict(ctx, err) {
			return err
		}
	}
}

// restartSequences restarts the sequences that the tables own.
func restartSequences(ctx context.Context, env *stmt.Env, ex *stmt.Execution, tables []*schema.Table) error {
	restart := []*pg.Node{{Node: &pg.Node_DefElem{DefElem: &pg.DefElem{Defname: "restart", Location: -1}}}}
	var cmds []*pb.Command // one request, because each request of a transaction repeats all earlier commands
	for _, t := range tables {
		for i := range t.Schema.Fields {
			for _, seq := range env.Catalog().SequencesOf(t.ID, t.Schema.Fields[i].ID) {
				cmd, err := changedSequence(ctx, env, seq.Object, restart)
				if err != nil {
					return err
				}
				cmds = append(cmds, cmd)
			}
		}
	}
	return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmds...)
}

// tableSet holds the tables of a TRUNCATE without repetitions.
type tableSet struct {
	tables []*schema.Table
	has    map[tableKey]bool
}

// tableKey includes the name, because all temporary tables have the ID 0.
type tableKey struct {
	id   uint32
	name string
}

func (s *tableSet) add(t *schema.Table) {
	if key := (tableKey{t.ID, t.Name}); !s.has[key] {
		s.tables, s.has[key] = append(s.tables, t), true
	}
}

// addReferencing adds all tables that directly or indirectly reference those in the set.
func (s *tableSet) addReferencing(env *stmt.Env) {
	for i := 0; i < len(s.tables); i++ {
		if env.Txn.Temps.Of(s.tables[i]) != nil {
			continue
		}
		for _, ref := range env.Catalog().Referring(s.tables[i].Name) {
			s.add(ref.Table)
		}
	}
}

// checkTruncatable rejects truncating a referenced table without its referencing tables.
func (s *tableSet) checkTruncatable(env *stmt.Env) error {
	for _, t := range s.tables {
		for _, ref := range env.Catalog().Referring(t.Name) {
			if !s.has[tableKey{ref.Table.ID, ref.Table.Name}] && env.Txn.Temps.Of(t) == nil {
				return sqlerr.New(sqlerr.FeatureNotSupported, "cannot truncate a table referenced in a foreign key constraint").
					WithDetail("Table %q references %q.", catalog.BaseName(ref.Table.Name), catalog.BaseName(t.Name)).
					WithHint("Truncate table %q at the same time.", catalog.BaseName(ref.Table.Name))
			}
		}
	}
	return nil
}
