package catalog

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// rowset builds the rows of a virtual relation. The columns named in newRowset get a value for each
// row. Every other column has the same constant in all rows.
type rowset struct {
	def   *relationDef
	batch column.Batch
	vary  []*column.Vector // vectors of the named columns; nil if the query does not read the column
	// checkedBytes is the size of the vectors when the limits were last checked.
	checkedBytes int64
}

// newRowset returns an empty rowset for def. names lists the columns whose values are passed to
// Add, in that order. Done fills in the other columns.
func newRowset(def *relationDef, names ...string) *rowset {
	r := &rowset{def: def}
	r.batch.Cols = make([]*column.Vector, len(def.Cols))
	for _, n := range names {
		i, ok := def.Index[n]
		if !ok {
			panic("catalog: " + def.Name + " has no column " + n)
		}
		var v *column.Vector
		if def.skip == nil || !def.skip[i] {
			v = column.New(def.Cols[i].Type, 0)
		}
		r.batch.Cols[i] = v
		r.vary = append(r.vary, v)
	}
	return r
}

// Add checks the limits of an interruptible build after this many rows or bytes. A relation such as column_privileges
// has a row for each combination of several kinds of objects, one row of pg_views can take a megabyte, and a short row
// can take milliseconds.
const rowsPerCheck, bytesPerCheck = 64, 1 << 20

// Add appends a row: a value for each of the named columns. A costly value can be passed as a func() string or
// a func() any, which is called only if the query reads the column.
func (r *rowset) Add(vals ...any) {
	bytes := int64(0)
	for i, v := range r.vary {
		if v != nil {
			v.Append(valueOf(v.Type, vals[i]))
			bytes += v.MemoryBytes()
		}
	}
	if r.batch.N++; r.batch.N%rowsPerCheck == 0 || bytes > r.checkedBytes+bytesPerCheck {
		r.checkLimits(bytes)
	}
}

// checkLimits aborts the build if it is canceled, or if rows of the given size are too large.
func (r *rowset) checkLimits(bytes int64) {
	r.checkedBytes = bytes
	// Statements share the rows, so the pool limits them, and not the memory_limit of the statement that builds them.
	ctx := plan.Current()
	if pool := ctx.Account().Pool(); pool != nil && bytes > pool.Size()/3 {
		sqlerr.Abort(sqlerr.New(sqlerr.OutOfMemory, "out of memory: %s.%s has too many rows", r.def.Schema, r.def.Name))
	}
	if err := ctx.Canceled(); err != nil {
		sqlerr.Abort(err)
	}
}

// Len returns the number of rows added.
func (r *rowset) Len() int { return r.batch.N }

// Done returns the batch. The remaining columns are filled from constants, or with NULL.
func (r *rowset) Done(constants map[string]any) *column.Batch {
	for i, v := range r.batch.Cols {
		if v != nil {
			continue
		}
		c := r.def.Cols[i]
		r.batch.Cols[i] = column.NewConst(valueOf(c.Type, constants[c.Name]), r.batch.N)
	}
	return &r.batch
}

// emptyBatch returns a batch with the columns of def and no rows.
func emptyBatch(def *relationDef) *column.Batch { return newRowset(def).Done(nil) }

// valueOf converts a Go value to type t. nil becomes NULL.
func valueOf(t schema.Type, x any) column.Value {
	v := column.Value{Type: t}
	switch x := x.(type) {
	case nil:
		v.Null = true
	case bool:
		if x {
			v.I = 1
		}
	case int:
		return numberValue(t, int64(x))
	case int16:
		return numberValue(t, int64(x))
	case int32:
		return numberValue(t, int64(x))
	case int64:
		return numberValue(t, x)
	case uint32:
		return numberValue(t, int64(x))
	case uint64:
		return numberValue(t, int64(x))
	case float32:
		v.F = float64(x)
	case float64:
		v.F = x
	case string:
		v.B = []byte(x)
	case func() any:
		return valueOf(t, x())
	case func() string:
		v.B = []byte(x())
	case []byte:
		v.B = x
		v.Null = x == nil
	case column.Interval:
		v.Iv = x
	case time.Time:
		v.I, v.Null = x.UnixMicro(), x.IsZero()
	case []string:
		v.List = listOf(t, len(x), func(i int) any { return x[i] })
	case []int16:
		v.List = listOf(t, len(x), func(i int) any { return x[i] })
	case []uint32:
		v.List = listOf(t, len(x), func(i int) any { return x[i] })
	}
	return v
}

// numberValue converts an integer to type t.
func numberValue(t schema.Type, x int64) column.Value {
	switch t.Kind() {
	case schema.KindFloat32, schema.KindFloat64:
		return column.FloatValue(t, float64(x))
	case schema.KindDecimal:
		return column.Value{Type: t, D: column.DecimalFromInt64(x, 0)}
	}
	return column.IntValue(t, x)
}

func listOf(t schema.Type, n int, at func(i int) any) *column.Vector {
	elems := column.New(t.Elem(), n)
	for i := range n {
		elems.Append(valueOf(t.Elem(), at(i)))
	}
	return elems
}
