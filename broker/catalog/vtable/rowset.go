package vtable

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Rowset builds the rows of a virtual relation. The columns named in NewRowset get a value for each
// row. Every other column has the same constant in all rows.
type Rowset struct {
	def   *Def
	batch column.Batch
	vary  []*column.Vector // vectors of the named columns; nil if the query does not read the column
}

// NewRowset returns an empty Rowset for def. names lists the columns whose values are passed to
// Add, in that order. Done fills in the other columns.
func NewRowset(def *Def, names ...string) *Rowset {
	r := &Rowset{def: def}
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

// Add appends a row: a value for each of the named columns.
func (r *Rowset) Add(vals ...any) {
	for i, v := range r.vary {
		if v != nil {
			v.Append(valueOf(v.Type, vals[i]))
		}
	}
	r.batch.N++
}

// Len returns the number of rows added.
func (r *Rowset) Len() int { return r.batch.N }

// Done returns the batch. The remaining columns are filled from constants, or with NULL.
func (r *Rowset) Done(constants map[string]any) *column.Batch {
	for i, v := range r.batch.Cols {
		if v != nil {
			continue
		}
		c := r.def.Cols[i]
		r.batch.Cols[i] = column.NewConst(valueOf(c.Type, constants[c.Name]), r.batch.N)
	}
	return &r.batch
}

// Empty returns a batch with the columns of def and no rows.
func Empty(def *Def) *column.Batch { return NewRowset(def).Done(nil) }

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
		return Number(t, int64(x))
	case int16:
		return Number(t, int64(x))
	case int32:
		return Number(t, int64(x))
	case int64:
		return Number(t, x)
	case uint32:
		return Number(t, int64(x))
	case uint64:
		return Number(t, int64(x))
	case float32:
		v.F = float64(x)
	case float64:
		v.F = x
	case string:
		v.B = []byte(x)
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

// Number converts an integer to type t.
func Number(t schema.Type, x int64) column.Value {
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
