package agg

import (
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// SplitSet divides a state of count(DISTINCT x) by a hash of the values, and calls emit with the state of each of
// the parts that is not empty. Equal values get the same part in every process, so the counts of the parts add up.
// A part of more than about maxBytes is emitted as several states. emit must not retain a state.
func (s *Spec) SplitSet(state []byte, parts, maxBytes int, emit func(part int, state []byte)) error {
	a := newDistinct(s)
	sp := setSplitter{a: a, parts: make([]setPart, parts), maxBytes: maxBytes, emit: emit}
	var err error
	if a.usesWordSet() || a.strings {
		err = sp.splitSet(state)
	} else {
		err = sp.splitTuples(state)
	}
	for part := range parts {
		sp.flush(part)
	}
	return err
}

// setSplitter keeps the order of the values, so that the receivers can unite sorted strings without hashing.
type setSplitter struct {
	a        *distinct
	parts    []setPart
	maxBytes int
	emit     func(part int, state []byte)
	state    []byte
}

// setPart has n values that have not been emitted yet, either as words or encoded.
type setPart struct {
	n       int
	words   []uint64
	encoded []byte
	last    []byte // the last string in encoded
}

// splitSet splits a word set or a set of strings.
func (sp *setSplitter) splitSet(state []byte) error {
	state, err := accum.ReadHeader(state, sp.a.spec.ID)
	if err != nil {
		return err
	}
	d := accum.Decoder{Rest: state}
	switch n := d.Uvarint(); {
	case d.Failed || n > math.MaxUint32:
		d.Failed = true
	case sp.a.strings:
		d.Failed = !eachString(d.Rest, int(n), func(s []byte) {
			p := sp.add(uint64(crc32c.Sum(s)))
			p.encoded, p.last = appendString(p.encoded, p.last, s), append(p.last[:0], s...)
		})
	default:
		d.Failed = !sp.a.eachWord(d.Rest, int(n), func(w uint64) {
			p := sp.add(w)
			p.words = append(p.words, w)
		})
	}
	return d.Err("set of distinct values")
}

func (sp *setSplitter) splitTuples(state []byte) error {
	values := make([]*column.Vector, 1)
	if err := sp.a.decode(state, values); err != nil {
		return err
	}
	var key []byte
	for i := range values[0].N {
		key = kernel.AppendKey(key[:0], values[0], i)
		p := sp.add(uint64(crc32c.Sum(key)))
		p.encoded = appendTuple(p.encoded, values, i)
	}
	return nil
}

// add counts a value in the part that its key selects, and returns that part for the caller to store the value.
func (sp *setSplitter) add(key uint64) *setPart {
	part := int(kernel.StableHashWord(key) >> 32 * uint64(len(sp.parts)) >> 32)
	p := &sp.parts[part]
	if 8*len(p.words)+len(p.encoded) >= sp.maxBytes {
		sp.flush(part)
	}
	p.n++
	return p
}

func (sp *setSplitter) flush(part int) {
	p := &sp.parts[part]
	switch {
	case p.n == 0:
		return
	case sp.a.usesWordSet():
		sp.state = sp.a.appendWordSet(sp.state[:0], p.words)
	default:
		sp.state = binary.AppendUvarint(accum.AppendHeader(sp.state[:0], sp.a.spec.ID), uint64(p.n))
		sp.state = append(sp.state, p.encoded...)
	}
	sp.emit(part, sp.state)
	*p = setPart{words: p.words[:0], encoded: p.encoded[:0], last: p.last[:0]}
}
