package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// spillPartitions hash-partitions rows into temporary files, so that equal keys share a file. A
// spilling operator processes one partition at a time and repartitions any that is still too large.
type spillPartitions struct {
	q     *Runtime
	owner string
	types []schema.Type
	level int
	files [PartitionCount]*rowFile

	hashes []uint64
	pos    [PartitionCount][]uint32
	g      gatherer
}

const (
	PartitionCount = 16
	// MaxSpillLevel limits recursive repartitioning: 16^4 partitions are enough, and no depth can split
	// a single key.
	MaxSpillLevel = 4
)

func (q *Runtime) newSpillPartitions(owner string, types []schema.Type, level int) *spillPartitions {
	return &spillPartitions{q: q, owner: owner, types: types, level: level}
}

// add writes each row of b to its partition. keys holds the key columns of b's rows.
func (p *spillPartitions) add(b *column.Batch, keys []*column.Vector) error {
	if cap(p.hashes) < b.N {
		p.hashes = make([]uint64, b.N)
	}
	p.hashes = p.hashes[:b.N]
	clear(p.hashes)
	for _, v := range keys {
		kernel.HashRows(p.hashes, v, 0)
	}
	for i := range p.pos {
		p.pos[i] = p.pos[i][:0]
	}
	for i, h := range p.hashes {
		// Rehash, because the partition's hash tables use the original hash.
		k := kernel.HashWord(h+uint64(p.level)) % PartitionCount
		p.pos[k] = append(p.pos[k], uint32(i))
	}
	width := &column.Batch{N: b.N, Cols: b.Cols[:len(p.types)]}
	for k, pos := range p.pos {
		if len(pos) == 0 {
			continue
		}
		if p.files[k] == nil {
			f, err := p.q.newRowFile(p.owner, p.types)
			if err != nil {
				return err
			}
			p.files[k] = f
		}
		if err := p.files[k].add(p.g.take(width, pos)); err != nil {
			return err
		}
	}
	return nil
}

// AddSelected is add for some of the rows.
func (p *spillPartitions) AddSelected(b *column.Batch, keys []*column.Vector, pos []uint32) error {
	switch len(pos) {
	case 0:
		return nil
	case b.N:
		return p.add(b, keys)
	}
	rows, of := gatherer{}, gatherer{}
	return p.add(rows.take(b, pos), of.take(&column.Batch{N: b.N, Cols: keys}, pos).Cols)
}

func (p *spillPartitions) flush() error {
	if p == nil {
		return nil
	}
	for _, f := range p.files {
		if f == nil {
			continue
		}
		if err := f.flush(); err != nil {
			return err
		}
	}
	return nil
}

// take returns the next non-empty partition, or nil. The caller closes it.
func (p *spillPartitions) take() operator {
	if p == nil {
		return nil
	}
	for i, f := range p.files {
		if f != nil {
			return p.Partition(i)
		}
	}
	return nil
}

// Partition returns part i, which the caller closes.
func (p *spillPartitions) Partition(i int) operator {
	f := p.files[i]
	if f == nil {
		return emptyOperator{}
	}
	p.files[i] = nil
	return f
}

func (p *spillPartitions) close() {
	if p == nil {
		return
	}
	for i, f := range p.files {
		f.close()
		p.files[i] = nil
	}
}

type emptyOperator struct{}

func (emptyOperator) open() error                  { return nil }
func (emptyOperator) next() (*column.Batch, error) { return nil, nil }
func (emptyOperator) close()                       {}
