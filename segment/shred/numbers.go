package shred

import (
	"cmp"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonnum"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// AppendNumber appends row i of a JSONInt or JSONNumber sub-column to floats and scales. It returns
// false if jsonnum.Parse rejects the value.
func AppendNumber(floats, scales, src *column.Vector, i int) bool {
	var text []byte
	if src.Type == schema.Int64 {
		text = strconv.AppendInt(make([]byte, 0, 20), src.Int64s[i], 10)
	} else {
		text = src.Bytes(i)
	}
	f, scale, ok := jsonnum.Parse(text)
	floats.Float64s, floats.N = append(floats.Float64s, f), floats.N+1
	scales.Int64s, scales.N = append(scales.Int64s, int64(scale)), scales.N+1
	return ok
}

// mergeNumbers merges a path's integer and non-integer sub-columns into one sub-column of floats
// and one of decimal scales. It returns nil if the path has no non-integers, or if a number cannot
// be stored exactly in that form. Either argument may be nil.
func mergeNumbers(integers, others *SubColumn) (floats, scales *SubColumn) {
	if others == nil {
		return nil, nil
	}
	if integers == nil {
		integers = new(SubColumn)
	}
	n := len(integers.Rows) + len(others.Rows)
	f, s, rows := column.New(schema.Float64, n), column.New(schema.Int64, n), make([]uint32, 0, n)
	for i, j := 0, 0; i+j < n; {
		src, at := others, j
		if j == len(others.Rows) || i < len(integers.Rows) && integers.Rows[i] < others.Rows[j] {
			src, at, i = integers, i, i+1
		} else {
			j++
		}
		if !AppendNumber(f, s, src.Values, at) {
			return nil, nil
		}
		rows = append(rows, src.Rows[at])
	}
	return &SubColumn{Rows: rows, Values: f}, &SubColumn{Rows: rows, Values: s}
}

// isRepetitive reports whether numbers repeat so often that their text is cheap to store with
// dictionary encoding.
func isRepetitive(numbers []float64) bool {
	const minRepeats = 8
	limit, seen := len(numbers)/minRepeats, map[float64]struct{}{}
	for i := 0; i < len(numbers) && len(seen) <= limit; i++ {
		seen[numbers[i]] = struct{}{}
	}
	return len(seen) <= limit
}

// OmitsText reports whether the JSONNumber values of p are stored only as floats and scales.
func (p *Path) OmitsText() bool { return p.Floats != 0 && p.Columns[segment.JSONNumber] == 0 }

// loadNumbers fills a cursor with the text of a path's JSONNumber values, for a path that stores
// them only as floats and scales.
func (asm *assembly) loadNumbers(c *cursor, seg segment.Segment, p *Path, sequential bool) error {
	asm.floats.docs, asm.scales.docs = c.docs, c.docs
	if err := cmp.Or(asm.floats.load(seg, p.Floats, sequential), asm.scales.load(seg, p.Scales, sequential)); err != nil {
		return err
	}
	c.at, c.isRange = 0, false
	c.values.Reset(schema.JSONB)
	for range c.docs {
		c.values.Data = jsonnum.Append(c.values.Data, asm.floats.values.Float64s[asm.floats.next()], asm.scales.values.Int64s[asm.scales.next()])
		c.values.AppendBytes(nil)
	}
	return nil
}
