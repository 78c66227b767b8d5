package define

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// versioningBlockBytes is the decoded size at which ADD SYSTEM VERSIONING stages the rows that it has read.
const versioningBlockBytes = 4 << 20

// addVersioning executes ALTER TABLE … ADD SYSTEM VERSIONING and ADD PERIOD. The table's rows become its
// first commit. Writers wait meanwhile.
func addVersioning(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	c := p.Parsed.Command
	if env.Txn.DefersCommit() {
		return "", sqlerr.New(sqlerr.ActiveTransaction, "ADD SYSTEM VERSIONING and ADD PERIOD cannot run inside a transaction block")
	}
	return c.Name, retryChange(ctx, env, ex, func(bool) error { return addVersioningOnce(ctx, env, ex, c) })
}

func addVersioningOnce(ctx context.Context, env *stmt.Env, ex *stmt.Execution, c *sql.Command) error {
	rel, err := object.RequireRelation(ctx, env, c.Table)
	if err == nil {
		err = env.Authz.CheckAlter(rel, false)
	}
	switch {
	case err != nil:
		return err
	case rel.Table == nil || rel.Object != nil || rel.Temporary:
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a permanent table", c.Table.Relname)
	case rel.Table.Model().KeepsHistory() && c.Versioning.From == "":
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, fmt.Sprintf("table %q is already system-versioned", c.Table.Relname))
		return nil
	case slices.ContainsFunc(env.Catalog().Dependents(rel.ID), func(o *pb.SQLObject) bool { return o.Kind == catalog.KindMaterialized }):
		return sqlerr.Unsupported("adding system versioning or a period to a table with materialized views").
			WithHint("Drop them, and create them again afterwards.")
	}
	t, err := object.OpenTable(env, ex, rel.Table)
	if err != nil {
		return err
	}
	def, err := t.AddVersioning(*c.Versioning)
	if err != nil {
		return err
	}
	for _, p := range env.Catalog().Access().Policies(rel.ID) {
		if p.Mask != nil && slices.Contains(plan.PeriodColumnIDs(def), p.Mask.Column) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot use a masked column in a period because FOR VALID_TIME would reveal its values").
				WithHint("Drop the mask %q first.", p.Name)
		}
	}
	cmd, err := object.ChangeCommand(rel.Table, t)
	if err != nil {
		return err
	}
	cmd.GetChangeTable().AddsVersioning, cmd.GetChangeTable().Validated = true, true
	change := tableChange{env: env, ex: ex, verb: c.Name, rel: rel}
	_, keysErr := cascadeToReferrers(env, ex, rel, t) // only a check, because the statement has no CASCADE
	if err := cmp.Or(env.Authz.CheckDDL(cmd), keysErr, change.checkSeesAllRows()); err != nil {
		return err
	}
	if err := env.Txn.Atomically(ctx, func() error { return change.version(ctx, def, cmd) }); err != nil {
		return err
	}
	object.ReportNotices(ex, t)
	return nil
}

// version adds cmd, which gives the table the definition def, and a copy of the rows to the transaction.
func (c *tableChange) version(ctx context.Context, def *schema.Table, cmd *pb.Command) error {
	if c.rel.Table.Model().KeepsHistory() { // the controllers check that it has no rows
		return object.Apply(ctx, c.env, c.ex, sqlerr.SerializationFailure, cmd)
	}
	if err := c.markRows(ctx, true); err != nil {
		return err
	}
	c.ex.Runner = c.env.OpenRunner(c.ex, false)
	defer plan.HoldInterrupts()() // an abort would never release the blocks
	blocks, err := c.stageEvents(ctx, def)
	if err == nil {
		err = object.Apply(ctx, c.env, c.ex, sqlerr.SerializationFailure, cmd)
	}
	if err != nil {
		c.env.Txn.Writer.Release(blocks)
		return err
	}
	changes := []txn.Change{c.unchanged}
	for _, b := range blocks {
		changes = append(changes, txn.Change{Table: def.ID, Block: b})
	}
	return c.env.Txn.Apply(ctx, changes...)
}

// stageEvents stages the table's rows for the temporal definition def. The caller must release the
// blocks, even after an error.
func (c *tableChange) stageEvents(ctx context.Context, def *schema.Table) (blocks []*pb.WriteBlock, _ error) {
	q, rows := sql.Select{From: sql.From(c.env.TableRef(c.rel.Table, ""))}, &column.Batch{}
	for _, f := range c.rel.Table.Schema.Fields {
		q.Columns, rows.Cols = append(q.Columns, sql.Column(f.Name)), append(rows.Cols, column.New(f.Type, 0))
	}
	p, err := c.env.Prepare(ctx, syntax.Unguarded(new(sql.Builder).Statement(q.Node())), nil)
	if err != nil {
		return nil, err
	}
	rules, err := c.periodEndRules(ctx, def)
	if err != nil {
		return nil, err
	}
	flush := func() error {
		if err := dml.NormalizePeriods(c.ex.FnCtx, def, rows); err != nil || rows.N == 0 {
			return err
		}
		if err := rules.Check(c.ex.FnCtx, def, rows); err != nil {
			return err
		}
		staged, err := c.env.Txn.Writer.Stage(ctx, def, rows, blockstore.Rejected{}, 0)
		blocks, rows = append(blocks, staged...), rows.EmptyLike(0)
		return err
	}
	err = c.env.ForEachBatch(c.ex, p, nil, func(b *column.Batch) error {
		b, err := stmt.AsStored(c.ex.FnCtx, b, c.rel.Table.Schema.Fields)
		if err != nil {
			return err
		}
		if rows.Extend(b); column.MemoryBytes(rows.Cols) < versioningBlockBytes {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	return blocks, err
}

// periodEndRules returns the valid CHECK constraints on the end of the period in def, or nil if there are none. The
// rows must pass them again, because a NULL end becomes infinity.
func (c *tableChange) periodEndRules(ctx context.Context, def *schema.Table) (*constraint.Rules, error) {
	old, end := c.rel.Table, def.Temporal().ValidTo
	s := old.Schema.Clone()
	s.Checks = slices.DeleteFunc(s.Checks, func(k schema.Check) bool {
		return end == "" || k.NotValid || !storedexpr.ReferencesColumn(end, k.Expression)
	})
	if len(s.Checks) == 0 {
		return nil, nil
	}
	return constraint.RulesOf(ctx, c.env, schema.NewTable(old.ID, old.Version, old.Name, old.Type, s, old.Config))
}
