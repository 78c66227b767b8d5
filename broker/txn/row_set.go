package txn

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// RowSet are rows that a statement takes away, by their segments.
type RowSet struct {
	N         int64
	BySegment map[string]*roaring.Bitmap
	last      string // the segment of the latest row, and its rows
	rows      *roaring.Bitmap
}

// Add takes the rows of a batch, which are named by its first two columns. It returns those
// that were not there yet: a join may find a row several times, and it counts once.
func (g *RowSet) Add(b *column.Batch) *column.Batch {
	var again []int
	for i := range b.N {
		if !g.AddRow(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) {
			again = append(again, i)
		}
	}
	g.N += int64(b.N - len(again))
	if len(again) == 0 {
		return b
	}
	return b.Where(func(i int) bool {
		if len(again) == 0 || again[0] != i {
			return true
		}
		again = again[1:]
		return false
	})
}

func (g *RowSet) AddRow(segment []byte, row int64) bool {
	if g.rows == nil || string(segment) != g.last {
		g.last = string(segment)
		if g.rows = g.BySegment[g.last]; g.rows == nil {
			if g.BySegment == nil {
				g.BySegment = map[string]*roaring.Bitmap{}
			}
			g.rows = roaring.New()
			g.BySegment[g.last] = g.rows
		}
	}
	return row <= math.MaxUint32 && g.rows.CheckedAdd(uint32(row))
}

// Has tells whether a row goes; nil has none.
func (g *RowSet) Has(segment []byte, row int64) bool {
	if g == nil || row > math.MaxUint32 {
		return false
	}
	rows := g.BySegment[string(segment)]
	return rows != nil && rows.Contains(uint32(row))
}

// Encode returns the rows as a commit names them. blocks are those that the transaction has
// written to the table: servers show them as segments named after the first of a run.
func (g *RowSet) Encode(blocks []*pb.WriteBlock) (out []*pb.DeadRows, err error) {
	for i, b := range blocks {
		rows := g.BySegment[api.PrivateSegment(b.Id)]
		if rows == nil {
			continue
		}
		delete(g.BySegment, api.PrivateSegment(b.Id))
		for _, b := range blocks[i:] {
			if out, err = appendDead(out, b.Id, below(rows, b.Rows)); err != nil {
				return nil, err
			}
			if rows = roaring.AddOffset64(rows, -int64(b.Rows)); rows.IsEmpty() {
				break
			}
		}
	}
	for name, rows := range g.BySegment {
		if out, err = appendDead(out, name, rows); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// below returns the rows below n.
func below(rows *roaring.Bitmap, n uint64) *roaring.Bitmap {
	out := rows.Clone()
	out.RemoveRange(n, 1<<32)
	return out
}

func appendDead(out []*pb.DeadRows, name string, rows *roaring.Bitmap) ([]*pb.DeadRows, error) {
	if rows.IsEmpty() {
		return out, nil
	}
	rows.RunOptimize()
	raw, err := rows.ToBytes()
	if err != nil {
		return nil, sqlerr.New(sqlerr.InternalError, "invalid row numbers: %w", err)
	}
	return append(out, &pb.DeadRows{Segment: name, Rows: raw}), nil
}

// ReadSet are rows that a transaction counts on, by table.
type ReadSet map[uint32]*RowSet

// Add notes rows by their segments and numbers; NULL is a row that an outer join did not find.
func (h *ReadSet) Add(table uint32, segments, rows *column.Vector) {
	for i := range segments.N {
		if !segments.IsNull(i) {
			h.AddRow(table, segments.Value(i).B, rows.Value(i).I)
		}
	}
}

func (h *ReadSet) AddRow(table uint32, segment []byte, row int64) {
	if *h == nil {
		*h = ReadSet{}
	}
	if (*h)[table] == nil {
		(*h)[table] = &RowSet{}
	}
	(*h)[table].AddRow(segment, row)
}

// Merge adds the rows of others.
func (h *ReadSet) Merge(others ReadSet) {
	for table, rows := range others {
		for segment, list := range rows.BySegment {
			for _, row := range list.ToArray() {
				h.AddRow(table, []byte(segment), int64(row))
			}
		}
	}
}

// Changes tell a commit which rows are held. Those that the transaction wrote itself are its own.
func (h ReadSet) Changes() (out []Change, err error) {
	for _, table := range slices.Sorted(maps.Keys(h)) {
		var held []*pb.DeadRows
		for _, segment := range slices.Sorted(maps.Keys(h[table].BySegment)) {
			if strings.HasPrefix(segment, api.PrivateSegment("")) {
				continue
			}
			if held, err = appendDead(held, segment, h[table].BySegment[segment]); err != nil {
				return nil, err
			}
		}
		if len(held) > 0 {
			out = append(out, Change{Table: table, Held: held})
		}
	}
	return out, nil
}

// addReadSet makes the rows that a transaction holds a part of what it commits, before all else: it may
// have changed or dropped their tables since.
func (tx *Txn) addReadSet() error {
	if tx.Writes.Empty() || len(tx.ReadSet) == 0 {
		return nil
	}
	held, err := tx.ReadSet.Changes()
	tx.Writes.changes = append(held, tx.Writes.changes...)
	return err
}
