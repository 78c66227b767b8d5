package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// passThrough decides at run time whether a partial aggregation pays off. If almost every row is its own
// group, a worker flushes whenever its table is about to outgrow the CPU cache, instead of partitioning
// all rows. The consumer must merge about as many groups either way.
//
// Keys that recur in long cycles, such as those of sensors, look unique at first. The worker therefore
// remembers a sample of the keys that it has flushed, and returns to full aggregation if they come back.
type passThrough struct {
	sample  map[uint64]bool // hashes of flushed keys; nil before the first flush
	repeats int             // sampled keys that were flushed again
	hashes  []uint64
}

const (
	// One in keySampleStep keys is sampled, by its hash, until there are maxSampledKeys.
	keySampleStep  = 1 << 10
	maxSampledKeys = 1 << 12
	// maxRepeatedShare is the largest tolerated number of repeats for each sampled key.
	maxRepeatedShare = 0.25
)

// paysOff reports whether to flush a table in which rows have formed groups. total is the expected size of the input.
func (p *passThrough) paysOff(rows, groups int, total float64) bool {
	// With N equally likely groups, r rows contain about r²/2N duplicates. With 2×total groups, a full
	// aggregation would remove a fifth of the rows.
	rarelyRepeats := float64(rows)*float64(rows)/2 >= 2*total*float64(rows-groups)
	return rarelyRepeats && float64(p.repeats) <= maxRepeatedShare*float64(len(p.sample))
}

// observe samples n flushed keys.
func (p *passThrough) observe(keys []*column.Vector, n int) {
	p.hashes = append(p.hashes[:0], make([]uint64, n)...)
	for _, v := range keys {
		kernel.HashRows(p.hashes, v, 0)
	}
	for _, h := range p.hashes {
		switch {
		case h%keySampleStep != 0:
		case p.sample[h]:
			p.repeats++
		case len(p.sample) < maxSampledKeys:
			p.sample[h] = true
		}
	}
}

// passOn emits the sink's groups, and empties its table but keeps the memory.
func (s *Sink) passOn() error {
	if s.passing.sample == nil {
		s.passing.sample = map[uint64]bool{}
	}
	seg := s.seg
	if err := s.closeSegment(); err != nil {
		return err
	}
	err := s.emit(func(b *column.Batch) error {
		s.passing.observe(b.Cols[:len(s.op.Outs)], b.N)
		return s.send(b)
	})
	if err != nil {
		return err
	}
	s.op.passed.Add(int64(s.table.n))
	s.rows = 0
	s.clear()
	return s.Open(seg)
}
