package group

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// The codes of a group's keys are bit-packed into as few 64-bit words as possible, which keeps
// tables and buffered rows small. Dense tables use the slot index instead.

// field is the bit range that one GROUP BY key's code or NULL bit occupies in a packed key.
type field struct {
	word  int
	shift uint
	mask  uint64
}

func (f field) of(row []uint64) uint64 { return row[f.word] >> f.shift & f.mask }

// set writes codes into packed keys of width words. Writing the first field of a word clears the
// rest of the word.
func (f field) set(rows []uint64, width int, codes []uint64) {
	rows = rows[f.word:]
	switch {
	case width == 1 && f.shift == 0:
		copy(rows, codes)
	case width == 1:
		rows = rows[:len(codes)]
		for i, c := range codes {
			rows[i] |= c << f.shift
		}
	case f.shift == 0:
		for i, c := range codes {
			rows[i*width] = c
		}
	default:
		for i, c := range codes {
			rows[i*width] |= c << f.shift
		}
	}
}

// add writes codes into a field that is currently zero.
func (f field) add(rows []uint64, width int, codes []uint64) {
	rows = rows[f.word:]
	for i, c := range codes {
		rows[i*width] |= c << f.shift
	}
}

// planFields packs the keys into words using first-fit decreasing.
func (p *tablePlan) planFields() {
	p.fields, p.nullBits = make([]field, len(p.keys)), make([]field, len(p.keys))
	var free []int // unused bits in each word
	put := func(bits int) field {
		w := slices.IndexFunc(free, func(n int) bool { return n >= bits })
		if w < 0 {
			w, free = len(free), append(free, 64)
		}
		f := field{word: w, shift: uint(64 - free[w]), mask: math.MaxUint64 >> (64 - bits)}
		free[w] -= bits
		return f
	}
	for k := range p.keys {
		p.order = append(p.order, k)
	}
	slices.SortStableFunc(p.order, func(a, b int) int { return cmp.Compare(p.keys[b].bits(), p.keys[a].bits()) })
	for _, k := range p.order {
		p.fields[k] = put(p.keys[k].bits())
	}
	for _, k := range p.order {
		if p.keys[k].nullable {
			p.nullBits[k] = put(1)
		}
	}
	p.width = len(free)
}

// packKeys combines the codes that the key readers produced for the current n rows into packed keys.
func (t *groupTable) packKeys(n int) []uint64 {
	p := t.p
	if p.width == 1 && len(t.keys) == 1 {
		return t.keys[0].codes[:n]
	}
	rows := t.scratch(n)
	for _, k := range p.order {
		p.fields[k].set(rows, p.width, t.keys[k].codes[:n])
	}
	for _, k := range p.order {
		if p.keys[k].nullable {
			p.nullBits[k].mark(rows, p.width, t.keys[k])
		}
	}
	return rows
}

// mark sets the one-bit field f in the packed key of each row whose value in kr is NULL. rows holds
// the packed keys, of width words each.
func (f field) mark(rows []uint64, width int, kr *keyReader) {
	if f.shift == 0 {
		for at := f.word; at < len(rows); at += width {
			rows[at] = 0
		}
	}
	for i := kernel.FirstSet(kr.nulls, 0); i >= 0 && i*width < len(rows); i = kernel.FirstSet(kr.nulls, i+1) {
		rows[i*width+f.word] |= 1 << f.shift
	}
}

// scratch returns a buffer for n packed keys.
func (t *groupTable) scratch(n int) []uint64 {
	if need := n * t.p.width; len(t.packed) < need {
		t.packed = t.keys[0].r.Buf.Uint64s(max(need, scan.ChunkRows*t.p.width))
	}
	return t.packed[:n*t.p.width]
}

// clear zeroes the field in each packed key. A key occupies width words of rows.
func (f field) clear(rows []uint64, width int) {
	for at := f.word; at < len(rows); at += width {
		rows[at] &^= f.mask << f.shift
	}
}

// code returns the code and NULL bit of key k in group g.
func (t *groupTable) code(k, g int) (code uint64, null bool) {
	p := t.p
	switch p.kind {
	case tableSlots:
		return p.digit(k, uint64(g)), false
	case tableDense:
		return p.digit(k, t.words[g]), false
	case tableDirect:
		if p.packedSlots == 0 {
			return t.words[g], false
		}
	}
	row := t.words[g*p.width:]
	return p.fields[k].of(row), p.keys[k].nullable && p.nullBits[k].of(row) != 0
}

// digit extracts the code of key k from a mixed-radix slot index.
func (p *tablePlan) digit(k int, at uint64) uint64 {
	if k+1 < len(p.strides) {
		at %= p.strides[k+1]
	}
	if k == 0 { // its stride is 1
		return at
	}
	return at / p.strides[k]
}
