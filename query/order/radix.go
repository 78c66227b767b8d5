package order

import (
	"cmp"
	"slices"
)

const (
	// digitBits is the radix width, chosen so that a histogram fits in the L1 cache.
	digitBits = 11
	digits    = (64 + digitBits - 1) / digitBits
	// radixThreshold is the row count up to which a comparison sort is faster.
	radixThreshold = 512
)

// item is a row with the word by which it is being sorted.
type item struct {
	val uint64
	row uint32
}

// sortWords returns the sort permutation of n rows. words[0] is the most significant.
func sortWords(words []word, n int) []uint32 {
	items, spare := make([]item, n), []item(nil)
	for i := range items {
		items[i].row = uint32(i)
	}
	for k := len(words) - 1; k >= 0; k-- {
		for i := range items {
			items[i].val = words[k].vals[items[i].row]
		}
		if n <= radixThreshold {
			slices.SortStableFunc(items, func(a, b item) int { return cmp.Compare(a.val, b.val) })
			continue
		}
		if spare == nil {
			spare = make([]item, n)
		}
		items, spare = sortDigits(items, spare, words[k].bits)
	}
	rows := make([]uint32, n)
	for i, it := range items {
		rows[i] = it.row
	}
	return rows
}

// sortDigits is a stable LSD radix sort. It returns the sorted slice and the scratch slice.
func sortDigits(items, spare []item, bits int) (sorted, other []item) {
	const mask = 1<<digitBits - 1
	var counts [digits][1 << digitBits]uint32
	used := (bits + digitBits - 1) / digitBits
	for _, it := range items {
		v := it.val
		for d := range used {
			counts[d][v&mask]++
			v >>= digitBits
		}
	}
	for d := range used {
		at := &counts[d]
		shift := uint(d * digitBits)
		if int(at[items[0].val>>shift&mask]) == len(items) {
			continue // all have the same digit
		}
		sum := uint32(0)
		for i, c := range at {
			at[i] = sum
			sum += c
		}
		for _, it := range items {
			p := &at[it.val>>shift&mask]
			spare[*p] = it
			*p++
		}
		items, spare = spare, items
	}
	return items, spare
}
