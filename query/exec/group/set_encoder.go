package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// setEncoder encodes the partial states of a distinct count of integers from a codeCollector, one group at a time.
// An accumulator would first need eight bytes for each value of all groups, where the collector may have one bit.
type setEncoder struct {
	c    *codeCollector
	spec *agg.Spec
	// Buffers for one group.
	bits    column.Bitmap
	ids     []uint32 // codes minus one
	decoded column.Vector
	values  []uint64
	state   []byte
}

// encodesSets reports whether a setEncoder can produce the states of a.
func (a *aggState) encodesSets() bool {
	return a.codes != nil && !a.folded && a.codes.mode != collectPairs && a.call.Call.Spec.CountsIntegers()
}

// encodedValueBytes is the size of a value in the buffers of a setEncoder.
const encodedValueBytes = 4 + 8 + 8

// copiesBits reports whether the state of a group with n values is a copy of its part of c.bits.
func (c *codeCollector) copiesBits(n int) bool {
	return c.dict == nil && c.mode != collectSets && n > c.size/32
}

// encodedBytes bounds the size of the states of the first groups, and of the buffers for encoding them.
func (c *codeCollector) encodedBytes(groups int) (states, buffers int64) {
	const headerBytes = 32
	for g := range groups {
		if n := c.count(g); c.copiesBits(n) {
			states += headerBytes + int64(c.size)/8
		} else {
			states, buffers = states+headerBytes+8*int64(n), max(buffers, encodedValueBytes*int64(n))
		}
	}
	return states, buffers + int64(c.size)/4
}

// State appends the states of the groups [from, to), as an accumulator does.
func (e *setEncoder) State(from, to int, dst []*column.Vector) error {
	for g := from; g < to; g++ {
		e.encode(g)
		dst[0].AppendBytes(e.state)
	}
	return nil
}

func (e *setEncoder) encode(g int) {
	c, n := e.c, e.c.count(g)
	if c.mode == collectSets {
		e.ids = slices.Grow(e.ids[:0], n)
		c.sets.eachOf(g, func(_, code uint32) { e.ids = append(e.ids, code-1) })
	} else {
		if e.bits == nil {
			e.bits = column.NewBitmap(c.size - 1)
		}
		if kernel.CopyBits(e.bits, c.bits, g*c.size+1, c.size-1); c.copiesBits(n) {
			e.state = e.spec.AppendBitmapSet(e.state[:0], c.base, e.bits)
			return
		}
		e.ids = e.bits.Positions(0, slices.Grow(e.ids[:0], n))
	}
	e.values = slices.Grow(e.values[:0], n)
	for ids := range slices.Chunk(e.ids, scan.ChunkRows) {
		if c.dict == nil {
			e.values = appendIntegers(e.values, ids, c.base)
		} else if c.dict.Gather(ids, &e.decoded); e.decoded.Kind() == schema.KindInt32 {
			e.values = appendIntegers(e.values, e.decoded.Int32s, 0)
		} else {
			e.values = appendIntegers(e.values, e.decoded.Int64s, 0)
		}
	}
	e.state = e.spec.AppendIntegerSet(e.state[:0], e.values)
}

func appendIntegers[T uint32 | int32 | int64](dst []uint64, values []T, base int64) []uint64 {
	for _, x := range values {
		dst = append(dst, uint64(base+int64(x)))
	}
	return dst
}
