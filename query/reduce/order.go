package reduce

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
)

// Order returns the positions of the first limit rows (all if negative) of a stable sort of b.
func Order(b *column.Batch, keys []SortKey, limit int64) []uint32 {
	rows, _ := OrderChecked(b, keys, limit, nil) // only a check can fail
	return rows
}

// OrderChecked is Order with a cancellation check, as in order.SortChecked.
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

// OrderBytes estimates the bytes that Order allocates.
func OrderBytes(rows int) int64 { return int64(rows) * order.BytesPerRow }

// candidates returns the rows that may be among the first limit ones by the first key.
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
