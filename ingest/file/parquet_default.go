package file

import (
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// resolveNull sets what a NULL in the file becomes, or the reason for rejecting it.
func (c *parquetColumn) resolveNull(f *schema.Field, opt decode.Options) error {
	fill, err := decode.NewFiller(f, opt)
	if err != nil {
		return err
	}
	if c.required = fill.Null(); c.required == "" && !fill.Finish().IsNull(0) {
		c.defaultValue = fill.Finish()
	}
	return nil
}

// fillNulls wraps f so that each NULL is replaced by value.
func fillNulls(value *column.Vector, f func(*column.Encoded) error) func(*column.Encoded) error {
	return func(e *column.Encoded) error {
		nulls := e.Nulls
		if e.IDs == nil {
			nulls = e.Values.Nulls
		}
		if !nulls.Any() {
			return f(e)
		}
		// The code below copies the dictionary and appends the default to it. Expand the rows
		// instead for lists, which readers expect without a dictionary, and when the dictionary has
		// at least as many entries as there are rows, unless expanding would take too much memory.
		if value.Type.List || e.Values.N >= e.N && expandedBytes(e) <= targetBatchBytes {
			return f(expandWithDefault(e, nulls, value))
		}
		out := expandWithDefault(&column.Encoded{N: e.Values.N, Values: e.Values}, e.Values.Nulls, value)
		out.N, out.IDs = e.N, make([]uint32, e.N)
		out.Values.AppendFrom(value, 0)
		for i := range out.IDs {
			switch {
			case nulls.Get(i):
				out.IDs[i] = uint32(e.Values.N)
			case e.IDs != nil:
				out.IDs[i] = e.IDs[i]
			default:
				out.IDs[i] = uint32(i)
			}
		}
		return f(out)
	}
}

// expandWithDefault returns the rows of e without a dictionary, with value in place of each NULL.
func expandWithDefault(e *column.Encoded, nulls column.Bitmap, value *column.Vector) *column.Encoded {
	out := column.New(value.Type, e.N)
	for i := range e.N {
		if nulls.Get(i) {
			out.AppendFrom(value, 0)
		} else {
			out.AppendFrom(e.Values, int(valueIndex(e, i)))
		}
	}
	return &column.Encoded{N: e.N, Values: out}
}
