package logical

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// rowID returns the ctid expression, a stable identifier made of the partition and the sequence
// number, or of the number of a loaded row. Temporary tables use their own row numbers. It returns
// nil for relations without row numbers.
func (r *Relation) rowID(loc int) plan.Expr {
	var args []plan.Expr
	switch {
	case r.Table.Table == nil:
		row := slices.IndexFunc(r.Cols, func(c relationColumn) bool { return c.Pseudo == "_row" })
		if row < 0 {
			return nil
		}
		args = []plan.Expr{&plan.Const{Value: column.IntValue(schema.Int32, schema.WritePartition)}, r.Ref(row, loc),
			&plan.Const{Value: column.NullValue(schema.Int64)}}
	case r.Target && r.Table.Table.Model() == schema.ModelTemporal && r.Table.Table.Temporal().ValidTo != "":
		// A later write can split a row's period in two. Both parts keep the sequence number, so a
		// statement that selected its target by ctid would change both.
		return nil
	default:
		for _, name := range []string{"_partition", "_seq", "$loadedRow"} {
			c, _ := r.PseudoColumn(name)
			args = append(args, r.Ref(c, loc))
		}
	}
	f, _, err := builtins.Resolve(sysfn.RowIDName, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // the overload always exists
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}
}

// temporalColumns are the pseudocolumns of temporal tables, except _valid_from and _valid_to, whose
// type depends on the table.
var temporalColumns = map[string]schema.Type{
	"_sys_from": schema.Int64, "_sys_to": schema.Int64, // commit numbers; _sys_to is NULL for a current version
	"_sys_from_at": schema.TimestampTZ, "_sys_to_at": schema.TimestampTZ, // commit timestamps
	"_asserted_at": schema.TimestampTZ, "_commit": schema.Int64, "_op": schema.Int32,
}

// pseudoColumn returns the type of a pseudo column of a table.
func pseudoColumn(t *schema.Table, name string) (schema.Type, bool) {
	if typ, ok := pseudoColumns[name]; ok {
		return typ, true
	}
	if t.Model() != schema.ModelTemporal {
		return schema.Type{}, false
	}
	if name == "_valid_from" || name == "_valid_to" {
		return t.ValidType(), true
	}
	typ, ok := temporalColumns[name]
	return typ, ok
}

// IsPseudoColumn reports whether t has a pseudocolumn with the given name.
func IsPseudoColumn(t *schema.Table, name string) bool {
	_, ok := pseudoColumn(t, name)
	return ok
}

// pseudoColumns exist on every stored table without being in its schema.
var pseudoColumns = map[string]schema.Type{
	"_segment":   schema.Text,
	"_partition": schema.Int32,
	"_seq":       schema.Int64,
	"_row":       schema.Int64, // row number: _seq, or the position within the segment for a batch-loaded row
	// $loadedRow is the table-wide number of a row whose _seq is NULL, and NULL for other rows.
	"$loadedRow": schema.Int64,
}

// UsesPositions reports whether the client can see a value that depends on the position of a row in its segment.
func (r *Relation) UsesPositions(uses UseCounts) bool {
	for i, c := range r.Cols {
		if (c.Pseudo == "_row" || c.Pseudo == "$loadedRow") && !c.Unmasked && uses.Count(r, i) > 0 {
			return true
		}
	}
	return false
}

// SystemColumn returns one of PostgreSQL's system columns, or nil. The transaction columns are
// constants that describe a frozen row.
func (r *Relation) SystemColumn(name string, loc int) plan.Expr {
	if r.Table == nil {
		return nil
	}
	switch strings.ToLower(name) {
	case "ctid":
		return r.rowID(loc)
	case "tableoid":
		return &plan.Const{Value: column.IntValue(schema.OID, int64(r.Table.OID))}
	case "xmin", "xmax":
		const frozen = 2
		x := int64(frozen)
		if strings.ToLower(name) == "xmax" {
			x = 0
		}
		return &plan.Const{Value: column.IntValue(schema.Type{ID: schema.TypeXID}, x)}
	case "cmin", "cmax":
		return &plan.Const{Value: column.IntValue(schema.Type{ID: schema.TypeCID}, 0)}
	}
	return nil
}
