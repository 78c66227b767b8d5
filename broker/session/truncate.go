package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// truncatePlan is a prepared TRUNCATE.
type truncatePlan struct {
	tables       []*schema.Table
	catalogIndex uint64 // Session.knows when it was prepared
	// restart tells that columns that number rows begin anew.
	restart bool
}

func prepareTruncate(ctx context.Context, env *Env, p *Prepared, n *pg.TruncateStmt) error {
	known := env.txn.catalogIndex()
	var tables []*schema.Table
	for _, r := range n.Relations {
		t, err := resolveTarget(ctx, env, p, r.GetRangeVar(), access.Truncate, nil)
		if err != nil {
			return err
		}
		if t.Config.Replaces() {
			return sqlerr.Unsupported("TRUNCATE of a stream table").WithHint("Use DELETE instead. A deleted key reappears if the stream delivers a newer row for it.")
		}
		tables = append(tables, t)
	}
	if n.Behavior == pg.DropBehavior_DROP_CASCADE {
		named := len(tables)
		tables = withReferencing(env, tables)
		for _, t := range tables[named:] {
			if err := authorizeWrite(env, p, &plan.Relation{Table: t, OID: catalog.OID(t.ID)}, access.Truncate, nil); err != nil {
				return err
			}
		}
	}
	p.statement = truncatePlan{tables, known, n.RestartSeqs}
	return checkTruncatable(env, tables)
}

// Execute implements writing.
func (t truncatePlan) Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, _ []column.Value) error {
	if err := env.reprepareIfStale(ctx, p); err != nil {
		return err
	}
	t = p.statement.(truncatePlan)
	var changes []Change
	for _, tab := range t.tables {
		if env.txn.temps.of(tab) != nil {
			env.txn.setTempRows(tab, nil)
			continue
		}
		c := Change{Table: tab.ID, Truncate: true, CatalogIndex: t.catalogIndex}
		if tab.Temporal() != nil { // nothing is true any more, and what was known stays
			c.Rollback = api.BackToNothing
		}
		changes = append(changes, c)
	}
	r.tag = "TRUNCATE TABLE"
	if len(changes) == 0 {
		return nil
	}
	if !t.restart {
		return env.txn.apply(ctx, changes...)
	}
	for attempt := 1; ; attempt++ {
		err := env.txn.atomically(ctx, func() error {
			if err := env.txn.apply(ctx, changes...); err != nil {
				return err
			}
			return restartSequences(ctx, env, r, t.tables)
		})
		if sqlerr.Code(err) != sqlerr.SerializationFailure || env.txn.defersCommit() || attempt == maxAttempts { // somebody drew numbers
			return err
		}
	}
}

// restartSequences has the sequences of tables' columns begin anew.
func restartSequences(ctx context.Context, env *Env, r *Execution, tables []*schema.Table) error {
	restart := []*pg.Node{{Node: &pg.Node_DefElem{DefElem: &pg.DefElem{Defname: "restart", Location: -1}}}}
	for _, t := range tables {
		for i := range t.Schema.Fields {
			q := env.catalog().Sequence(env.catalog().SequenceOf(t.ID, t.Schema.Fields[i].ID))
			if q == nil {
				continue
			}
			cmd, err := changedSequence(ctx, env, q.Object, restart)
			if err == nil {
				err = applyCommands(ctx, env, r, sqlerr.SerializationFailure, cmd)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
