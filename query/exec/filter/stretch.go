package filter

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// stretchWords is the number of bitmap words of a stretch: 512 rows, which
// sealed columns pack together, so that scanning part of a stretch costs as
// much as all of it.
const stretchWords = 8

// nextStretch returns the words lo..hi-1 of the next run of stretches that have
// a row in sel, from word from on, which begins a stretch. lo is hi when there
// is none.
func nextStretch(sel column.Bitmap, from int) (lo, hi int) {
	for lo = from; lo < len(sel) && !anyInStretch(sel, lo); {
		lo += stretchWords
	}
	for hi = lo; hi < len(sel) && anyInStretch(sel, hi); {
		hi += stretchWords
	}
	return min(lo, len(sel)), min(hi, len(sel))
}

func anyInStretch(sel column.Bitmap, at int) bool {
	return sel[at:min(at+stretchWords, len(sel))].Any()
}

// isSparse tells whether the stretches of sel that have rows have fewer than below of them on average.
func isSparse(sel column.Bitmap, below int) bool {
	spare := 0 // rows beyond that average
	for at := 0; at < len(sel); at += stretchWords {
		if n := sel[at:min(at+stretchWords, len(sel))].Count(); n > 0 {
			if spare += n - below; spare >= (len(sel)-at)/stretchWords*below {
				return false // whatever the other stretches have
			}
		}
	}
	return spare < 0
}

// stretchRange returns the rows, relative to the block, of words lo..hi-1.
func stretchRange(b scan.Block, lo, hi int) (from, n int) {
	return lo * 64, min(hi*64, b.N) - lo*64
}
