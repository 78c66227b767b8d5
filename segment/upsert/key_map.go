package upsert

import (
	"fmt"
	"iter"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// keyMap maps key hashes to the sequence number of the current row, using extendible hashing: the
// top bits select a shard, and shards grow or split independently. Large shards are off-heap, so
// they do not affect GC pacing. A key costs 18 to 23 bytes, including empty slots.
type keyMap struct {
	dir        []*shard // a shard of lower depth occupies several adjacent entries
	arena      *resource.Arena
	depth      uint
	n          int
	splitSlots int // slot count at which a shard splits
	// base is subtracted from sequence numbers so that they fit in the 48 bits of a hash table
	// slot. In a table with several buckets, the high bits of a sequence number identify the
	// bucket, and base is the first sequence number of this partition's bucket.
	base uint64
	// touched receives the sum of the values that prefetch loads, so that the compiler cannot
	// eliminate the loads.
	touched uint64
}

func newKeyMap(arena *resource.Arena) *keyMap {
	s, _ := newShard(arena, 0, 0) // an empty shard is allocated on the heap, which cannot fail
	return &keyMap{dir: []*shard{s}, arena: arena, splitSlots: maxSlots}
}

func (m *keyMap) index(a uint64) int { return int(a >> (64 - m.depth)) }

// prefetch loads the home slots of hashes. The loads are independent, so their cache misses
// overlap.
func (m *keyMap) prefetch(hashes []uint64) {
	var sum uint64
	for _, a := range hashes {
		s := m.dir[m.index(a)]
		sum += uint64(s.mem[s.home(a)*slotBytes])
	}
	m.touched = sum
}

// slotRef is a key's slot or insertion point. It is valid until the map changes.
type slotRef struct {
	shard *shard
	at    int
	found bool
	base  uint64
}

func (m *keyMap) find(h hash) slotRef {
	s := m.dir[m.index(h.a)]
	at, found := s.find(h)
	return slotRef{s, at, found, m.base}
}

// row returns the row of a key that was found.
func (r slotRef) row() uint64 {
	_, w := r.shard.get(r.at)
	return r.base + rowOf(w)
}

// put maps h to row. r must be the result of find(h).
func (m *keyMap) put(r slotRef, h hash, row uint64) error {
	if row -= m.base; row > maxRow {
		return fmt.Errorf("row number %d exceeds the range of the primary key index", row)
	}
	for !r.found {
		if !r.shard.full() && r.shard.insert(r.at, h, row) {
			m.n++
			return nil
		}
		if err := m.grow(m.index(h.a)); err != nil {
			return err
		}
		r = m.find(h)
	}
	r.shard.set(r.at, h.a, word(row, h.tag))
	return nil
}

// grow enlarges or splits the shard at directory index i.
func (m *keyMap) grow(i int) error {
	s := m.dir[i]
	if s.slots < m.splitSlots {
		return m.replace(i, nil, s.slots+s.slots/4)
	}
	if s.depth == m.depth {
		m.widen()
		i *= 2
	}
	// A shard occupies an aligned power-of-two run of directory entries.
	run := 1 << (m.depth - s.depth)
	first := i &^ (run - 1)
	middle := uint64(first+run/2) << (64 - m.depth) // the lowest hash of the second half
	var halves [2]*shard
	for k := range halves {
		half, err := newShard(m.arena, capacityFor(s.n/2), s.depth+1)
		if err != nil {
			if k > 0 {
				halves[0].free()
			}
			return fmt.Errorf("could not allocate memory for the primary key index: %w", err)
		}
		halves[k] = half
	}
	next, fits := s.moveTo(halves[0], 0, middle-1, nil)
	if fits {
		_, fits = s.moveTo(halves[1], next, ^uint64(0), nil)
	}
	if !fits {
		return fmt.Errorf("too many primary key hash collisions: %d keys in one shard", s.n)
	}
	for k := range run {
		m.dir[first+k] = halves[k*2/run]
	}
	s.free()
	return nil
}

// widen doubles the directory.
func (m *keyMap) widen() {
	dir := make([]*shard, 0, 2*len(m.dir))
	for _, s := range m.dir {
		dir = append(dir, s, s)
	}
	m.dir, m.depth = dir, m.depth+1
}

// replace rebuilds a shard with at least the given slot count, omitting rows for which drop returns
// true.
func (m *keyMap) replace(i int, drop func(row uint64) bool, slots int) error {
	s := m.dir[i]
	for ; ; slots += slots/4 + firstSlots {
		next, err := newShard(m.arena, slots, s.depth)
		if err != nil {
			return fmt.Errorf("could not allocate memory for the primary key index: %w", err)
		}
		if _, fits := s.moveTo(next, 0, ^uint64(0), drop); !fits {
			next.free()
			continue
		}
		m.n += next.n - s.n
		run := 1 << (m.depth - s.depth)
		first := i &^ (run - 1)
		for k := range run {
			m.dir[first+k] = next
		}
		s.free()
		return nil
	}
}

// deleteFunc removes each key for which match, called with the key's current row, returns true.
func (m *keyMap) deleteFunc(match func(row uint64) bool) error {
	drop := func(stored uint64) bool { return match(m.base + stored) }
	for i := 0; i < len(m.dir); i += 1 << (m.depth - m.dir[i].depth) {
		if err := m.replace(i, drop, capacityFor(m.dir[i].countRetained(drop))); err != nil {
			return err
		}
	}
	return nil
}

// ascend yields the keys whose hash is at least from, in ascending order, with their current rows.
func (m *keyMap) ascend(from uint64) iter.Seq2[hash, uint64] {
	return func(yield func(hash, uint64) bool) {
		i := m.index(from)
		at := m.dir[i].home(from)
		for i < len(m.dir) {
			s := m.dir[i]
			for ; at < s.slots+spareSlots; at++ {
				a, w := s.get(at)
				if w != 0 && a >= from && !yield(hash{a, uint16(w >> 48)}, m.base+rowOf(w)) {
					return
				}
			}
			run := 1 << (m.depth - s.depth)
			i, at = i&^(run-1)+run, 0
		}
	}
}

// bytes returns the memory that the map holds.
func (m *keyMap) bytes() (n int64) {
	for i := 0; i < len(m.dir); i += 1 << (m.depth - m.dir[i].depth) {
		n += int64(len(m.dir[i].mem))
	}
	return n + int64(len(m.dir))*8
}

func (m *keyMap) free() {
	for i := 0; i < len(m.dir); {
		s := m.dir[i]
		i += 1 << (m.depth - s.depth)
		s.free()
	}
	m.dir = nil
}
