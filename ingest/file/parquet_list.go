package file

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
)

// readLists emits the requested rows of a column of lists. A page may end within a row, so a list
// is complete only when the next one begins or the chunk ends.
func (r *chunkReader) readLists(ctx context.Context) error {
	d, list := &r.pages, r.col.node
	out := column.New(r.p.schema.Fields[r.field].Type, 0)
	// row is the number of the row being read, and first is the number of the first row buffered in
	// out.
	row, first := int64(-1), r.from
	null := false
	// endRow closes the list being read, and emits out when it is large or complete.
	endRow := func() error {
		if row < r.from {
			return nil
		}
		out.Offsets = append(out.Offsets, uint32(out.Elems.N))
		if out.N++; null {
			out.SetNull(out.N - 1)
		}
		if row+1 < r.to && heldBytes(out) < targetBatchBytes {
			return nil
		}
		run := out.Slice(0, out.N)
		if err := r.checkNulls(run.Nulls, 0, run.N, first); err != nil {
			return err
		}
		out, first = column.New(out.Type, 0), row+1
		return r.emit(&column.Encoded{N: run.N, Values: run})
	}
	limit, reserved := targetBatchBytes+r.p.in.recordLimit(), 0
	for {
		if ok, err := r.nextPage(ctx, 0); err != nil {
			return err
		} else if !ok {
			break
		}
		values, bad, err := r.values()
		if err != nil {
			return err
		}
		present := 0
		for i, rep := range d.Reps {
			def := int(d.Defs[i])
			if rep == 0 {
				if err := endRow(); err != nil {
					return err
				}
				if row++; row == r.p.file.Groups[r.group] {
					return corruptf("column chunk has more lists than the %d rows of its row group", row)
				} else if row == r.to {
					return nil
				}
				null = def < list.Def
			} else if row < 0 {
				return corruptf("list element appears before the first list")
			}
			at := uint32(present)
			if def == d.Leaf.MaxDef {
				if present++; d.ByID {
					at = d.IDs[at]
				}
			}
			switch {
			case row < r.from:
			case def == d.Leaf.MaxDef:
				if bad.Get(int(at)) {
					if err := r.reject(row, r.reason(at)); err != nil {
						return err
					}
				}
				out.Elems.AppendFrom(values, int(at))
			case def > list.Def:
				out.Elems.AppendNull()
			}
			if held := heldBytes(out.Elems); held > reserved {
				if held > limit {
					return tooLarge("a list", r.p.in.recordLimit())
				}
				reserved = min(2*held, limit)
				if err := d.Budget.Memory.Reserve(useRow, reserved); err != nil {
					return err
				}
			}
		}
	}
	if row+1 < r.p.file.Groups[r.group] {
		return corruptf("column chunk ends after %d of %d lists", row+1, r.p.file.Groups[r.group])
	}
	return endRow()
}

// heldBytes estimates the memory that the values of a vector take.
func heldBytes(v *column.Vector) int {
	n := valueBytes*v.N + len(v.Data)
	if v.Elems != nil {
		n += valueBytes*v.Elems.N + len(v.Elems.Data)
	}
	return n
}
