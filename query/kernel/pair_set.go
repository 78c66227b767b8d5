package kernel

import "math/bits"

// PairSet is a set of (group number, 64-bit word) pairs, such as the distinct values of each group
// in a GROUP BY. The zero value is an empty set.
//
// It starts as a linear-probing hash table of pairs. If the words turn out to be clustered, as
// dimension keys and IDs are, it switches to a hash table of 256-bit bitmaps (blocks), which is
// smaller and more cache-friendly. If the bitmaps later become sparse, it switches back
// permanently.
type PairSet struct {
	n    int
	mask uint32
	// groups holds group + 1 for each slot, or 0 if empty. It is separate from words so that
	// finding an empty slot reads only this array.
	groups []uint32
	words  []uint64
	// blocks is the hash table of bitmaps. If it is not nil, it holds all pairs, and groups and
	// words are unused.
	blocks []pairBlock
	used   int    // number of occupied slots in blocks
	last   uint32 // index of the last slot looked up in blocks; the next insert tries it first
	retry  int    // pair count at which to consider bitmaps again, after they proved too sparse
	fixed  bool   // keep the current representation (pairs or bitmaps) permanently
}

// pairBlock is a bitmap of 256 consecutive values of one group. Bit i stands for the value
// prefix·256 + i. group is the group number + 1, or 0 in an empty slot.
type pairBlock struct {
	prefix uint64
	bits   [4]uint64
	group  uint32
}

const (
	pairBytes      = 12
	pairBlockBytes = 48
	// minPerBlock is the average number of pairs per block required to switch to blocks.
	minPerBlock = 4
	// minBlocked is the number of pairs that a PairSet must hold before it considers switching to
	// bitmaps.
	minBlocked = 512
)

// Len returns the number of pairs.
func (s *PairSet) Len() int { return s.n }

// Bytes returns the memory that the set holds.
func (s *PairSet) Bytes() int64 {
	return int64(len(s.groups))*pairBytes + int64(len(s.blocks))*pairBlockBytes
}

// Insert adds a pair and reports whether it is new.
func (s *PairSet) Insert(g uint32, w uint64) bool {
	if s.blocks != nil {
		return s.insertBlock(g, w)
	}
	if s.n*4 >= len(s.groups)*3 && s.grow() {
		return s.insertBlock(g, w)
	}
	i := uint32(hashPair(g, w)) & s.mask
	for s.groups[i] != 0 {
		if s.groups[i] == g+1 && s.words[i] == w {
			return false
		}
		i = (i + 1) & s.mask
	}
	s.groups[i], s.words[i] = g+1, w
	s.n++
	return true
}

// grow enlarges the table and reports whether it switched to the bitmap representation.
func (s *PairSet) grow() bool {
	if s.n >= max(minBlocked, s.retry) && !s.fixed {
		if s.trySwitchToBlocks() {
			return true
		}
		s.retry = 4 * s.n
	}
	groups, words := s.groups, s.words
	s.reserve(max(16, 2*len(groups)))
	for i, g := range groups {
		if g != 0 {
			s.put(g, words[i])
		}
	}
	return false
}

// reserve allocates an empty pair table. size must be a power of two.
func (s *PairSet) reserve(size int) {
	s.groups, s.words, s.mask = make([]uint32, size), make([]uint64, size), uint32(size-1)
}

// put inserts a pair that is known to be absent. group is in its stored form, the group number plus
// 1.
func (s *PairSet) put(group uint32, w uint64) {
	i := uint32(hashPair(group-1, w)) & s.mask
	for s.groups[i] != 0 {
		i = (i + 1) & s.mask
	}
	s.groups[i], s.words[i] = group, w
}

// trySwitchToBlocks converts the set to the bitmap representation if the bitmaps would be dense
// enough, and reports whether it did. It tests a sample first to avoid a wasted conversion.
func (s *PairSet) trySwitchToBlocks() bool {
	if !s.blocksOf(uint32(s.n / minBlocked)).dense() {
		return false
	}
	b := s.blocksOf(1)
	if !b.dense() {
		return false
	}
	b.fixed = false
	*s = *b
	return true
}

// dense reports whether the bitmaps average at least minPerBlock pairs.
func (s *PairSet) dense() bool { return s.n >= s.used*minPerBlock }

// blocksOf builds the bitmap representation of s as a new set. It includes only about 1/fraction of
// the bitmaps, chosen by hash, so a fraction of 1 gives a full copy.
func (s *PairSet) blocksOf(fraction uint32) *PairSet {
	b := &PairSet{blocks: make([]pairBlock, 64), mask: 63, fixed: true}
	for i, g := range s.groups {
		if g != 0 && sampleHash(g, s.words[i]>>8)%fraction == 0 {
			b.insertBlock(g-1, s.words[i])
		}
	}
	return b
}

// insertBlock implements Insert for the bitmap representation.
func (s *PairSet) insertBlock(g uint32, w uint64) bool {
	b := &s.blocks[s.last]
	if b.group != g+1 || b.prefix != w>>8 {
		if b = s.block(g+1, w>>8); b == nil {
			return s.Insert(g, w)
		}
	}
	word, bit := &b.bits[w>>6&3], uint64(1)<<(w&63)
	if *word&bit != 0 {
		return false
	}
	*word |= bit
	s.n++
	return true
}

// block returns the bitmap for a group and a value prefix, adding it if necessary. It returns nil
// if the table was full and its bitmaps so sparse that the set reverted to storing individual
// pairs.
func (s *PairSet) block(group uint32, prefix uint64) *pairBlock {
	if s.used*4 >= len(s.blocks)*3 && !s.growBlocks() {
		return nil
	}
	b := s.findSlot(group, prefix)
	if b.group == 0 {
		b.group, b.prefix = group, prefix
		s.used++
	}
	return b
}

// sampleHash has no seed, so that the representation and the size of a set depend only on its input.
func sampleHash(group uint32, prefix uint64) uint32 {
	return uint32((prefix*mixA + uint64(group)*mixB) >> 32)
}

// findSlot returns the slot of a block, or the empty slot in which to insert it.
func (s *PairSet) findSlot(group uint32, prefix uint64) *pairBlock {
	i := uint32(hashPair(group, prefix)) & s.mask
	for s.blocks[i].group != 0 && (s.blocks[i].group != group || s.blocks[i].prefix != prefix) {
		i = (i + 1) & s.mask
	}
	s.last = i
	return &s.blocks[i]
}

// growBlocks doubles the block table. If the blocks are sparse, it switches to pairs instead and
// returns false.
func (s *PairSet) growBlocks() bool {
	if !s.fixed && s.n < s.used*minPerBlock/2 {
		s.switchToPairs()
		return false
	}
	old := s.blocks
	s.blocks = make([]pairBlock, 2*len(old))
	s.mask = uint32(len(s.blocks) - 1)
	for i := range old {
		if old[i].group != 0 {
			*s.findSlot(old[i].group, old[i].prefix) = old[i]
		}
	}
	return true
}

// switchToPairs permanently converts the set from blocks to pairs.
func (s *PairSet) switchToPairs() {
	p := PairSet{n: s.n, fixed: true}
	p.reserve(max(16, 1<<bits.Len(uint(s.n*2))))
	s.Each(func(g uint32, w uint64) { p.put(g+1, w) })
	*s = p
}

// Each calls f for every pair, in an order that is unrelated to their hashes. Inserting pairs into
// another set in slot order would overfill one region of its table long before the table grows, and
// linear probing would take quadratic time. The order differs between processes.
func (s *PairSet) Each(f func(g uint32, w uint64)) {
	// Visit runs of consecutive slots, for cache locality. An allocated table has at least this
	// many slots.
	const run = 16
	for k := range len(s.groups) / run {
		from := run * permuteIndex(k, len(s.groups)/run)
		for i, g := range s.groups[from : from+run] {
			if g != 0 {
				f(g-1, s.words[from+i])
			}
		}
	}
	for k := range s.blocks {
		if b := &s.blocks[permuteIndex(k, len(s.blocks))]; b.group != 0 {
			b.each(f)
		}
	}
}

// Merge adds the pairs of o, in which group g becomes groups[g]. Bitmaps are merged as a whole.
func (s *PairSet) Merge(o *PairSet, groups []uint32) {
	insert := func(g uint32, w uint64) { s.Insert(groups[g], w) }
	if o.blocks == nil {
		o.Each(insert)
		return
	}
	for k := range o.blocks {
		if b := &o.blocks[permuteIndex(k, len(o.blocks))]; b.group != 0 && !s.mergeBlock(b, groups[b.group-1]) {
			b.each(insert)
		}
	}
}

// mergeBlock adds the values of src to group g. It returns false if s stores individual pairs.
func (s *PairSet) mergeBlock(src *pairBlock, g uint32) bool {
	if s.blocks == nil {
		return false
	}
	dst := s.block(g+1, src.prefix)
	if dst == nil {
		return false
	}
	for i, w := range src.bits {
		s.n += bits.OnesCount64(w &^ dst.bits[i])
		dst.bits[i] |= w
	}
	return true
}

// AddCounts adds the number of pairs of each group g to counts[g].
func (s *PairSet) AddCounts(counts []int64) {
	for _, g := range s.groups {
		if g != 0 {
			counts[g-1]++
		}
	}
	for i := range s.blocks {
		if b := &s.blocks[i]; b.group != 0 {
			for _, w := range b.bits {
				counts[b.group-1] += int64(bits.OnesCount64(w))
			}
		}
	}
}

// permuteIndex is a pseudorandom permutation of [0, n). n must be a power of two.
func permuteIndex(i, n int) int {
	x, mask := uint64(i), uint64(n-1)
	x = x * (mixA | 1) & mask
	x ^= x >> (bits.Len64(mask)/2 + 1)
	return int(x * (mixB | 1) & mask)
}

func (b *pairBlock) each(f func(g uint32, w uint64)) {
	for i, w := range b.bits {
		for ; w != 0; w &= w - 1 {
			f(b.group-1, b.prefix<<8|uint64(i*64+bits.TrailingZeros64(w)))
		}
	}
}
