package kernel

import (
	"math/bits"
	"slices"
)

const (
	// sortDigitBits is the most that one pass of SortUint64 sorts by. The ends of its buckets fit in the L1 cache.
	sortDigitBits = 11
	// minWordsPerPass is the input size, for each pass, below which a comparison sort is faster.
	minWordsPerPass = 256
)

// SortUint64 sorts words in ascending order. It is an LSD radix sort of the bits in which the words can
// differ, and allocates a second array of the same size.
func SortUint64(words []uint64) {
	if slices.IsSorted(words) {
		return
	}
	lo, hi := minMaxUint64([][]uint64{words})
	width := bits.Len64(hi - lo)
	passes := (width + sortDigitBits - 1) / sortDigitBits
	if len(words) < passes*minWordsPerPass {
		slices.Sort(words)
		return
	}
	digitBits := (width + passes - 1) / passes
	from, to := words, make([]uint64, len(words))
	for shift := 0; shift < width; shift += digitBits {
		sortByDigit(to, from, lo, uint(shift), 1<<digitBits-1)
		from, to = to, from
	}
	if passes%2 == 1 {
		copy(words, from)
	}
}

// sortByDigit copies src to dst, in the stable order of (word-lo)>>shift&mask.
func sortByDigit(dst, src []uint64, lo uint64, shift uint, mask uint64) {
	var next [1 << sortDigitBits]int
	mask &= uint64(len(next) - 1) // removes the bounds checks
	for _, w := range src {
		next[(w-lo)>>shift&mask]++
	}
	start := 0
	for digit, n := range next[:mask+1] {
		next[digit], start = start, start+n
	}
	for _, w := range src {
		at := &next[(w-lo)>>shift&mask]
		dst[*at] = w
		*at++
	}
}
