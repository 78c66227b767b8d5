package file

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
)

// readLists emits the requested rows of a column of lists. A page may end within a row, so a list
// is complete only when the next one begins or the chunk ends.
func (r *chunkReader) readLists(ctx context.Context) error {
	d, list := &r.pages, r.col.node
	out := column.New(r.p.schema.Fields[r.field].Type, 0)
	row := int64(-1) // the row being read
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
		if err := r.check(row, null, nil, 0); err != nil || row+1 < r.to && decode.VectorBytes(out) < targetBatchBytes {
			return err
		}
		run := out.Slice(0, out.N)
		out = column.New(out.Type, 0)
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
			case def == d.Leaf.MaxDef && r.byValue:
				if err := r.appendValue(ctx, out.Elems, row, at); err != nil {
					return err
				}
			case def == d.Leaf.MaxDef:
				if err := r.check(row, false, bad, at); err != nil {
					return err
				}
				out.Elems.AppendFrom(values, int(at))
			case def > list.Def:
				out.Elems.AppendNull()
			}
			if held := decode.VectorBytes(out.Elems); held > reserved {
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
