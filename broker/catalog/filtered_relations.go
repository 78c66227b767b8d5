package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// batchIterator returns the next batch of a relation, or nil at the end.
type batchIterator = func() (*column.Batch, error)

// filteredBuilder starts a scan that may omit the rows about tables that are not in names.
type filteredBuilder func(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) batchIterator

// filteredRelations is like liveRelations, for the relations whose rows are computed from segments. A
// query about one table thus does not pay for the segments of the others.
var filteredRelations = map[string]filteredBuilder{
	"pg_catalog.pg_stat_user_tables": inOneBatch(statTableRows),
	"pg_catalog.pg_stat_all_tables":  inOneBatch(statTableRows),
	"system.tables":                  inOneBatch(systemTables),
	"system.keys":                    inOneBatch(systemKeys),
	"system.lineage":                 inOneBatch(systemLineage),
	"system.segments":                systemSegments,
	"system.ingestion_errors":        systemErrors,
	"system.json_paths":              systemJSONPaths,
}

func inOneBatch(build func(*Catalog, *fn.Context, *relationDef, nameFilter) (*column.Batch, error)) filteredBuilder {
	return func(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) batchIterator {
		done := false
		return func() (*column.Batch, error) {
			if done {
				return nil, nil
			}
			done = true
			return build(c, ctx, d, names)
		}
	}
}

// filteredRows returns the plan.Virtual.Where of d, or nil if d does not use its scan's predicate.
func (c *Catalog) filteredRows(d *relationDef) func(*fn.Context, []int, plan.Expr) (batchIterator, error) {
	build := filteredRelations[d.Schema+"."+d.Name]
	if build == nil {
		return c.auditRows(d)
	}
	return func(ctx *fn.Context, _ []int, filter plan.Expr) (batchIterator, error) {
		privileges, next := sessionPrivileges(ctx), build(c, ctx, d, nameFilterOf(d, filter))
		if seesAllRows(privileges, d) {
			return next, nil
		}
		return func() (*column.Batch, error) {
			rows, err := next()
			if rows == nil || err != nil {
				return nil, err
			}
			return c.visibleRows(privileges, d, rows), nil
		}, mayScan(privileges, d)
	}
}

// nameFilter is a set of table names. The nil filter has all names.
type nameFilter map[string]bool

func (f nameFilter) has(name string) bool { return f == nil || f[name] }

// hasTable reports whether f has the name of t, with or without its _OFFLINE or _REALTIME suffix.
func (f nameFilter) hasTable(t *schema.Table) bool { return f.has(t.Name) || f[t.NameWithType()] }

// nameFilterOf returns the names to which a conjunct of filter restricts a column of d that names a table.
func nameFilterOf(d *relationDef, filter plan.Expr) nameFilter {
	for _, cond := range plan.Conjuncts(filter) {
		arg, values := equalityList(cond)
		ref, ok := arg.(*plan.ColRef)
		if !ok || ref.Index >= len(d.Cols) {
			continue
		}
		if col := d.Cols[ref.Index].Name; col == "table_name" || col == "base_table_name" || col == "relname" {
			names := nameFilter{}
			for i := range values.N {
				names[string(values.Value(i).B)] = true
			}
			return names
		}
	}
	return nil
}

// equalityList splits "arg = constant" or "arg IN (constants)". arg is nil for other predicates.
func equalityList(cond plan.Expr) (arg plan.Expr, values *column.Vector) {
	switch e := cond.(type) {
	case *plan.In:
		if !e.Negated {
			return e.Arg, e.List
		}
	case *plan.Call:
		for side := 0; side < 2 && len(e.Args) == 2 && e.Fn.Name == "="; side++ {
			if k, ok := e.Args[side].(*plan.Const); ok {
				return e.Args[1-side], column.NewConst(k.Value, 1)
			}
		}
	}
	return nil, nil
}
