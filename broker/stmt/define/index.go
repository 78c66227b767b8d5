package define

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// indexesOf yields the indexes that CREATE INDEX made for a table, with their definitions.
func indexesOf(env *stmt.Env, table uint32) iter.Seq2[*pb.SQLObject, *ddl.Index] {
	return func(yield func(*pb.SQLObject, *ddl.Index) bool) {
		for _, o := range env.Catalog().Objects() {
			x := &ddl.Index{}
			if o.Kind == catalog.KindIndex && len(o.Uses) > 0 && o.Uses[0] == table && json.Unmarshal(o.Definition, x) == nil && !yield(o, x) {
				return
			}
		}
	}
}

// dropOrphanedIndexes returns commands that drop the indexes on dropped columns and those that have
// become constraints, and removes these indexes from t's config.
func dropOrphanedIndexes(env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) (cmds []*pb.Command) {
	var kept []*ddl.Index
	dropped := map[*ddl.Index]string{}
	for o, x := range indexesOf(env, rel.ID) {
		// Drop only the indexes that lose a column in this statement and had not lost one before.
		orphaned := x.UsesDroppedColumn(t.Schema) && !x.UsesDroppedColumn(rel.Table.Schema)
		// Only the schema has the expressions of a unique index, and it loses them with their columns.
		named := func(u schema.UniqueIndex) bool { return u.Name == catalog.BaseName(o.Name) }
		orphaned = orphaned || slices.ContainsFunc(rel.Table.Schema.UniqueIndexes, named) && !slices.ContainsFunc(t.Schema.UniqueIndexes, named)
		if !orphaned && !slices.Contains(t.AdoptedIndexes, catalog.BaseName(o.Name)) {
			kept = append(kept, x)
			continue
		}
		dropped[x], cmds = catalog.BaseName(o.Name), append(cmds, ddl.DropObject(o))
	}
	t.DropIndexes(dropped, kept)
	return cmds
}

// searchedSchemas returns the schemas in which to look for an index, given the qualifier of its name
// or "".
func searchedSchemas(env *stmt.Env, qualifier string) []string {
	if qualifier != "" {
		return []string{qualifier}
	}
	return append(env.Settings.SearchPath(), schema.PublicSchema)
}

// indexNamed finds an index by its name.
func indexNamed(env *stmt.Env, schemaName, name string) *pb.SQLObject {
	for _, space := range searchedSchemas(env, schemaName) {
		if o := env.Catalog().ObjectNamed(catalog.KindIndex, schema.JoinSchema(space, name)); o != nil {
			return o
		}
	}
	return nil
}

// tableOfKeyIndex returns the table whose primary key or unique constraint has the index v, or nil. The caller
// must have tried indexNamed first.
func tableOfKeyIndex(env *stmt.Env, v *pg.RangeVar) *catalog.ResolvedRelation {
	for _, space := range searchedSchemas(env, v.Schemaname) {
		if rel := env.Catalog().ByID(env.Catalog().TableOfIndex(space, v.Relname)); rel != nil && rel.Table != nil {
			return rel
		}
	}
	return nil
}

// isNameTaken reports whether a schema has an index, table, view or sequence with the given name. As in
// PostgreSQL, they share one namespace.
func isNameTaken(env *stmt.Env, space, name string) bool {
	return env.Catalog().HasRelation(space, name) || env.Catalog().TableOfIndex(space, name) != 0
}

// createIndex executes CREATE INDEX.
func createIndex(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	x := p.Parsed.Node.GetIndexStmt()
	if err := env.Authz.CheckTableSize(len(x.IndexParams)+len(x.IndexIncludingParams), 0); err != nil {
		return "", err
	}
	return "CREATE INDEX", retryChange(ctx, env, ex, func(retried bool) error { return addIndex(ctx, env, ex, x, retried) })
}

func addIndex(ctx context.Context, env *stmt.Env, ex *stmt.Execution, x *pg.IndexStmt, retried bool) error {
	rel, err := object.RequireRelation(ctx, env, x.Relation)
	if err == nil {
		err = env.Authz.CheckAlter(rel, false)
	}
	switch {
	case err != nil:
		return err
	case rel.Temporary:
		return createTemporaryIndex(env, ex, rel, x)
	case rel.Store != nil && !rel.Live:
		rel = rel.Storage()
	case rel.Object != nil && rel.Object.Kind == catalog.KindMaterialized:
		text := "the index has no effect because this view is stored pre-aggregated in the segments of its table"
		if x.Unique {
			text += ", and REFRESH … CONCURRENTLY does not require an index"
		}
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, text)
		return nil
	case rel.Object != nil:
		return sqlerr.New(sqlerr.WrongObjectType, "%q is not a table", x.Relation.Relname)
	}
	name := x.Idxname
	if name == "" {
		name = indexName(env, rel, x)
	}
	space, _ := schema.SplitSchema(rel.Raw)
	at, err := object.ResolveNewName(env, cmp.Or(space, schema.PublicSchema), name, -1)
	if err != nil {
		return err
	}
	if env.Catalog().ObjectNamed(catalog.KindIndex, at.Raw) != nil || isNameTaken(env, space, name) {
		if x.IfNotExists {
			ex.NoticeSkipped("relation", name, true)
			return nil
		}
		return ddl.DuplicateRelationError(name)
	}
	t, err := object.OpenTable(env, ex, rel.Table)
	if err != nil {
		return err
	}
	defer object.ReportNotices(ex, t)
	index, err := t.CreateIndex(x, name)
	if err != nil {
		return err
	}
	if x.Unique {
		err = bindUniqueIndexes(ctx, env, t, rel.Table)
	} else if err = checkIndexExpressions(ctx, env, rel.Table, index.Parts, index.Where); err == nil {
		index.Parts, index.Where, err = rewriteIndexExpressions(ctx, env, rel.Table, index.Parts, index.Where)
	}
	if err != nil {
		return err
	}
	offline, err := editOffline(env, ex, rel, func(t *ddl.Table) error { _, err := t.CreateIndex(x, name); return err })
	if err != nil {
		return err
	}
	change := tableChange{env: env, ex: ex, verb: "CREATE UNIQUE INDEX", rel: rel, next: t, retried: retried}
	return env.Txn.Atomically(ctx, func() error {
		// The controller checks each step together with the earlier ones. The name comes first, so that a
		// concurrent change of the table is not reported as a duplicate name.
		if err := object.Create(ctx, env, ex, catalog.KindIndex, at, index, []uint32{rel.ID}, sqlerr.DuplicateTable); err != nil {
			return err
		}
		if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, offline...); err != nil {
			return err
		}
		return change.apply(ctx)
	})
}

// recheckIndexes checks the expressions of the indexes in which the new definition t changes the type of a column.
// An invalid one would keep a dump of the table from being restored.
func recheckIndexes(ctx context.Context, env *stmt.Env, rel *catalog.ResolvedRelation, t *ddl.Table) error {
	old, next := rel.Table.Schema, &schema.Table{Name: t.Schema.Name, Schema: t.Schema, Config: rel.Table.Config}
	retyped := func(id uint32) bool {
		return old.Fields[old.IndexID(id)].Type != t.Schema.Fields[t.Schema.IndexID(id)].Type
	}
	for o, x := range indexesOf(env, rel.ID) {
		if x.UsesDroppedColumn(t.Schema) || !slices.ContainsFunc(slices.Collect(maps.Values(x.Names)), retyped) {
			continue
		}
		current := x.ExpressionIndex(t.Schema, o.Name)
		if err := checkIndexExpressions(ctx, env, next, current.Parts, current.Where); err != nil {
			return err
		}
	}
	return nil
}

// checkIndexExpressions checks that the keys and the predicate of an index are expressions over one
// row.
func checkIndexExpressions(ctx context.Context, env *stmt.Env, table *schema.Table, parts []string, predicate string) error {
	for _, part := range parts {
		e, err := constraint.CompileRowExpr(ctx, env, table, part, "an index")
		if err != nil {
			return err
		}
		if len(e.Fields) == 0 {
			return sqlerr.New("42P17", "index expression %s does not reference any column", part)
		}
	}
	if predicate == "" {
		return nil
	}
	where, err := constraint.CompileRowExpr(ctx, env, table, predicate, "an index")
	if err == nil && where.Expr.Type() != schema.Bool {
		err = sqlerr.New(sqlerr.DatatypeMismatch, "argument of WHERE must be type boolean, not type %s", where.Expr.Type())
	}
	return err
}

// indexName generates an index name as PostgreSQL does.
func indexName(env *stmt.Env, rel *catalog.ResolvedRelation, x *pg.IndexStmt) string {
	space, _ := schema.SplitSchema(rel.Raw)
	var parts []string
	for _, n := range slices.Concat(x.IndexParams, x.IndexIncludingParams) {
		part := n.GetIndexElem().Name
		if f := n.GetIndexElem().Expr.GetFuncCall(); f != nil {
			part = f.Funcname[len(f.Funcname)-1].GetString_().GetSval()
		}
		parts = append(parts, cmp.Or(part, "expr"))
	}
	return pgname.Unused(rel.Raw, strings.Join(parts, "_"), "idx", func(name string) bool { return isNameTaken(env, space, name) })
}

// dropIndex removes an index from its table's definition, and drops its catalog object.
func dropIndex(ctx context.Context, env *stmt.Env, ex *stmt.Execution, o *pb.SQLObject, cascade bool) error {
	var own ddl.Index
	if err := json.Unmarshal(o.Definition, &own); err != nil {
		return err
	}
	var others []*ddl.Index
	for other, x := range indexesOf(env, o.Uses[0]) {
		if other.Id != o.Id {
			others = append(others, x)
		}
	}
	rel := env.Catalog().ByTableID(o.Uses[0])
	if rel == nil {
		return sqlerr.New(sqlerr.UndefinedTable, "the table of index %q does not exist", o.Name)
	}
	var referrers []*pb.Command
	cmds, err := editHybrid(env, ex, rel, func(t *ddl.Table) (err error) {
		dropped := map[*ddl.Index]string{&own: catalog.BaseName(o.Name)}
		if err = t.Cascade(cascade, func() error { t.DropIndexes(dropped, others); return nil }); err == nil {
			referrers, err = cascadeToReferrers(env, ex, rel, t)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := object.Apply(ctx, env, ex, sqlerr.SerializationFailure, append(referrers, cmds...)...); err != nil {
		return err
	}
	return object.Apply(ctx, env, ex, ddl.DependentObjects, ddl.DropObject(o))
}
