package group

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// keyFilter is a one-hash Bloom filter on one group key, used once a table has stopped creating
// groups because of a LIMIT. It drops most rows of other groups before their remaining keys are
// read.
type keyFilter struct {
	key  int // index of the filtered GROUP BY key, the one whose codes have the most bits
	bits []uint64
	mask uint64
	pos  []uint32
	rows scan.Rows
	sub  scan.Chunk
}

// keyFilterBits is the minimum size of a keyFilter's Bloom filter, in bits per group.
const keyFilterBits = 64

// newKeyFilter builds a Bloom filter over one key of the sink's existing groups. It returns nil if
// all keys use the keyLazy encoding, which the filter does not support.
func (s *Sink) newKeyFilter() *keyFilter {
	f := &keyFilter{key: -1}
	for k, kr := range s.table.keys {
		if kr.k.kind != keyLazy && (f.key < 0 || kr.k.bits() > s.table.keys[f.key].k.bits()) {
			f.key = k
		}
	}
	if f.key < 0 {
		return nil
	}
	words := 1
	for words*64 < s.table.n*keyFilterBits {
		words *= 2
	}
	f.bits, f.mask = make([]uint64, words), uint64(words*64-1)
	for g := range s.table.n {
		code, _ := s.table.code(f.key, g)
		h := kernel.HashWord(code) & f.mask
		f.bits[h>>6] |= 1 << (h & 63)
	}
	f.pos = s.r.Buf.Uint32s(scan.ChunkRows)
	f.rows.Init(s.op.inp.Task, len(s.op.inp.Leaf.Joins))
	return f
}

// pass returns the rows of a chunk that may belong to a group.
func (f *keyFilter) pass(s *Sink, c *scan.Chunk) (*scan.Chunk, error) {
	kr := s.table.keys[f.key]
	if err := kr.read(c); err != nil {
		return nil, err
	}
	n := 0
	for i, code := range kr.codes[:c.N] {
		h := kernel.HashWord(code) & f.mask
		f.pos[n] = uint32(i)
		n += int(f.bits[h>>6] >> (h & 63) & 1)
	}
	if n > c.N/2 {
		return c, nil
	}
	f.rows.N = 0
	f.rows.Add(c, f.pos[:n])
	f.sub = f.rows.Chunk()
	s.r.Next(&f.sub)
	return &f.sub, nil
}
