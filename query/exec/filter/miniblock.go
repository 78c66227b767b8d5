package filter

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// miniblockWords is the number of bitmap words per miniblock. Sealed columns pack 512 rows
// together, so scanning part of a miniblock costs as much as scanning all of it.
const miniblockWords = 8

// nextMiniblocks returns the word range [lo, hi) of the next run of non-empty miniblocks in sel, or
// lo == hi if there is none. from must be aligned to a miniblock.
func nextMiniblocks(sel column.Bitmap, from int) (lo, hi int) {
	for lo = from; lo < len(sel) && !anyInMiniblock(sel, lo); {
		lo += miniblockWords
	}
	for hi = lo; hi < len(sel) && anyInMiniblock(sel, hi); {
		hi += miniblockWords
	}
	return min(lo, len(sel)), min(hi, len(sel))
}

func anyInMiniblock(sel column.Bitmap, at int) bool {
	return sel[at:min(at+miniblockWords, len(sel))].Any()
}

// isSparse reports whether the average number of selected rows per non-empty miniblock is less than
// the given threshold.
func isSparse(sel column.Bitmap, below int) bool {
	// spare sums, over the non-empty miniblocks, how far the number of selected rows exceeds the
	// threshold. It is negative exactly if the average is below the threshold.
	spare := 0
	for at := 0; at < len(sel); at += miniblockWords {
		if n := sel[at:min(at+miniblockWords, len(sel))].Count(); n > 0 {
			if spare += n - below; spare >= (len(sel)-at)/miniblockWords*below {
				return false // too few miniblocks remain to bring the average below the threshold
			}
		}
	}
	return spare < 0
}

// miniblockRows converts the range [lo, hi) of 64-bit bitmap words to a row offset within block b
// and a row count.
func miniblockRows(b scan.Block, lo, hi int) (from, n int) {
	return lo * 64, min(hi*64, b.N) - lo*64
}
