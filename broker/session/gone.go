package session

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// RowSet are rows that a statement takes away, by their segments.
type RowSet struct {
	n         int64
	bySegment map[string]*roaring.Bitmap
	last      string // the segment of the latest row, and its rows
	rows      *roaring.Bitmap
}

// add takes the rows of a batch, which are named by its first two columns. It returns those
// that were not there yet: a join may find a row several times, and it counts once.
func (g *RowSet) add(b *column.Batch) *column.Batch {
	var again []int
	for i := range b.N {
		if !g.addRow(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) {
			again = append(again, i)
		}
	}
	g.n += int64(b.N - len(again))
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

func (g *RowSet) addRow(segment []byte, row int64) bool {
	if g.rows == nil || string(segment) != g.last {
		g.last = string(segment)
		if g.rows = g.bySegment[g.last]; g.rows == nil {
			if g.bySegment == nil {
				g.bySegment = map[string]*roaring.Bitmap{}
			}
			g.rows = roaring.New()
			g.bySegment[g.last] = g.rows
		}
	}
	return row <= math.MaxUint32 && g.rows.CheckedAdd(uint32(row))
}

// has tells whether a row goes; nil has none.
func (g *RowSet) has(segment []byte, row int64) bool {
	if g == nil || row > math.MaxUint32 {
		return false
	}
	rows := g.bySegment[string(segment)]
	return rows != nil && rows.Contains(uint32(row))
}

// encode returns the rows as a commit names them. blocks are those that the transaction has
// written to the table: servers show them as segments named after the first of a run.
func (g *RowSet) encode(blocks []*pb.WriteBlock) (out []*pb.DeadRows, err error) {
	for i, b := range blocks {
		rows := g.bySegment[api.PrivateSegment(b.Id)]
		if rows == nil {
			continue
		}
		delete(g.bySegment, api.PrivateSegment(b.Id))
		for _, b := range blocks[i:] {
			if out, err = appendDead(out, b.Id, below(rows, b.Rows)); err != nil {
				return nil, err
			}
			if rows = roaring.AddOffset64(rows, -int64(b.Rows)); rows.IsEmpty() {
				break
			}
		}
	}
	for name, rows := range g.bySegment {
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
