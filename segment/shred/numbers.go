package shred

import (
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonnum"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// mergeNumbers returns the sub-columns JSONPath.Floats and Scales, or nil. Either argument may be nil.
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
