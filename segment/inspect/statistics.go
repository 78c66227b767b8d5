package inspect

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// ErrStatistics reports that a segment's footer makes a false statement about its rows.
var ErrStatistics = errors.New("the stored statistics do not match the rows")

// CheckStatistics reads every value of a sealed segment, and checks the statistics from which queries
// skip the segment or compute results: bounds, NULL counts, cardinalities, sort order and the time
// range. A mismatch returns an error that wraps ErrStatistics. It does not check indexes or zone maps.
func CheckStatistics(ctx context.Context, s segment.Segment) error {
	m := s.Metadata()
	remote, isRemote := s.(segment.Remote)
	if isRemote {
		defer remote.Expect(segment.Needs{})
	}
	for i := range m.Columns {
		stored := &m.Columns[i]
		if isRemote {
			// This exposes the column's dictionary, and releases the previous column.
			remote.Expect(segment.Needs{Opened: []uint32{stored.ID}})
		}
		c, err := s.Column(stored.ID)
		if err != nil {
			return err
		}
		actual, err := measureColumn(ctx, c, int(m.NumDocs))
		if err != nil {
			return fmt.Errorf("column %q: %w", stored.Name, err)
		}
		if wrong := actual.contradiction(stored); wrong != "" {
			return fmt.Errorf("%w: wrong %s in column %q", ErrStatistics, wrong, stored.Name)
		}
	}
	if m.HasTime && !hasTimeRange(m) {
		return fmt.Errorf("%w: wrong time range", ErrStatistics)
	}
	return nil
}

// hasTimeRange reports whether the segment's time range equals the bounds of its time column.
func hasTimeRange(m *segment.Metadata) bool {
	c := m.Column(m.TimeColumn)
	if c == nil || !c.HasRange || c.Nulls > 0 {
		return false
	}
	if c.Type.ID == schema.TypeDate {
		return m.MinTime == segment.DateMicros(c.Min.I) && m.MaxTime == segment.DateMicros(c.Max.I)
	}
	return m.MinTime == c.Min.I && m.MaxTime == c.Max.I
}

// measurement holds what the values of a column say about its stored statistics.
type measurement struct {
	nulls uint32
	// cardinality counts the dictionary entries that rows use. It is 0 without a dictionary.
	cardinality uint32
	unsorted    bool
	// outOfBounds is true if a value is outside the stored bounds. hasMin and hasMax are true if a
	// value equals the stored bound.
	outOfBounds, hasMin, hasMax bool
}

func measureColumn(ctx context.Context, c segment.Column, rows int) (m measurement, _ error) {
	const step = 4096
	var v column.Vector
	var used column.Bitmap
	dict, ids := c.Dictionary(), make([]uint32, step+1)
	if dict != nil {
		used = column.NewBitmap(dict.Len())
	}
	for from := 0; from < rows; from += step {
		// Read one row ahead, to check the order across batches.
		n := min(step+1, rows-from)
		if err := errors.Join(ctx.Err(), c.Read(uint32(from), n, &v)); err != nil {
			return m, err
		}
		if dict != nil {
			c.ReadIDs(uint32(from), ids[:n])
		}
		for i := range min(step, n) {
			m.add(c.Meta(), &v, i)
			if dict != nil && !v.IsNull(i) {
				used.Set(int(ids[i]))
			}
		}
	}
	m.cardinality = uint32(used.Count())
	return m, nil
}

// add measures row i of v.
func (m *measurement) add(stored *segment.ColumnMeta, v *column.Vector, i int) {
	if v.IsNull(i) {
		m.nulls++
		return
	}
	x := v.Value(i)
	if stored.Sorted && i+1 < v.N && !v.IsNull(i+1) && segment.Compare(x, v.Value(i+1)) > 0 {
		m.unsorted = true
	}
	if stored.HasRange {
		toMin, toMax := segment.Compare(x, stored.Min), segment.Compare(x, stored.Max)
		m.outOfBounds = m.outOfBounds || toMin < 0 || toMax > 0
		m.hasMin, m.hasMax = m.hasMin || toMin == 0, m.hasMax || toMax == 0
	}
}

// contradiction names a stored statistic that is false, or returns "".
func (m *measurement) contradiction(stored *segment.ColumnMeta) string {
	shortened := stored.Truncated && stored.Type.Kind() == schema.KindBytes
	switch {
	case m.nulls != stored.Nulls:
		return "NULL count"
	case m.cardinality != stored.Cardinality:
		return "cardinality"
	case stored.Sorted && (m.unsorted || m.nulls > 0):
		return "sort order"
	case m.outOfBounds, stored.HasRange && !shortened && !(m.hasMin && m.hasMax):
		return "minimum or maximum"
	}
	return ""
}
