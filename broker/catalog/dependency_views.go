package catalog

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/sql"
)

// This file builds the views of information_schema that show which objects a view, function,
// constraint or generated column uses.

// doneInDatabase is like r.Done(nil), but fills the columns whose names end in _catalog with the
// name of the database.
func (c *Catalog) doneInDatabase(r *rowset) *column.Batch {
	constants := map[string]any{}
	for _, col := range r.def.Cols {
		if strings.HasSuffix(col.Name, "_catalog") {
			constants[col.Name] = c.src.Database()
		}
	}
	return r.Done(constants)
}

// plainViews returns the views that are not materialized.
func (s *snapshot) plainViews() []*entry {
	return slices.DeleteFunc(slices.Clone(s.entries), func(e *entry) bool { return e.kind() != "v" })
}

// relationsUsedBy returns the relations that a view or function names and whose relkind is one of
// the letters in kinds.
func (s *snapshot) relationsUsedBy(o *object, kinds string) (out []*entry) {
	for _, id := range o.Uses {
		if e := s.entryByID(id); e != nil && strings.Contains(kinds, e.kind()) {
			out = append(out, e)
		}
	}
	return out
}

// functionsUsedBy returns all overloads of the user-defined functions that a view or function calls.
func (s *snapshot) functionsUsedBy(o *object) (out []userProc) {
	for _, id := range o.Uses {
		if s.isFunction(id) {
			out = append(out, procOf(s.objects[id]))
		}
	}
	return out
}

func viewTableRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "view_schema", "view_name", "table_schema", "table_name")
	for _, v := range s.plainViews() {
		for _, e := range s.relationsUsedBy(v.view, "rv") {
			r.Add(v.namespace, v.name, e.namespace, e.name)
		}
	}
	return c.doneInDatabase(r)
}

func viewRoutineRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "specific_schema", "specific_name")
	for _, v := range s.plainViews() {
		for _, p := range s.functionsUsedBy(v.view) {
			r.Add(v.namespace, v.name, p.namespace, p.specificName())
		}
	}
	return c.doneInDatabase(r)
}

func routineTableRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name", "table_schema", "table_name")
	for _, p := range s.userProcs() {
		for _, e := range s.relationsUsedBy(p.object, "rv") {
			r.Add(p.namespace, p.specificName(), p.namespace, p.name, e.namespace, e.name)
		}
	}
	return c.doneInDatabase(r)
}

// routineSequenceRows lists the sequences that functions read in FROM. The argument of nextval is
// resolved when the function runs, so it is not a dependency.
func routineSequenceRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name", "sequence_schema", "sequence_name")
	for _, p := range s.userProcs() {
		for _, e := range s.relationsUsedBy(p.object, "S") {
			r.Add(p.namespace, p.specificName(), p.namespace, p.name, e.namespace, e.name)
		}
	}
	return c.doneInDatabase(r)
}

// routineRoutineRows builds routine_routine_usage. Its column routine_name holds the specific name
// of the called function.
func routineRoutineRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name")
	for _, p := range s.userProcs() {
		for _, called := range s.functionsUsedBy(p.object) {
			r.Add(p.namespace, p.specificName(), called.namespace, called.specificName())
		}
	}
	return c.doneInDatabase(r)
}

func viewColumnRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "view_schema", "view_name", "table_schema", "table_name", "column_name")
	for _, v := range c.snapshot().plainViews() {
		columns, err := c.columnsUsedBy(ctx, "SELECT * FROM "+visibleName(v.namespace, v.name, nil))
		if err != nil {
			return nil, err
		}
		for _, used := range columns {
			r.Add(v.namespace, v.name, used.of.namespace, used.of.name, used.name)
		}
	}
	return c.doneInDatabase(r), ctx.Canceled()
}

func routineColumnRows(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name", "table_schema", "table_name", "column_name")
	for _, p := range c.snapshot().userProcs() {
		args := make([]string, len(p.Args))
		for i, a := range p.Args {
			args[i] = "NULL::" + a.Type
		}
		call := visibleName(p.namespace, p.name, nil) + "(" + strings.Join(args, ", ") + ")"
		if p.Set {
			call = "* FROM " + call
		}
		columns, err := c.columnsUsedBy(ctx, "SELECT "+call)
		if err != nil {
			return nil, err
		}
		for _, used := range columns {
			r.Add(p.namespace, p.specificName(), p.namespace, p.name, used.of.namespace, used.of.name, used.name)
		}
	}
	return c.doneInDatabase(r), ctx.Canceled()
}

// usedColumn is a column of a table or view.
type usedColumn struct {
	of   *entry
	name string
}

// columnsUsedBy returns the columns that the body of a view or function references, given a query
// that reads only that view or function. Definitions do not store these columns, so it binds the
// query. A definition that can no longer be bound references no columns.
func (c *Catalog) columnsUsedBy(ctx *fn.Context, query string) ([]usedColumn, error) {
	list, err := sql.Parse(query, false)
	if err != nil || ctx.Canceled() != nil {
		return nil, ctx.Canceled()
	}
	own := *ctx
	own.Dialect, own.Memory = fn.Postgres, ctx.Memory.OpenScratch()
	defer own.Memory.Close()
	rec := &columnRecorder{s: c.snapshot()}
	err = plan.Interruptible(&own, func() error {
		_, err := sqlbind.Statement(&own, &list[0], plan.Options{Catalog: c, Dialect: fn.Postgres, Guard: rec})
		return err
	})
	switch {
	case err == nil:
		return rec.used, nil
	case sqlerr.Code(err) == sqlerr.OutOfMemory:
		return nil, err
	}
	return nil, ctx.Canceled()
}

// columnRecorder is a plan.Guard that allows everything, and records the columns for which the
// outermost view or function needs a privilege.
type columnRecorder struct {
	s    *snapshot
	used []usedColumn
}

// Relation implements plan.Guard.
func (rec *columnRecorder) Relation(r *plan.Relation, use plan.Use) (*plan.Restriction, error) {
	e := rec.s.byOID[r.OID]
	if len(use.Within) != 1 || e == nil || !e.isTable() && e.kind() != "v" {
		return nil, nil
	}
	return &plan.Restriction{Column: func(id uint32) bool {
		if f := fieldByID(e.table.Schema, id); f != nil && !slices.Contains(rec.used, usedColumn{e, f.Name}) {
			rec.used = append(rec.used, usedColumn{e, f.Name})
		}
		return true
	}}, nil
}

// Function implements plan.Guard.
func (*columnRecorder) Function(*plan.Function, []uint32) error { return nil }

// SideEffect implements plan.Guard.
func (*columnRecorder) SideEffect(*plan.Call, []uint32) error { return nil }

// Barrier implements plan.Guard.
func (*columnRecorder) Barrier(*plan.View) (bool, error) { return false, nil }

// MayRead implements plan.Guard.
func (*columnRecorder) MayRead([]uint32) bool { return true }

// Checked implements plan.Guard.
func (*columnRecorder) Checked() (map[uint32]string, uint64, error) { return nil, 0, nil }

// AuthorsMayRead implements plan.Guard.
func (*columnRecorder) AuthorsMayRead(*plan.View, []uint32, []uint32) bool { return true }

// constraintTableRows builds constraint_table_usage, which lists the referenced table for a foreign
// key.
func constraintTableRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "constraint_schema", "constraint_name")
	for _, e := range s.entries {
		for _, con := range s.allKeyConstraints(e) {
			of := e
			if con.to != nil {
				of = con.to
			}
			r.Add(of.namespace, of.name, e.namespace, con.name)
		}
	}
	return c.doneInDatabase(r)
}

func checkRoutineRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "constraint_schema", "constraint_name", "specific_schema", "specific_name")
	for _, e := range s.entries {
		for _, check := range e.table.Schema.Checks {
			_, functions := c.objectsOf(e, check.Expression)
			for _, oid := range functions {
				if o := s.objects[ObjectID(oid)]; o != nil {
					r.Add(e.namespace, check.Name, o.namespace, procOf(o).specificName())
				}
			}
		}
	}
	return c.doneInDatabase(r)
}

// generatedColumnRows builds column_column_usage, which lists the inputs of generated columns.
func generatedColumnRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "column_name", "dependent_column")
	for _, e := range s.entries {
		fields := e.table.Schema.Fields
		for i := range fields {
			if !ddl.Generated(&fields[i]) {
				continue
			}
			for _, input := range e.referencesOf(fields[i].Computed).columns {
				r.Add(e.namespace, e.name, fields[input-1].Name, fields[i].Name)
			}
		}
	}
	return c.doneInDatabase(r)
}
