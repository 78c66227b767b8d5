package build

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// keyedRow is a row number with the leading 64 bits of its sort key.
type keyedRow struct {
	key uint64
	row uint32
}

const (
	// minRadixRows is the row count at which radix sort becomes faster than comparison sort.
	minRadixRows = 256
	// maxRadixDepth is the common prefix length at which sortStrings falls back to comparison sort.
	maxRadixDepth = 128
	// Up to smallSortStrings strings are compared directly, which is cheaper than extracting keys.
	smallSortStrings = 12
)

// sortByKey is an LSD radix sort by key, then row number. rows must be in row number order, and tmp
// must be at least as long.
func sortByKey(rows, tmp []keyedRow) {
	if len(rows) < minRadixRows {
		slices.SortFunc(rows, func(a, b keyedRow) int {
			if a.key != b.key {
				return cmp.Compare(a.key, b.key)
			}
			return cmp.Compare(a.row, b.row)
		})
		return
	}
	var differ uint64
	for i := range rows {
		differ |= rows[i].key ^ rows[0].key
	}
	from, to := rows, tmp[:len(rows)]
	for shift := 0; shift < 64; shift += 8 {
		if byte(differ>>shift) != 0 {
			scatter(to, from, shift)
			from, to = to, from
		}
	}
	if &from[0] != &rows[0] {
		copy(rows, from)
	}
}

// scatter is one counting sort pass on the key byte at shift.
func scatter(to, from []keyedRow, shift int) {
	var at [256]uint32
	for i := range from {
		at[byte(from[i].key>>shift)]++
	}
	sum := uint32(0)
	for i, n := range at {
		at[i] = sum
		sum += n
	}
	for _, r := range from {
		b := byte(r.key >> shift)
		to[at[b]] = r
		at[b]++
	}
}

// sortStrings is a stable MSD radix sort, eight bytes at a time, of rows that share their first
// depth bytes.
func sortStrings(v vector, rows, tmp []keyedRow, depth int) {
	if depth >= maxRadixDepth || len(rows) <= smallSortStrings {
		slices.SortFunc(rows, func(a, b keyedRow) int {
			if c := bytes.Compare(v.Bytes(int(a.row))[depth:], v.Bytes(int(b.row))[depth:]); c != 0 {
				return c
			}
			return cmp.Compare(a.row, b.row)
		})
		return
	}
	for i := range rows {
		b := v.Bytes(int(rows[i].row))
		rows[i].key = prefixKey(b[min(depth, len(b)):])
	}
	sortByKey(rows, tmp)
	for i := 0; i < len(rows); {
		j := i + 1
		for j < len(rows) && rows[j].key == rows[i].key {
			j++
		}
		if j-i > 1 {
			sortTies(v, rows[i:j], tmp, depth+8)
		}
		i = j
	}
}

// sortTies sorts rows whose first depth bytes are equal after zero padding. Strings that end within
// depth are prefixes of the longer ones, so they sort first, by length.
func sortTies(v vector, rows, tmp []keyedRow, depth int) {
	ends := false
	for i := range rows {
		rows[i].key = uint64(min(v.Offsets[rows[i].row+1]-v.Offsets[rows[i].row], uint32(depth)+1))
		ends = ends || rows[i].key <= uint64(depth)
	}
	if !ends {
		sortStrings(v, rows, tmp, depth)
		return
	}
	sortByKey(rows, tmp)
	longer := len(rows)
	for longer > 0 && rows[longer-1].key > uint64(depth) {
		longer--
	}
	if rest := rows[longer:]; len(rest) > 1 {
		sortStrings(v, rest, tmp, depth)
	}
}

func prefixKey(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.BigEndian.Uint64(b)
	}
	var k [8]byte
	copy(k[:], b)
	return binary.BigEndian.Uint64(k[:])
}
