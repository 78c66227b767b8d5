package agg

import (
	"cmp"
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// This file encodes, decodes and merges valueCounts states.

func (a *valueCounts) State(from, to int, dst []*column.Vector) error {
	var buf []byte
	for g := from; g < to; g++ {
		r := a.counts(g)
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
		dst[0].AppendBytes(buf)
	}
	return nil
}

// Absorb implements Absorber.
func (a *valueCounts) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*valueCounts)
	for g := range groups {
		a.absorb(&a.st[groups[g]], &o.st[g], o)
	}
	return nil
}

// absorb merges from, which is a group of the accumulator o, into t.
func (a *valueCounts) absorb(t, from *tally, o *valueCounts) {
	before := t.size()
	words := from.words
	if a.wide != nil {
		from.fold()
		words = make([]uint64, len(from.words))
		for i, w := range from.words {
			words[i] = a.wide.id(o.wide.vals, int(w))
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
		words, counts, err := a.decode(states[0].Bytes(i))
		if err != nil {
			return err
		}
		if len(words) == 0 {
			continue
		}
		t := &a.st[accum.Group(groups, i)]
		before := t.size()
		t.fold()
		t.mergeRuns(words, counts)
		a.bytes += t.size() - before
	}
	return nil
}

// decode parses a state into sorted words and their counts.
func (a *valueCounts) decode(b []byte) (words []uint64, counts []int64, err error) {
	b, err = accum.ReadHeader(b, a.cfg.ID)
	if err != nil {
		return nil, nil, err
	}
	d := accum.Decoder{Rest: b}
	n, total := d.Length(), uint64(0)
	words, counts = make([]uint64, 0, n), make([]int64, 0, n)
	for k := range n {
		w := a.decodeWord(&d, words, k)
		c := d.Uvarint()
		total += c
		if d.Failed = d.Failed || c == 0 || c > accum.MaxCount || total > accum.MaxCount; d.Failed {
			break
		}
		words, counts = append(words, w), append(counts, int64(c))
	}
	d.Failed = d.Failed || len(d.Rest) > 0
	if d.Failed || a.wide == nil {
		return words, counts, d.Err("counted values")
	}
	words, counts = sortRuns(words, counts, cmp.Compare[uint64])
	for i := 1; i < len(words); i++ {
		d.Failed = d.Failed || words[i] == words[i-1]
	}
	return words, counts, d.Err("counted values")
}

func (a *valueCounts) decodeWord(d *accum.Decoder, words []uint64, k int) uint64 {
	if a.wide != nil {
		v := column.New(a.cfg.Type, 1)
		if d.Value(v); d.Failed {
			return 0
		}
		return a.wide.id(v, 0)
	}
	w := d.Uvarint()
	if k > 0 {
		prev := words[k-1]
		w += prev
		d.Failed = d.Failed || w <= prev
	}
	d.Failed = d.Failed || !a.isWord(w)
	return w
}

// isWord reports whether w encodes a valid value of the argument type.
func (a *valueCounts) isWord(w uint64) bool {
	switch x := int64(w ^ accum.SignBit); a.cfg.Type.Kind() {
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
