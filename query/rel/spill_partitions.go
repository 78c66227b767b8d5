package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// spillPartitions hash-partitions rows into temporary files, so that equal keys share a file. A
// spilling operator processes one partition at a time and repartitions any that is still too large.
type spillPartitions struct {
	rt    *queryRuntime
	owner string
	types []schema.Type
	level int
	files [partitionCount]*rowFile

	hashes []uint64
	pos    [partitionCount][]uint32
	g      gatherer

	selectedRows, selectedKeys gatherer // for AddSelected
}

const (
	// partitionCount is the fan-out of one level of partitioning.
	partitionCount = 16
	// maxSpillLevel limits recursive repartitioning: 16^4 partitions are enough, and no depth can split
	// a single key.
	maxSpillLevel = 4
)

// NewSpillPartitions returns empty partitions for the operator named owner. level is the
// repartitioning depth; each level uses a different hash function.
func (rt *queryRuntime) NewSpillPartitions(owner string, types []schema.Type, level int) *spillPartitions {
	return &spillPartitions{rt: rt, owner: owner, types: types, level: level}
}

// Add writes each row of b to its partition. keys holds the key columns of b's rows.
func (p *spillPartitions) Add(b *column.Batch, keys []*column.Vector) error {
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
	// Hash again, salted with the level. Otherwise all keys of a partition would share hash bits, and
	// would collide in its hash table and at the next level. The salts must differ in many bits:
	// HashWord is one multiplication, so its results for neighboring inputs are correlated.
	salt := kernel.StableHashWord(uint64(p.level))
	for i, h := range p.hashes {
		k := kernel.HashWord(h^salt) % partitionCount
		p.pos[k] = append(p.pos[k], uint32(i))
	}
	width := &column.Batch{N: b.N, Cols: b.Cols[:len(p.types)]}
	for k, pos := range p.pos {
		if len(pos) == 0 {
			continue
		}
		if p.files[k] == nil {
			f, err := p.rt.NewRowFile(p.owner, p.types)
			if err != nil {
				return err
			}
			p.files[k] = f
		}
		if err := p.files[k].Add(p.g.Take(p.rt, width, pos)); err != nil {
			return err
		}
	}
	return nil
}

// AddSelected is like Add, but writes only the rows at the positions pos.
func (p *spillPartitions) AddSelected(b *column.Batch, keys []*column.Vector, pos []uint32) error {
	switch len(pos) {
	case 0:
		return nil
	case b.N:
		return p.Add(b, keys)
	}
	return p.Add(p.selectedRows.Take(p.rt, b, pos), p.selectedKeys.Take(p.rt, &column.Batch{N: b.N, Cols: keys}, pos).Cols)
}

// Flush writes the buffered rows of every partition. p may be nil.
func (p *spillPartitions) Flush() error {
	if p == nil {
		return nil
	}
	for _, f := range p.files {
		if f == nil {
			continue
		}
		if err := f.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// Take returns the next non-empty partition, or nil. The caller closes it.
func (p *spillPartitions) Take() operator {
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

// Close deletes the spill files, except those that have been handed to a caller, as by Take. p may
// be nil.
func (p *spillPartitions) Close() {
	if p == nil {
		return
	}
	for i, f := range p.files {
		f.Close()
		p.files[i] = nil
	}
}
