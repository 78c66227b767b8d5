package reduce

import (
	"bytes"
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
)

// Order returns the positions of the first limit rows (all if negative) of a stable sort of b.
func Order(b *column.Batch, keys []SortKey, limit int64) []uint32 {
	rows, _ := OrderChecked(b, keys, limit, nil) // cannot fail without a check function
	return rows
}

// OrderChecked is like Order, but calls check periodically and stops if it returns an error. See
// order.SortChecked.
func OrderChecked(b *column.Batch, keys []SortKey, limit int64, check func() error) ([]uint32, error) {
	cols := make([]order.Key, len(keys))
	for i, k := range keys {
		cols[i] = order.Key{Vec: b.Cols[k.Col], Desc: k.Desc, NullsFirst: k.NullsFirst}
	}
	some, n := []uint32(nil), b.N
	if limit >= 0 && limit < int64(n)/4 && len(keys) > 0 {
		some = candidates(b, keys[0], int(limit))
		n = len(some)
		for i, k := range cols {
			cols[i].Vec = &column.Vector{}
			kernel.Gather(k.Vec, some, cols[i].Vec)
		}
	}
	o, err := order.SortChecked(n, cols, check)
	if err != nil {
		return nil, err
	}
	rows := o.Rows
	if rows == nil {
		rows = allRows(n)
	}
	if limit >= 0 && int64(n) > limit {
		rows = rows[:limit]
	}
	if some != nil {
		for i, r := range rows {
			rows[i] = some[r]
		}
	}
	return rows, nil
}

func allRows(n int) []uint32 {
	rows := make([]uint32, n)
	for i := range rows {
		rows[i] = uint32(i)
	}
	return rows
}

// OrderBytes estimates the bytes that Order allocates for one key.
func OrderBytes(rows int) int64 { return int64(rows) * order.BytesPerRow }

// FurtherKeyBytes estimates what the keys after the first add to OrderBytes, for the rows of b. Order packs each key
// into at most a word, or two if it has NULLs. With a limit, it also copies the keys of the candidates.
func FurtherKeyBytes(b *column.Batch, keys []SortKey, limit int64) int64 {
	var bits int64
	for _, k := range keys[min(1, len(keys)):] {
		t := b.Cols[k.Col].Type
		switch {
		case t.Kind() == schema.KindBool:
			bits += 2 // the value and NULL
		case len(b.Cols[k.Col].Nulls) > 0:
			bits += 2 * min(8*column.RowWidth(t), 64) // the NULL bit can push the value into the next word
		default:
			bits += min(8*column.RowWidth(t), 64)
		}
		if limit >= 0 && limit < int64(b.N)/4 {
			bits += 8 * column.RowWidth(t)
		}
	}
	return int64(b.N) * bits / 8
}

// candidates returns a superset of the top limit rows of b. It compares only a fixed-size prefix of
// the first sort key, which is cheaper than sorting all rows.
func candidates(b *column.Batch, key SortKey, limit int) []uint32 {
	if limit == 0 {
		return []uint32{}
	}
	rows := allRows(b.N)
	first, _ := kernel.OrderPrefixes(nil, b.Cols[key.Col], rows, key.Desc, key.NullsFirst)
	last := kernel.SelectUint64([][]uint64{first}, limit-1)
	out := rows[:0]
	for i, w := range first {
		if w <= last {
			out = append(out, rows[i])
		}
	}
	return out
}

// RowsBefore returns, in ascending order, the rows of b that sort strictly before row at of cutoff,
// which has the same columns. It reuses the memory of buf.
func RowsBefore(buf []uint32, b, cutoff *column.Batch, at int, keys []SortKey) []uint32 {
	tied, before := buf[:0], column.NewBitmap(b.N)
	for i := range b.N {
		tied = append(tied, uint32(i))
	}
	for _, k := range keys {
		v, c := b.Cols[k.Col], cutoff.Cols[k.Col]
		v.AbortIfCanceled()
		compare, nullCutoff, n := comparerTo(v, c, at), c.IsNull(at), 0
		for _, i := range tied {
			d, reversed := compare(i), k.Desc
			if nullCutoff || v.IsNull(int(i)) {
				reversed = k.NullsFirst
			}
			if d == 0 {
				tied[n] = i
				n++
			} else if d < 0 != reversed {
				before.Set(int(i))
			}
		}
		tied = tied[:n]
	}
	return before.Positions(0, tied[:0])
}

// comparerTo returns a function that computes kernel.CompareRows(v, i, c, at) for a row i, with
// fast paths for int64 and byte strings.
func comparerTo(v, c *column.Vector, at int) func(i uint32) int {
	switch {
	case v.Const || c.Const || v.HasNulls() || c.IsNull(at):
	case v.Kind() == schema.KindInt64:
		x := c.Int64s[at]
		return func(i uint32) int { return cmp.Compare(v.Int64s[i], x) }
	case kernel.SortsBytewise(v.Type):
		x := c.Bytes(at)
		return func(i uint32) int { return bytes.Compare(v.Data[v.Offsets[i]:v.Offsets[i+1]], x) }
	}
	return func(i uint32) int { return kernel.CompareRows(v, int(i), c, at) }
}
