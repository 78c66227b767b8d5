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
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// alterTable executes ALTER TABLE. Outside a transaction it retries after a conflict with a
// concurrent writer.
func alterTable(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared) (string, error) {
	notices := len(r.Notices)
	for attempt := 1; ; attempt++ {
		tag, err := alterTableOnce(ctx, env, r, p)
		if sqlerr.Code(err) != sqlerr.SerializationFailure || env.Txn.DefersCommit() || attempt == stmt.MaxAttempts {
			return tag, err
		}
		r.Notices, r.Runner = r.Notices[:notices], env.OpenRunner(r, false)
	}
}

func alterTableOnce(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared) (string, error) {
	a := p.Parsed.Node.GetAlterTableStmt()
	tag := "ALTER " + syntax.ObjectTypeName(a.Objtype)
	k, err := object.FindOrSkip(ctx, env, r, a.Relation, a.MissingOk)
	if k == nil && err == nil {
		return tag, nil
	}
	switch {
	case err != nil:
		return tag, err
	case authz.OnlyChangesAccess(a):
		return tag, grant.AlterAccess(ctx, env, r, k, a)
	case k.Temporary:
		return tag, alterTemporary(ctx, env, r, k, a)
	case k.Store != nil && a.Objtype == pg.ObjectType_OBJECT_MATVIEW:
		k = &catalog.ResolvedRelation{ID: k.Store.ID, Raw: k.Store.Name, Table: k.Store}
	case k.Object != nil:
		return tag, sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", a.Relation.Relname).WithHint("Use CREATE OR REPLACE VIEW to change a view.")
	}
	var t *ddl.Table
	var lost, offline []*pb.Command
	cmd, err := object.EditCommand(env, r, k, func(next *ddl.Table) error {
		t = next
		space, name := schema.SplitSchema(k.Raw)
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
		lost = dropOrphanedIndexes(env, k, t)
		if err := nameSequences(ctx, env, t, object.Name{Raw: k.Raw, Schema: space, Base: name}); err != nil {
			return err
		}
		if err := resolveForeignKeys(ctx, env, t, k.Raw); err != nil {
			return err
		}
		if offline, err = alterOffline(env, r, k, a, t.Schema); err != nil {
			return err
		}
		return bindDefinition(ctx, env, t, k.Table)
	})
	// Capture the table's version before reading any rows, so that the commit detects every write
	// that validation could have missed.
	unchanged := env.Txn.RequireUnchanged(k.Table)
	if err == nil {
		err = validateRows(ctx, env, k, t.Validations)
	}
	if err == nil {
		err = checkKeysRemain(env, k, t)
	}
	if err != nil || cmd == nil {
		return tag, err
	}
	cmd.GetChangeTable().Proved = len(t.Validations)+len(t.Backfill)+len(t.Rewrites) > 0
	if users := env.Catalog().Dependents(k.ID); len(users) > 0 && len(t.Rewrites) > 0 {
		return tag, sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used by a view or rule").
			WithDetail("%s %s depends on table %s", users[0].Kind, users[0].Name, k.Raw)
	}
	if err := grant.CheckPolicyColumns(env, k, t.Rewrites); err != nil {
		return tag, err
	}
	rewrites := len(t.Backfill)+len(t.Rewrites)+len(t.Rechecks()) > 0
	addsKeys := len(newKeysIn(t, k.Table))+len(t.References) > 0
	if rewrites || addsKeys || len(t.Validations) > 0 {
		if err := checkSeesAllRows(ctx, env, k, "ALTER TABLE"); err != nil {
			return tag, err
		}
	}
	cmds, err := withDependentDrops(ctx, env, r, k, a, append(offline, cmd))
	if err != nil {
		return tag, err
	}
	cmds = append(append(cmds, dropUnusedSequences(env, k, t)...), lost...)
	apply := func() error {
		if rewrites || len(t.SerialColumns) > 0 {
			return alterAndRewrite(ctx, env, r, k, t, cmds)
		}
		return object.Apply(ctx, env, r, sqlerr.SerializationFailure, cmds...)
	}
	switch {
	case addsKeys:
		return tag, addKeys(ctx, env, r, k.Table, unchanged, t, apply)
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
	return tag, revalidateRows(ctx, env, r, k, t.Validations)
}

// checkSeesAllRows rejects a statement that must convert or validate every row of a table when the
// session's queries would skip some rows.
func checkSeesAllRows(ctx context.Context, env *stmt.Env, k *catalog.ResolvedRelation, verb string) error {
	if err := env.Txn.CheckNoSnapshot(verb); err != nil {
		return err
	}
	o, ok := env.Catalog().Protected(catalog.OID(k.ID))
	if !ok {
		return nil
	}
	filters, err := env.Authz.TokenFilters(ctx, o)
	if err != nil {
		return err
	}
	if len(filters) == 0 && env.Authz.Rights().Rows(o, access.Select) == nil && env.Authz.Rights().Rows(o, access.Update) == nil {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "%s would be affected by row-level security policy for table %q", verb, catalog.BaseName(k.Raw)).
		WithHint("To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.")
}

// dropUnusedSequences returns commands that drop the sequences of dropped columns and of former
// identity columns.
func dropUnusedSequences(env *stmt.Env, k *catalog.ResolvedRelation, t *ddl.Table) (cmds []*pb.Command) {
	for i := range k.Table.Schema.Fields {
		f := &k.Table.Schema.Fields[i]
		at := t.Schema.IndexID(f.ID)
		if at >= 0 && (f.Identity == "" || t.Schema.Fields[at].Identity != "") {
			continue
		}
		if q := env.Catalog().Sequence(env.Catalog().SequenceOf(k.ID, f.ID)); q != nil {
			cmds = append(cmds, ddl.DropObject(q.Object))
		}
	}
	return cmds
}

// validateRows fails if an existing row violates a new CHECK or NOT NULL constraint.
func validateRows(ctx context.Context, env *stmt.Env, k *catalog.ResolvedRelation, list []ddl.Validation) error {
	for _, p := range list {
		var b sql.Builder
		q := sql.Select{Columns: []*pg.Node{sql.Int(1)}, From: sql.From(syntax.PermanentTableRef(k.Raw, "")), Limit: sql.Int(1)}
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
func revalidateRows(ctx context.Context, env *stmt.Env, r *stmt.Execution, k *catalog.ResolvedRelation, list []ddl.Validation) error {
	failed := validateRows(ctx, env, k, list)
	now := env.Catalog().ByID(k.ID)
	if failed == nil || now == nil || now.Table == nil {
		return failed
	}
	err := object.EditTable(ctx, env, r, now, func(t *ddl.Table) error {
		t.Schema.Checks = k.Table.Schema.Checks
		for i := range t.Schema.Fields {
			if at := k.Table.Schema.IndexID(t.Schema.Fields[i].ID); at >= 0 {
				t.Schema.Fields[i].NotNull = k.Table.Schema.Fields[at].NotNull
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
func alterAndRewrite(ctx context.Context, env *stmt.Env, r *stmt.Execution, k *catalog.ResolvedRelation, t *ddl.Table, cmds []*pb.Command) error {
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
		_, err := env.RunNested(ctx, &b, sql.Update(syntax.PermanentTableRef(k.Raw, ""), set))
		return err
	}
	return env.Txn.Atomically(ctx, func() error {
		if err := object.Apply(ctx, env, r, sqlerr.SerializationFailure, cmds...); err != nil {
			return err
		}
		now := env.Catalog().ByID(k.ID)
		if now == nil || now.Table == nil {
			return sqlerr.New(sqlerr.InternalError, "could not find table %q after altering it", k.Raw)
		}
		if err := createSequences(ctx, env, r, t, now); err != nil {
			return err
		}
		if err := fill(); err != nil {
			return err
		}
		if err := replaceColumns(ctx, env, r, now, t); err != nil {
			return err
		}
		return validateRows(ctx, env, k, t.Rechecks())
	})
}

// replaceColumns puts the converted columns of t.Rewrites in the place of the original ones.
func replaceColumns(ctx context.Context, env *stmt.Env, r *stmt.Execution, k *catalog.ResolvedRelation, t *ddl.Table) error {
	if len(t.Rewrites) == 0 {
		return nil
	}
	err := object.EditTable(ctx, env, r, k, func(next *ddl.Table) error {
		for _, x := range t.Rewrites {
			next.Replace(x)
		}
		return bindDefinition(ctx, env, next, k.Table)
	})
	if err != nil {
		return err
	}
	return remapIndexes(ctx, env, r, k.ID, t)
}

// withDependentDrops returns cmds, preceded by commands that drop the views and policies which need
// a dropped column. Without CASCADE, such a dependent is an error.
func withDependentDrops(ctx context.Context, env *stmt.Env, r *stmt.Execution, k *catalog.ResolvedRelation, a *pg.AlterTableStmt, cmds []*pb.Command) ([]*pb.Command, error) {
	column, yes := "", false
	for _, n := range a.Cmds {
		if c := n.GetAlterTableCmd(); c.Subtype == pg.AlterTableType_AT_DropColumn {
			column, yes = c.Name, yes || c.Behavior == pg.DropBehavior_DROP_CASCADE
		}
	}
	policies, err := grant.DropColumnPolicies(env, r, k, a, yes)
	// Do not drop a policy on another table that reads this column. Such a policy fails closed:
	// queries that are subject to it return an error.
	dependents := slices.DeleteFunc(env.Catalog().Dependents(k.ID), func(o *pb.SQLObject) bool { return o.Kind == access.KindPolicy })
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
	drops, err := dropDependents(env, r, "column "+column+" of table "+k.Raw, broken, yes)
	return slices.Concat(policies, drops, cmds), err
}
