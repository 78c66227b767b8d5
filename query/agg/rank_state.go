package agg

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// This file encodes, decodes and merges valueCounts states.

func (a *valueCounts) State(from, to int, dst []*column.Vector) error {
	var buf []byte
	size := 0
	for _, t := range a.st[from:to] {
		for _, part := range t.full {
			size += 8 * len(part)
		}
	}
	dst[0].Grow(to-from, size) // saves copying large states again and again
	for g := from; g < to; g++ {
		t := &a.st[g]
		r := ranking{words: t.words, counts: t.counts}
		if !a.staysUnsorted(t) {
			r = a.counts(g)
		}
		buf = accum.AppendHeader(buf[:0], a.cfg.ID)
		buf = binary.AppendUvarint(buf, uint64(len(r.words)))
		prev := uint64(0)
		for i, w := range r.words {
			if a.wide != nil {
				buf = accum.AppendValue(buf, a.wide.vals, int(w))
			} else {
				buf = binary.AppendUvarint(buf, w-prev)
			}
			buf = binary.AppendUvarint(buf, uint64(r.counts[i]))
			prev = w
		}
		buf = t.appendUnsorted(buf)
		dst[0].AppendBytes(buf)
	}
	return nil
}

// staysUnsorted reports whether the state of t lists its buffered values as they are. Its receiver selects ranks
// in linear time, so sorting pays only if it finds many duplicates. An only group is sorted for the Trimmer.
func (a *valueCounts) staysUnsorted(t *tally) bool {
	if !a.selects || len(a.st) == 1 {
		return false
	}
	// A small group has never filled its buffer, so nothing has looked for its duplicates yet.
	isSmall := len(t.words) == 0 && len(t.full) == 0 && len(t.pending) <= maxHashedWords
	return t.uncounted || isSmall && !a.counter.fold(t, len(t.pending)/4)
}

// appendUnsorted appends the values of t that are not in its frequency table.
func (t *tally) appendUnsorted(dst []byte) []byte {
	parts := [][]uint64{t.pending}
	parts = append(parts, t.full...)
	lo, hi, n := uint64(math.MaxUint64), uint64(0), 0
	for _, part := range parts {
		for _, w := range part {
			lo, hi = min(lo, w), max(hi, w)
		}
		n += len(part)
	}
	if dst = binary.AppendUvarint(dst, uint64(n)); n == 0 {
		return dst
	}
	width := max(1, (bits.Len64(hi-lo)+7)/8)
	dst = binary.LittleEndian.AppendUint64(append(dst, byte(width)), lo)
	dst = slices.Grow(dst, n*width+8)
	for _, part := range parts {
		for _, w := range part {
			dst = binary.LittleEndian.AppendUint64(dst, w-lo)[:len(dst)+width]
		}
	}
	return dst
}

// unsortedHeaderBytes is the size of the width and the base of a state's unsorted values.
const unsortedHeaderBytes = 9

// addUnsorted adds n values that appendUnsorted has encoded to t, and reports whether they are valid. b starts at their width.
func (a *valueCounts) addUnsorted(t *tally, n int, b []byte) bool {
	if len(b) <= unsortedHeaderBytes || !a.selects || b[0] > 8 || len(b) != unsortedHeaderBytes+n*int(b[0]) {
		return false
	}
	width, base, kind := int(b[0]), binary.LittleEndian.Uint64(b[1:]), a.cfg.Type.Kind()
	if len(t.pending)+n < minPending { // saves growing in small steps
		had := cap(t.pending)
		t.pending = slices.Grow(t.pending, n)
		a.bytes += 8 * int64(cap(t.pending)-had)
	}
	// Load the eight bytes that end with each value. The header precedes the first.
	for end := unsortedHeaderBytes + width; end <= len(b); end += width {
		w := base + binary.LittleEndian.Uint64(b[end-8:end])>>(64-8*width)
		if !isWord(kind, w) {
			return false
		}
		if len(t.pending) == cap(t.pending) {
			a.growPending(t)
		}
		t.pending = append(t.pending, w)
	}
	return true
}

// Absorb implements Absorber.
func (a *valueCounts) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*valueCounts)
	for g := range groups {
		a.absorb(groups[g], &o.st[g], o)
	}
	return nil
}

// absorb merges from, which is a group of the accumulator o, into group g.
func (a *valueCounts) absorb(g uint32, from *tally, o *valueCounts) {
	t := &a.st[g]
	before := t.size()
	words := from.words
	if a.wide != nil {
		from.fold()
		words = make([]uint64, len(from.words))
		for i, w := range from.words {
			words[i] = a.wide.id(g, o.wide.vals, int(w))
		}
		words, from.counts = sortRuns(words, from.counts, cmp.Compare[uint64])
	}
	switch {
	case len(words) == 0:
	case len(t.words) == 0:
		t.words, t.counts = words, from.counts
	default:
		t.mergeRuns(words, from.counts)
	}
	if a.wide == nil {
		t.full = append(t.full, from.full...)
		t.takePending(from.pending)
		t.uncounted = t.uncounted || from.uncounted
	}
	a.bytes += t.size() - before
	*from = tally{}
}

// takePending adds encoded values to the buffers of t without counting them in the frequency table.
// It takes ownership of the slice.
func (t *tally) takePending(words []uint64) {
	if len(t.full) > 0 || len(words) >= fullWords/2 {
		t.full = append(t.full, words)
		return
	}
	t.pending = append(t.pending, words...)
}

func (a *valueCounts) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := accum.CheckStates(a.cfg.Name, []schema.Type{schema.Bytea}, groups, n, states); err != nil {
		return err
	}
	for i := range n {
		if states[0].IsNull(i) {
			return accum.ErrCorruptState
		}
		if err := a.mergeState(accum.Group(groups, i), states[0].Bytes(i)); err != nil {
			return err
		}
	}
	return nil
}

// mergeState adds the values of an encoded state to group g.
func (a *valueCounts) mergeState(g uint32, state []byte) error {
	t := &a.st[g]
	state, err := accum.ReadHeader(state, a.cfg.ID)
	if err != nil {
		return err
	}
	d := accum.Decoder{Rest: state}
	words, counts, err := a.decodeCounts(g, &d)
	if err != nil {
		return err
	}
	if len(words) > 0 {
		before := t.size()
		t.mergeRuns(words, counts)
		a.bytes += t.size() - before
	}
	if n := d.Length(); n > 0 || len(d.Rest) > 0 {
		d.Failed = d.Failed || !a.addUnsorted(t, n, d.Rest)
	}
	return d.Err("unsorted values")
}

// decodeCounts parses the frequency table of a state of group g into sorted words and their counts.
func (a *valueCounts) decodeCounts(g uint32, d *accum.Decoder) (words []uint64, counts []int64, err error) {
	n, total := d.Length(), uint64(0)
	words, counts = make([]uint64, 0, n), make([]int64, 0, n)
	for k := range n {
		w := a.decodeWord(g, d, words, k)
		c := d.Uvarint()
		total += c
		if d.Failed = d.Failed || c == 0 || c > accum.MaxCount || total > accum.MaxCount; d.Failed {
			break
		}
		words, counts = append(words, w), append(counts, int64(c))
	}
	if d.Failed || a.wide == nil {
		return words, counts, d.Err("counted values")
	}
	words, counts = sortRuns(words, counts, cmp.Compare[uint64])
	for i := 1; i < len(words); i++ {
		d.Failed = d.Failed || words[i] == words[i-1]
	}
	return words, counts, d.Err("counted values")
}

func (a *valueCounts) decodeWord(g uint32, d *accum.Decoder, words []uint64, k int) uint64 {
	if a.wide != nil {
		v := column.New(a.cfg.Type, 1)
		if d.Value(v); d.Failed {
			return 0
		}
		return a.wide.id(g, v, 0)
	}
	w := d.Uvarint()
	if k > 0 {
		prev := words[k-1]
		w += prev
		d.Failed = d.Failed || w <= prev
	}
	d.Failed = d.Failed || !isWord(a.cfg.Type.Kind(), w)
	return w
}

// isWord reports whether w encodes a valid value of the given kind.
func isWord(kind schema.Kind, w uint64) bool {
	switch x := int64(w ^ accum.SignBit); kind {
	case schema.KindBool:
		return x == 0 || x == 1
	case schema.KindInt32:
		return x == int64(int32(x))
	case schema.KindFloat32:
		return accum.OrderFloat(float64(float32(orderedFloat(w)))) == w
	case schema.KindFloat64:
		return accum.OrderFloat(orderedFloat(w)) == w
	}
	return true
}
