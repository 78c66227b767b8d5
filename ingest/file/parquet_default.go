package file

import (
	"errors"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// defaultOf returns the value, as a column of one row, that rows without one have in a
// field; nil for NULL.
func defaultOf(f *schema.Field, opt decode.Options) (*column.Vector, error) {
	if opt.FillDefault == nil || !opt.FillDefault(f) {
		return nil, nil
	}
	fl, err := decode.NewFiller(f, opt)
	if err != nil {
		return nil, err
	}
	if reason := fl.Null(); reason != "" {
		return nil, errors.New(reason)
	}
	return fl.Finish(), nil
}

// fillNulls gives f runs that have a value in the place of each NULL.
func fillNulls(value *column.Vector, f func(*column.Encoded) error) func(*column.Encoded) error {
	return func(e *column.Encoded) error {
		nulls := e.Nulls
		if e.IDs == nil {
			nulls = e.Values.Nulls
		}
		if !nulls.Any() {
			return f(e)
		}
		// The result stays dictionary-encoded: expanding it could multiply its size.
		out := &column.Encoded{N: e.N, Values: column.New(value.Type, e.Values.N+1), IDs: make([]uint32, e.N)}
		for i := range e.Values.N {
			if e.Values.IsNull(i) {
				out.Values.AppendFrom(value, 0)
			} else {
				out.Values.AppendFrom(e.Values, i)
			}
		}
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
		if value.Type.List { // Readers expect lists without a dictionary.
			lists := column.New(value.Type, e.N)
			out.AppendTo(lists)
			out = &column.Encoded{N: e.N, Values: lists}
		}
		return f(out)
	}
}
