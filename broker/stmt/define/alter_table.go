package define

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/grant"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/access"
)

// alterTable executes ALTER TABLE.
func alterTable(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	a := p.Parsed.Node.GetAlterTableStmt()
	err := retryChange(ctx, env, ex, func(retried bool) error { return alterTableOnce(ctx, env, ex, a, retried) })
	return "ALTER " + syntax.ObjectTypeName(a.Objtype), err
}

func alterTableOnce(ctx context.Context, env *stmt.Env, ex *stmt.Execution, a *pg.AlterTableStmt, retried bool) error {
	rel, err := object.FindOrSkip(ctx, env, ex, a.Relation, a.MissingOk)
	if rel == nil || err != nil {
		return err
	}
	if err := cmp.Or(env.Authz.CheckAlter(rel, authz.OnlyChangesAccess(a)), object.CheckAlteredKind(rel, a.Objtype)); err != nil {
		return err
	}
	switch {
	case authz.OnlyChangesAccess(a):
		return grant.AlterAccess(ctx, env, ex, rel, a)
	case rel.Temporary:
		return alterTemporary(ctx, env, ex, rel, a)
	case rel.Object.GetKind() == catalog.KindMaterialized && a.Objtype == pg.ObjectType_OBJECT_MATVIEW:
		if handled, err := alterMaterialized(ctx, env, ex, rel, a); handled {
			return err
		}
		rel = rel.Storage()
	case rel.Object != nil:
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", a.Relation.Relname).WithHint("Use CREATE OR REPLACE VIEW to change a view.")
	}
	t, err := object.OpenTable(env, ex, rel.Table)
	if err != nil {
		return err
	}
	defer object.ReportNotices(ex, t)
	setTakenNames(env, t, rel.Raw, rel.Table)
	limitTable(ctx, env, ex, t)
	if err := t.Alter(a.Cmds); err != nil {
		return err
	}
	switch { // no statement may write to buckets that are not committed
	case !t.ChangesBuckets():
	case !ddl.ChangesOnlyBuckets(a):
		return sqlerr.Unsupported("changing the buckets of a table together with anything else").
			WithHint("Use a separate ALTER TABLE … SET (buckets = …, bucket_key = …).")
	case env.Txn.DefersCommit():
		return sqlerr.New(sqlerr.ActiveTransaction, "the buckets of a table cannot change inside a transaction block")
	case rel.Table.Model().Versioned():
		return rewriteLayout(ctx, env, rel.Table, t)
	}
	if err := resolveAlteration(ctx, env, ex, rel, t); err != nil {
		return err
	}
	referrers, err := cascadeToReferrers(env, ex, rel, t)
	if err != nil {
		return err
	}
	policies, err := grant.DropColumnPolicies(env, ex, rel, a)
	if err != nil {
		return err
	}
	offline, err := alterOffline(env, ex, rel, a, t.Schema)
	if err != nil {
		return err
	}
	indexes, sequences := dropOrphanedIndexes(env, rel, t), orphanedSequences(env, rel, t)
	change := tableChange{env: env, ex: ex, verb: "ALTER TABLE", rel: rel, next: t, retried: retried}
	change.enforced = !slices.ContainsFunc(a.Cmds, func(n *pg.Node) bool { return n.GetAlterTableCmd().Subtype != pg.AlterTableType_AT_ValidateConstraint })
	return env.Txn.Atomically(ctx, func() error {
		if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, slices.Concat(referrers, policies, offline)...); err != nil {
			return err
		}
		if err := change.apply(ctx); err != nil {
			return err
		}
		if err := changeSequences(ctx, env, ex, rel.Table.ID, t.SequenceChanges); err != nil {
			return err
		}
		views, err := dropBrokenDependents(ctx, env, ex, rel, a)
		if err != nil {
			return err
		}
		drops := slices.Concat(views, indexes)
		if uses := env.Catalog().ExpressionUses(sequences...); len(uses) > 0 {
			return referencedError("drop", uses[0])
		}
		for _, seq := range sequences {
			drops = append(drops, ddl.DropObject(seq))
		}
		return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, drops...)
	})
}

// resolveAlteration binds the new definition t of a table to the catalog, and checks that the objects
// which depend on the table allow it.
func resolveAlteration(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, t *ddl.Table) error {
	space, name := schema.SplitSchema(rel.Raw)
	if err := nameSequences(env, t, object.Name{Raw: rel.Raw, Schema: cmp.Or(space, schema.PublicSchema), Base: name}); err != nil {
		return err
	}
	if err := resolveForeignKeys(ctx, env, t, rel.Raw); err != nil {
		return err
	}
	if err := bindDefinition(ctx, env, t, rel.Table); err != nil {
		return err
	}
	if err := cmp.Or(recheckIndexes(ctx, env, rel, t), grant.CheckPolicyColumns(env, rel, t.Fills)); err != nil {
		return err
	}
	for _, user := range env.Catalog().Dependents(rel.ID) {
		uses := func(x ddl.Fill) bool { return x.Replaces != 0 && env.Catalog().MayUseColumn(user, rel.ID, x.Replaces) }
		if slices.ContainsFunc(t.Fills, uses) {
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot alter type of a column used by a view or rule").
				WithDetail("%s %s depends on table %s", user.Kind, user.Name, rel.Raw).WithHint("Drop it, change the type, and create it again.")
		}
	}
	if !rel.Table.Config.AllowsMissingValues() {
		return nil
	}
	return storeConstantDefaults(env, ex, rel.Table, t)
}

// storeConstantDefaults stores the default of a new column in the definition t, instead of in the
// existing rows, if it is the same for all of them. Every node holds the definition, so large values go into the rows.
func storeConstantDefaults(env *stmt.Env, ex *stmt.Execution, old *schema.Table, t *ddl.Table) error {
	const maxBytes = 1 << 20
	bytes := 0
	for _, x := range t.Fills {
		if x.Replaces != 0 {
			continue
		}
		v, constant, err := constraint.ConstantDefault(env, ex, old, x.Field)
		if err := cmp.Or(err, ex.FnCtx.Canceled()); err != nil {
			return err
		}
		if constant && bytes+fn.ValueBytes(v) <= maxBytes {
			bytes += fn.ValueBytes(v)
			t.SetMissing(x.Field.Name, column.EncodeMissing(v))
		}
	}
	return nil
}

// orphanedSequences returns the sequences of dropped columns and of dropped identities.
func orphanedSequences(env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) (sequences []*pb.SQLObject) {
	for i := range rel.Table.Schema.Fields {
		f := &rel.Table.Schema.Fields[i]
		at := t.Schema.IndexID(f.ID)
		replaced := slices.ContainsFunc(t.SerialColumns, func(c ddl.SerialColumn) bool { return c.Column == f.Name })
		for _, seq := range env.Catalog().SequencesOf(rel.ID, f.ID) {
			if at < 0 || seq.IsIdentityOf(f) && (replaced || t.Schema.Fields[at].Identity == "") {
				sequences = append(sequences, seq.Object)
			}
		}
	}
	return sequences
}

// droppedColumn returns the name of a column that a statement drops, or "", and whether any DROP
// COLUMN has CASCADE.
func droppedColumn(a *pg.AlterTableStmt) (name string, cascade bool) {
	for _, n := range a.Cmds {
		if c := n.GetAlterTableCmd(); c.Subtype == pg.AlterTableType_AT_DropColumn {
			name, cascade = c.Name, cascade || c.Behavior == pg.DropBehavior_DROP_CASCADE
		}
	}
	return name, cascade
}

// dropBrokenDependents returns commands that drop the views, functions and policies of other tables which are
// no longer valid now that the transaction has dropped a column. Without CASCADE, such a dependent is an error.
func dropBrokenDependents(ctx context.Context, env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt) ([]*pb.Command, error) {
	dropped, cascade := droppedColumn(a)
	if dropped == "" {
		return nil, nil
	}
	var broken []*pb.SQLObject
	for _, o := range env.Catalog().Dependents(rel.ID) {
		check := stillValid
		if o.Kind == access.KindPolicy {
			check = grant.PolicyStillValid
		}
		switch valid, err := check(ctx, env, o); {
		case err != nil && slices.Contains(inconclusiveClasses, sqlerr.Code(err)[:2]):
			return nil, sqlerr.New(sqlerr.Code(err), "could not check %s: %w", describeDependent(env.Catalog(), o), err)
		case !valid:
			broken = append(broken, o)
		}
	}
	find := object.FieldFinder(rel.Table)
	for _, n := range a.Cmds { // the CASCADE of one column does not cover the dependents of another
		c := n.GetAlterTableCmd()
		f, err := find(c.Name)
		if !cascade || c.Subtype != pg.AlterTableType_AT_DropColumn || c.Behavior == pg.DropBehavior_DROP_CASCADE || err != nil {
			continue
		}
		if i := slices.IndexFunc(broken, func(o *pb.SQLObject) bool { return env.Catalog().MayUseColumn(o, rel.ID, f.ID) }); i >= 0 {
			return nil, dependentError("column "+f.Name+" of table "+rel.Raw, describeDependent(env.Catalog(), broken[i]))
		}
	}
	return dropDependents(env, ex, "column "+dropped+" of table "+rel.Raw, broken, cascade)
}

// inconclusiveClasses are the SQLSTATE classes that say nothing about the validity of a definition: connection
// failures, conflicts, lack of resources, cancellation, system errors and internal errors.
var inconclusiveClasses = []string{"08", "40", "53", "57", "58", "XX"}
