package upsert

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

// comparisonCache caches the values of the comparison column, which decides which version of a key
// wins. It holds exact values for recent rows and per-block min/max bounds for all rows. A new
// row's value usually exceeds the maximum of the block that holds the key's previous version, so
// old values rarely have to be read from a segment.
type comparisonCache struct {
	highest int64 // maximum comparison value of all rows
	any     bool
	// blocks holds the minimum and maximum comparison value of each block of rows, at index
	// row/segment.BlockRows - base.
	blocks []bounds
	base   uint64
	latest []int64 // latest[i] is the value of row first+i
	first  uint64
	swept  int // number of leading blocks whose expired keys were evicted
}

// nullValue is the comparison value of NULL, which is lower than all others.
const nullValue = math.MinInt64

type bounds struct {
	lo, hi int64
	rows   int // number of the block's rows whose keys have not been evicted by the TTL
}

// latestRows is the minimum number of recent values cached. It must cover a batch.
const latestRows = 4 * batchRows

// note records the value of the next row.
func (c *comparisonCache) note(row uint64, x int64) {
	if !c.any {
		c.any, c.highest, c.base, c.first = true, x, row/segment.BlockRows, row
	}
	c.highest = max(c.highest, x)
	k := int(row/segment.BlockRows - c.base)
	for len(c.blocks) <= k {
		c.blocks = append(c.blocks, bounds{lo: math.MaxInt64, hi: math.MinInt64})
	}
	b := &c.blocks[k]
	b.lo, b.hi, b.rows = min(b.lo, x), max(b.hi, x), b.rows+1
	if gap := row - c.first - uint64(len(c.latest)); gap > latestRows {
		c.latest, c.first = c.latest[:0], row
	} else {
		for range gap { // placeholders for rows that no longer exist
			c.latest = append(c.latest, 0)
		}
	}
	if len(c.latest) >= 2*latestRows {
		c.latest = append(c.latest[:0], c.latest[len(c.latest)-latestRows:]...)
		c.first = row - latestRows
	}
	c.latest = append(c.latest, x)
}

// known returns the cached value of a recent row.
func (c *comparisonCache) known(row uint64) (int64, bool) {
	if row < c.first || row-c.first >= uint64(len(c.latest)) {
		return 0, false
	}
	return c.latest[row-c.first], true
}

// of returns the comparison value of old, the previous version of batch row i.
func (c *comparisonCache) of(b *batch, i int, old uint64) int64 {
	if x, ok := c.known(old); ok {
		return x
	}
	return b.prevValues[i]
}

func (c *comparisonCache) block(row uint64) *bounds {
	k := row/segment.BlockRows - c.base
	if row/segment.BlockRows < c.base || k >= uint64(len(c.blocks)) {
		return nil
	}
	return &c.blocks[k]
}

// below reports whether all values in row's block are less than limit.
func (c *comparisonCache) below(row uint64, limit int64) bool {
	b := c.block(row)
	return b == nil || b.hi < limit
}

// countExpired counts the rows that TTL eviction has yet to process in blocks whose comparison
// values are all below limit. It does not stop at the first unexpired block, so a row with a
// timestamp far in the future does not delay the eviction of later blocks.
func (c *comparisonCache) countExpired(limit int64) (rows int) {
	for _, b := range c.blocks[min(c.swept, len(c.blocks)):] {
		if b.hi < limit {
			rows += b.rows
		}
	}
	return rows
}

func (c *comparisonCache) markEvicted(limit int64) {
	for i := c.swept; i < len(c.blocks); i++ {
		if c.blocks[i].hi < limit {
			c.blocks[i].rows = 0
		}
	}
	for c.swept < len(c.blocks)-1 && c.blocks[c.swept].rows == 0 {
		c.swept++
	}
}

func (c *comparisonCache) bytes() int64 { return int64(cap(c.blocks))*24 + int64(cap(c.latest))*8 }

// valueRead requests the comparison value of row, the previous version of batch row i.
type valueRead struct {
	row uint64
	i   int
}

// compare fills b.prevValues with the comparison values of the previous versions. If a block's bounds
// determine the outcome, it substitutes a bound for the exact value.
func (x *Index) compare(b *batch) error {
	b.prevValues = slices.Grow(b.prevValues[:0], len(b.seqs))[:len(b.seqs)]
	if !x.rule.expires() && x.values.any && slices.Min(b.values) >= x.values.highest {
		for i := range b.prevValues { // every row of the batch is newer than all earlier rows
			b.prevValues[i] = nullValue
		}
		return nil
	}
	// Keys expire relative to x.watermark, which may advance during this batch, but not past
	// highest. If a block's minimum value is unexpired even at highest, the TTL check does not need
	// to read the block's exact values.
	highest := max(x.watermark.value, slices.Max(b.values))
	for _, value := range x.watermark.pending {
		highest = max(highest, value)
	}
	var open []valueRead
	for i := range b.seqs {
		at := x.keys.find(b.keys.at(i))
		if !at.found {
			continue
		}
		row := at.row()
		if value, known := x.values.known(row); known {
			b.prevValues[i] = value
			continue
		}
		known := x.values.block(row)
		switch {
		case known == nil || row < x.begin:
			b.prevValues[i] = nullValue
		case known.hi < x.rule.before(x.watermark.value, x.rule.ttl): // the whole block has expired
			b.prevValues[i] = known.hi
		case known.lo < x.rule.before(highest, x.rule.ttl), x.rule.deletedTTL > 0 && x.dead.has(row),
			!x.rule.First && b.values[i] < known.hi && b.values[i] >= known.lo:
			open = append(open, valueRead{row, i})
		default:
			// No row of the block has expired, and the new row wins or loses against all of them
			// alike, so the block's minimum can stand in for the exact value.
			b.prevValues[i] = known.lo
		}
	}
	return x.fetchValues(b, open)
}

// fetchValues reads the requested comparison values into b.prevValues.
func (x *Index) fetchValues(b *batch, open []valueRead) error {
	slices.SortFunc(open, func(a, b valueRead) int { return cmp.Compare(a.row, b.row) })
	for len(open) > 0 {
		n, err := x.read(b, open)
		if err != nil {
			return err
		}
		open = open[n:]
	}
	return nil
}

// read fetches comparison values into b.prevValues for the prefix of the requests in open that
// falls in one segment, and returns the length of that prefix. A row that compaction removed gets
// nullValue, the lowest value, because the row that superseded it has yet to be indexed.
func (x *Index) read(b *batch, open []valueRead) (n int, err error) {
	seg := x.find(open[0].row)
	if seg == nil {
		return 0, fmt.Errorf("could not read the upsert comparison value of row %d: the row is no longer in any segment", open[0].row)
	}
	defer seg.Release()
	r, err := newReader(seg, &Rule{Compare: x.rule.Compare}) // opening a key column can decode its whole dictionary
	if err != nil {
		return 0, err
	}
	docs, there := make([]uint32, 0, len(open)), make([]int, 0, len(open))
	for ; n == 0 || n < len(open) && open[n].row < r.end; n++ {
		b.prevValues[open[n].i] = nullValue
		doc, is, err := r.locate(open[n].row)
		if err != nil {
			return 0, err
		}
		if is {
			docs, there = append(docs, doc), append(there, open[n].i)
		}
	}
	if r.compare == nil || len(docs) == 0 {
		return n, nil
	}
	b.prevVec.Reset(r.compare.Meta().Type)
	if err := r.compare.Gather(docs, &b.prevVec); err != nil {
		return 0, err
	}
	for k, value := range ordered(&b.prevVec, nil) {
		b.prevValues[there[k]] = value
	}
	return n, nil
}
