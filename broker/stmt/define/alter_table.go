package define

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// alterTable executes ALTER TABLE. Outside a transaction it retries after a conflict with a
// concurrent writer.
func alterTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	notices := len(ex.Notices)
	for attempt := 1; ; attempt++ {
		tag, err := alterTableOnce(ctx, env, ex, p)
		if sqlerr.Code(err) != sqlerr.SerializationFailure || env.Txn.DefersCommit() || attempt == stmt.MaxAttempts {
			return tag, err
		}
		ex.Notices, ex.Runner = ex.Notices[:notices], env.OpenRunner(ex, false)
	}
}

func alterTableOnce(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	a := p.Parsed.Node.GetAlterTableStmt()
	tag := "ALTER " + syntax.ObjectTypeName(a.Objtype)
	rel, err := object.FindOrSkip(ctx, env, ex, a.Relation, a.MissingOk)
	if rel == nil && err == nil {
		return tag, nil
	}
	switch {
	case err != nil:
		return tag, err
	case authz.OnlyChangesAccess(a):
		return tag, grant.AlterAccess(ctx, env, ex, rel, a)
	case rel.Temporary:
		return tag, alterTemporary(ctx, env, ex, rel, a)
	case rel.Store != nil && a.Objtype == pg.ObjectType_OBJECT_MATVIEW:
		rel = &catalog.ResolvedRelation{ID: rel.Store.ID, Raw: rel.Store.Name, Table: rel.Store}
	case rel.Object != nil:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", a.Relation.Relname).WithHint("Use CREATE OR REPLACE VIEW to change a view.")
	}
	var t *ddl.Table
	var lost, offline []*pb.Command
	cmd, err := object.EditCommand(env, ex, rel, func(next *ddl.Table) error {
		t = next
		space, name := schema.SplitSchema(rel.Raw)
		if space == "" {
			space = schema.PublicSchema
		}
		t.TableExists = func(name string) bool {
			other, err := env.Catalog().Find(ctx, nil, space, name)
			return err != nil || other != nil && other.Table != nil
		}
		for _, n := range a.Cmds {
			if err := t.Alter(n.GetAlterTableCmd()); err != nil {
				return err
			}
		}
		lost = dropOrphanedIndexes(env, rel, t)
		if err := nameSequences(ctx, env, t, object.Name{Raw: rel.Raw, Schema: space, Base: name}); err != nil {
			return err
		}
		if err := resolveForeignKeys(ctx, env, t, rel.Raw); err != nil {
			return err
		}
		if offline, err = alterOffline(env, ex, rel, a, t.Schema); err != nil {
			return err
		}
		return bindDefinition(ctx, env, t, rel.Table)
	})
	// Capture the table's version before reading any rows, so that the commit detects every write
	// that validation could have missed.
	unchanged := env.Txn.RequireUnchanged(rel.Table)
	if err == nil {
		err = validateRows(ctx, env, rel, t.Validations)
	}
	if err == nil {
		err = checkKeysRemain(env, rel, t)
	}
	if err != nil || cmd == nil {
		return tag, err
	}
	cmd.GetChangeTable().Validated = len(t.Validations)+len(t.Backfill)+len(t.Rewrites) > 0
	if users := env.Catalog().Dependents(rel.ID); len(users) > 0 && len(t.Rewrites) > 0 {
		return tag, sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used by a view or rule").
			WithDetail("%s %s depends on table %s", users[0].Kind, users[0].Name, rel.Raw)
	}
	if err := grant.CheckPolicyColumns(env, rel, t.Rewrites); err != nil {
		return tag, err
	}
	rewrites := len(t.Backfill)+len(t.Rewrites)+len(t.Rechecks()) > 0
	addsKeys := len(newKeysIn(t, rel.Table))+len(t.References) > 0
	if rewrites || addsKeys || len(t.Validations) > 0 {
		if err := checkSeesAllRows(ctx, env, rel, "ALTER TABLE"); err != nil {
			return tag, err
		}
	}
	cmds, err := withDependentDrops(ctx, env, ex, rel, a, append(offline, cmd))
	if err != nil {
		return tag, err
	}
	cmds = append(append(cmds, dropUnusedSequences(env, rel, t)...), lost...)
	apply := func() error {
		if rewrites || len(t.SerialColumns) > 0 {
			return alterAndRewrite(ctx, env, ex, rel, t, cmds)
		}
		return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmds...)
	}
	switch {
	case addsKeys:
		return tag, addKeys(ctx, env, ex, rel.Table, unchanged, t, apply)
	case rewrites || len(t.Validations) > 0 && env.Txn.DefersCommit():
		// Rows that another transaction or a batch load commits in the meantime would be neither
		// converted nor validated, so this commit requires the table to be unchanged. Writers that
		// try to commit afterward are covered too: a transaction is rejected because its schema
		// version is stale, and open loads are aborted by this commit.
		return tag, env.Txn.Atomically(ctx, func() error {
			if err := env.Txn.Apply(ctx, unchanged); err != nil {
				return err
			}
			return apply()
		})
	case len(t.Validations) == 0:
		return tag, apply()
	}
	if err := apply(); err != nil {
		return tag, err
	}
	return tag, revalidateRows(ctx, env, ex, rel, t.Validations)
}

// checkSeesAllRows rejects a statement that must convert or validate every row of a table when the
// session's queries would skip some rows.
func checkSeesAllRows(ctx context.Context, env *stmt.Env, rel *catalog.ResolvedRelation, verb string) error {
	if err := env.Txn.CheckNoSnapshot(verb); err != nil {
		return err
	}
	o, ok := env.Catalog().Protected(catalog.OID(rel.ID))
	if !ok {
		return nil
	}
	filters, err := env.Authz.TokenFilters(ctx, o)
	if err != nil {
		return err
	}
	if len(filters) == 0 && env.Authz.Privileges().Rows(o, access.Select) == nil && env.Authz.Privileges().Rows(o, access.Update) == nil {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "%s would be affected by row-level security policy for table %q", verb, catalog.BaseName(rel.Raw)).
		WithHint("To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.")
}

// dropUnusedSequences returns commands that drop the sequences of dropped columns and of former
// identity columns.
func dropUnusedSequences(env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) (cmds []*pb.Command) {
	for i := range rel.Table.Schema.Fields {
		f := &rel.Table.Schema.Fields[i]
		at := t.Schema.IndexID(f.ID)
		if at >= 0 && (f.Identity == "" || t.Schema.Fields[at].Identity != "") {
			continue
		}
		if seq := env.Catalog().Sequence(env.Catalog().SequenceOf(rel.ID, f.ID)); seq != nil {
			cmds = append(cmds, ddl.DropObject(seq.Object))
		}
	}
	return cmds
}

// validateRows fails if an existing row violates a new CHECK or NOT NULL constraint.
func validateRows(ctx context.Context, env *stmt.Env, rel *catalog.ResolvedRelation, list []ddl.Validation) error {
	for _, p := range list {
		var b sql.Builder
		q := sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: sql.From(syntax.PermanentTableRef(rel.Raw, "")), Limit: sql.Int(1)}
		if p.NotNull != "" {
			q.Where = append(q.Where, sql.IsNull(sql.Column(p.NotNull)))
		}
		if p.Check != "" {
			check, err := b.Expression(p.Check)
			if err != nil {
				return err
			}
			q.Where = append(q.Where, sql.Not(check))
		}
		n, err := env.RunNested(ctx, &b, q.Node())
		if err != nil {
			return err
		}
		if n > 0 {
			return p.Err
		}
	}
	return nil
}

// revalidateRows validates new constraints a second time, to cover rows that were committed between
// the first validation and the schema change. Later rows cannot violate the constraints. If it
// finds a violation, it removes the new constraints again.
func revalidateRows(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, list []ddl.Validation) error {
	failed := validateRows(ctx, env, rel, list)
	now := env.Catalog().ByID(rel.ID)
	if failed == nil || now == nil || now.Table == nil {
		return failed
	}
	err := object.EditTable(ctx, env, ex, now, func(t *ddl.Table) error {
		t.Schema.Checks = rel.Table.Schema.Checks
		for i := range t.Schema.Fields {
			if at := rel.Table.Schema.IndexID(t.Schema.Fields[i].ID); at >= 0 {
				t.Schema.Fields[i].NotNull = rel.Table.Schema.Fields[at].NotNull
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failed
}

// alterAndRewrite changes a table and, in the same commit, rewrites its rows to fill new columns
// and convert changed types.
func alterAndRewrite(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, t *ddl.Table, cmds []*pb.Command) error {
	fill := func() error {
		var b sql.Builder
		var set []*pg.Node
		for _, name := range t.Backfill {
			set = append(set, sql.As(sql.Default(), name))
		}
		for _, x := range t.Rewrites {
			using, err := b.Expression(x.Using)
			if err != nil {
				return err
			}
			set = append(set, sql.As(using, x.Next))
		}
		if len(set) == 0 {
			return nil
		}
		_, err := env.RunNested(ctx, &b, sql.Update(syntax.PermanentTableRef(rel.Raw, ""), set))
		return err
	}
	return env.Txn.Atomically(ctx, func() error {
		if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, cmds...); err != nil {
			return err
		}
		now := env.Catalog().ByID(rel.ID)
		if now == nil || now.Table == nil {
			return sqlerr.New(sqlerr.InternalError, "could not find table %q after altering it", rel.Raw)
		}
		if err := createSequences(ctx, env, ex, t, now); err != nil {
			return err
		}
		if err := fill(); err != nil {
			return err
		}
		if err := replaceColumns(ctx, env, ex, now, t); err != nil {
			return err
		}
		return validateRows(ctx, env, rel, t.Rechecks())
	})
}

// replaceColumns puts the converted columns of t.Rewrites in the place of the original ones.
func replaceColumns(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, t *ddl.Table) error {
	if len(t.Rewrites) == 0 {
		return nil
	}
	err := object.EditTable(ctx, env, ex, rel, func(next *ddl.Table) error {
		for _, x := range t.Rewrites {
			next.Replace(x)
		}
		return bindDefinition(ctx, env, next, rel.Table)
	})
	if err != nil {
		return err
	}
	return remapIndexes(ctx, env, ex, rel.ID, t)
}

// withDependentDrops returns cmds, preceded by commands that drop the views and policies which need
// a dropped column. Without CASCADE, such a dependent is an error.
func withDependentDrops(
	ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation,
	a *pg.AlterTableStmt, cmds []*pb.Command,
) ([]*pb.Command, error) {
	column, yes := "", false
	for _, n := range a.Cmds {
		if c := n.GetAlterTableCmd(); c.Subtype == pg.AlterTableType_AT_DropColumn {
			column, yes = c.Name, yes || c.Behavior == pg.DropBehavior_DROP_CASCADE
		}
	}
	policies, err := grant.DropColumnPolicies(env, ex, rel, a, yes)
	// Do not drop a policy on another table that reads this column. Such a policy fails closed:
	// queries that are subject to it return an error.
	dependents := slices.DeleteFunc(env.Catalog().Dependents(rel.ID), func(o *pb.SQLObject) bool { return o.Kind == access.KindPolicy })
	if column == "" || len(dependents) == 0 || err != nil {
		return append(policies, cmds...), err
	}
	then, err := env.Txn.PreviewDDL(ctx, cmds...)
	if err != nil {
		return nil, err
	}
	var broken []*pb.SQLObject
	for _, o := range dependents {
		if !stillValid(ctx, env, then, o) {
			broken = append(broken, o)
		}
	}
	drops, err := dropDependents(env, ex, "column "+column+" of table "+rel.Raw, broken, yes)
	return slices.Concat(policies, drops, cmds), err
}
