package rowblock

import (
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Runs is a batch of rows whose columns may be dictionary-encoded. nil has no rows.
type Runs []column.Encoded

// RunsOf converts a batch to Runs. The result shares the column vectors of b.
func RunsOf(b *column.Batch) Runs {
	out := make(Runs, len(b.Cols))
	for i, v := range b.Cols {
		out[i] = column.Encoded{N: b.N, Values: v}
	}
	return out
}

// Len returns the number of rows.
func (r Runs) Len() int {
	if len(r) == 0 {
		return 0
	}
	return r[0].N
}

// MemoryBytes returns the approximate size of the rows in memory.
func (r Runs) MemoryBytes() (n int64) {
	for i := range r {
		n += r[i].Values.MemoryBytes() + 4*int64(len(r[i].IDs))
	}
	return n
}

// Concat copies the rows of one or more batches into one. A result column is dictionary-encoded
// only if that column is dictionary-encoded and free of NULLs in every input batch.
func Concat(list ...Runs) Runs {
	out := make(Runs, len(list[0]))
	for col := range out {
		c, encoded, values, size := &out[col], true, 0, 0
		for _, r := range list {
			c.N += r[col].N
			values += r[col].Values.N
			size += len(r[col].Values.Data)
			encoded = encoded && r[col].IDs != nil && !r[col].Nulls.Any()
		}
		c.Values = column.New(list[0][col].Values.Type, values)
		c.Values.Data = slices.Grow(c.Values.Data, size)
		if !encoded {
			for _, r := range list {
				appendColumn(c.Values, &r[col])
			}
			continue
		}
		c.IDs = make([]uint32, 0, c.N)
		for _, r := range list {
			base := uint32(c.Values.N)
			for _, id := range r[col].IDs[:r[col].N] {
				c.IDs = append(c.IDs, base+id)
			}
			c.Values.Extend(r[col].Values)
		}
	}
	return out
}

// splitter divides rows among buckets as BucketsOf does, but hashes each dictionary entry only once
// and reuses its buffers. The zero value is ready to use. It is not safe for concurrent use.
type splitter struct {
	keyHashes, valueHashes []uint64
	input                  []byte
	selected               [][]uint32 // for each hash bucket, the indexes of the input rows that belong to it
	used                   []uint32   // scratch for take: the input dictionary IDs that the selected rows use
	// remapped is scratch space for take. It maps an input dictionary ID to the output ID + 1, or
	// to 0 if the entry is unused. take resets it to zeros before it returns.
	remapped []uint32
}

// Split copies rows into one batch per bucket, preserving their order. key lists the indexes of the
// key columns. Each batch's dictionaries have only the entries that it uses.
func (s *splitter) Split(rows Runs, key []int, buckets schema.Bucket) []Runs {
	s.keyHashes = resize(s.keyHashes, rows.Len())
	clear(s.keyHashes)
	for _, col := range key {
		s.addKeyColumn(&rows[col])
	}
	s.selected = resize(s.selected, int(buckets))
	for b := range s.selected {
		s.selected[b] = s.selected[b][:0]
	}
	for row, h := range s.keyHashes {
		b, _ := bits.Mul64(h, uint64(buckets))
		s.selected[b] = append(s.selected[b], uint32(row))
	}
	out := make([]Runs, buckets)
	for b, selected := range s.selected {
		if len(selected) > 0 {
			out[b] = make(Runs, len(rows))
		}
	}
	for col, c := range rows { // column by column, so that the source stays in the CPU cache
		if c.Nulls.Any() {
			c = column.Encoded{N: c.N, Values: c.Flatten(0, c.N)}
		}
		for b, selected := range s.selected {
			if len(selected) > 0 {
				out[b][col] = s.take(&c, selected)
			}
		}
	}
	return out
}

func resize[T any](buf []T, n int) []T { return slices.Grow(buf[:0], n)[:n] }

var nullHash = xxhash.Sum64(nil)

func (s *splitter) addKeyColumn(c *column.Encoded) {
	hashes := s.hashValues(c.Values.Flatten())
	for row := range s.keyHashes {
		h := nullHash
		if c.IDs == nil {
			h = hashes[row]
		} else if !c.Nulls.Get(row) {
			h = hashes[c.IDs[row]]
		}
		s.keyHashes[row] = s.keyHashes[row]*keyMultiplier + h
	}
}

// hashValues returns the hash of each value. The result is valid until the next call.
func (s *splitter) hashValues(v *column.Vector) []uint64 {
	s.valueHashes = resize(s.valueHashes, v.N)
	kind, input := v.Kind(), s.input
	for i := range s.valueHashes {
		switch input = input[:0]; {
		case v.Nulls.Get(i):
		case i > 0 && !v.Nulls.Get(i-1) &&
			(kind == schema.KindInt32 && v.Int32s[i] == v.Int32s[i-1] ||
				kind == schema.KindInt64 && v.Int64s[i] == v.Int64s[i-1]):
			// Reuse the previous hash. Runs of equal keys are common, because unnesting repeats a
			// record's values in each of its rows.
			s.valueHashes[i] = s.valueHashes[i-1]
			continue
		case kind == schema.KindInt32:
			input = appendIntInput(input, int64(v.Int32s[i]))
		case kind == schema.KindInt64:
			input = appendIntInput(input, v.Int64s[i])
		case kind == schema.KindBytes:
			input = appendBytesInput(input, v.Bytes(i))
		default:
			input = appendHashInput(input, v.Value(i))
		}
		s.valueHashes[i] = xxhash.Sum64(input)
	}
	s.input = input
	return s.valueHashes
}

// take copies the selected rows of c, which must have no NULLs if it is dictionary-encoded.
func (s *splitter) take(c *column.Encoded, selected []uint32) column.Encoded {
	if c.IDs == nil {
		return column.Encoded{N: len(selected), Values: gather(c.Values, selected)}
	}
	s.remapped = resize(s.remapped, c.Values.N)
	ids, used := make([]uint32, len(selected)), s.used[:0]
	for i, row := range selected {
		id := c.IDs[row]
		if s.remapped[id] == 0 {
			used = append(used, id)
			s.remapped[id] = uint32(len(used))
		}
		ids[i] = s.remapped[id] - 1
	}
	for _, id := range used {
		s.remapped[id] = 0
	}
	s.used = used
	return column.Encoded{N: len(ids), Values: gather(c.Values, used), IDs: ids}
}

// gather copies the rows of v at the indexes in selected. It treats v as a dictionary and selected
// as its IDs, to reuse the type-specialized decoding loops of column.Encoded. NULLs are moved to a
// separate bitmap, so that those loops also handle nullable columns.
func gather(v *column.Vector, selected []uint32) *column.Vector {
	values := *v
	values.Nulls = nil
	picked := column.Encoded{N: len(selected), Values: &values, IDs: selected}
	if v.HasNulls() {
		picked.Nulls = column.NewBitmap(len(selected))
		for i, row := range selected {
			if v.IsNull(int(row)) {
				picked.Nulls.Set(i)
			}
		}
	}
	out := column.New(v.Type, picked.N)
	appendColumn(out, &picked)
	return out
}

// appendColumn is c.AppendTo(dst) with a fast path for decimals.
func appendColumn(dst *column.Vector, c *column.Encoded) {
	src := c.Values
	if src.Kind() != schema.KindDecimal || src.Const || src.Wide() || dst.Wide() || src.HasNulls() || c.Nulls.Any() {
		c.AppendTo(dst)
		return
	}
	if dst.N += c.N; c.IDs == nil {
		dst.Decimals = append(dst.Decimals, src.Decimals[:c.N]...)
		return
	}
	for _, id := range c.IDs[:c.N] {
		dst.Decimals = append(dst.Decimals, src.Decimals[id])
	}
}
