package upsert

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// shard is an ordered linear-probing hash table. The home slot is monotonic in the hash and entries
// stay sorted by hash, so a lookup stops at the first empty slot or larger hash, and resizing is a
// sequential copy. The maximum load factor is 6/7.
//
// A slot has this layout in bytes, and is zero if empty:
//
//	0        8         14    16
//	| hash a | row + 1 | tag |
//
// If the shard is in a file that must be encrypted, each occupied slot is one AES block, under a key that only this shard
// has and that is never stored. The cipher needs no tweak, because no two slots have the same plaintext, and so entries can
// move without being encrypted again. The file reveals which slots are occupied.
type shard struct {
	mem   []byte
	slots int // number of slots that hashes map to, excluding the overflow area (spareSlots)
	n     int
	depth uint           // length of the shared hash prefix, in bits
	block resource.Block // backs mem if it is off-heap

	cipher cipher.Block    // nil unless the slots are encrypted
	plain  [slotBytes]byte // scratch for decryption
}

const (
	slotBytes = 16
	// spareSlots is the overflow area after the last home slot.
	spareSlots = 64
	firstSlots = 64
	// maxSlots is the size at which a shard splits, which bounds the cost of a resize.
	maxSlots = 1 << 18
	// offHeapBytes is the minimum size of an off-heap shard.
	offHeapBytes = 64 << 10
	// maxRow is the highest row number, relative to keyMap.base, that fits in a slot. At a million
	// rows per second, 48 bits last for years.
	maxRow = 1<<48 - 2
)

// newShard returns an empty shard.
func newShard(arena *resource.Arena, slots int, depth uint) (*shard, error) {
	s := &shard{slots: max(slots, firstSlots), depth: depth}
	size := (s.slots + spareSlots) * slotBytes
	if size < offHeapBytes {
		s.mem = make([]byte, size)
		return s, nil
	}
	var err error
	s.block, err = arena.Allocate(size)
	if s.mem = s.block.Bytes; s.block.MustEncrypt() {
		var key [32]byte
		rand.Read(key[:])                   // crypto/rand.Read never fails
		s.cipher, _ = aes.NewCipher(key[:]) // fails only for an invalid key size
	}
	return s, err
}

func (s *shard) free() {
	if s.block.Bytes != nil {
		_ = s.block.Free() // cannot fail for a block that the shard owns
	}
	s.mem, s.block = nil, resource.Block{}
}

// full reports whether the shard is at its maximum load factor.
func (s *shard) full() bool { return s.n >= s.slots-s.slots/7 }

// stored returns the two halves of slot i, which may be encrypted.
func (s *shard) stored(i int) (a, word uint64) {
	b := s.mem[i*slotBytes : i*slotBytes+slotBytes]
	return binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
}

func (s *shard) isEmpty(i int) bool {
	a, word := s.stored(i)
	return a|word == 0
}

// get returns the hash and the word of slot i. The word is 0 if the slot is empty.
func (s *shard) get(i int) (a, word uint64) {
	if s.cipher == nil || s.isEmpty(i) {
		return s.stored(i)
	}
	s.cipher.Decrypt(s.plain[:], s.mem[i*slotBytes:])
	return binary.LittleEndian.Uint64(s.plain[:]), binary.LittleEndian.Uint64(s.plain[8:])
}

func (s *shard) set(i int, a, word uint64) {
	b := s.mem[i*slotBytes : i*slotBytes+slotBytes]
	if s.cipher != nil { // the kernel can write the page at any moment, so it must never hold the plaintext
		binary.LittleEndian.PutUint64(s.plain[:], a)
		binary.LittleEndian.PutUint64(s.plain[8:], word)
		s.cipher.Encrypt(b, s.plain[:])
		return
	}
	binary.LittleEndian.PutUint64(b, a)
	binary.LittleEndian.PutUint64(b[8:], word)
}

func word(row uint64, tag uint16) uint64 { return (row+1)&(1<<48-1) | uint64(tag)<<48 }

func rowOf(word uint64) uint64 { return word&(1<<48-1) - 1 }

// home returns the first slot to probe.
func (s *shard) home(a uint64) int {
	hi, _ := bits.Mul64(a<<s.depth, uint64(s.slots))
	return int(hi)
}

// find returns the slot of a key or, if the key is absent, the slot at which to insert it.
func (s *shard) find(h hash) (at int, found bool) {
	for i := s.home(h.a); ; i++ {
		a, w := s.stored(i) // unlike get, this call is inlined
		if s.cipher != nil {
			a, w = s.get(i)
		}
		switch {
		case w == 0 || a > h.a:
			return i, false
		case a == h.a && uint16(w>>48) == h.tag:
			return i, true
		}
	}
}

// insert adds a key at the slot returned by find. It returns false if the overflow area is full.
func (s *shard) insert(at int, h hash, row uint64) bool {
	end := at
	for !s.isEmpty(end) {
		end++
	}
	if end >= s.slots+spareSlots-1 { // the last slot stays empty as a sentinel
		return false
	}
	copy(s.mem[(at+1)*slotBytes:], s.mem[at*slotBytes:end*slotBytes])
	s.set(at, h.a, word(row, h.tag))
	s.n++
	return true
}

// capacityFor returns the slot count for n keys at a load factor of 0.7.
func capacityFor(n int) int { return n + n*3/7 }

// countRetained counts the keys for which drop returns false.
func (s *shard) countRetained(drop func(row uint64) bool) (n int) {
	for i := range s.slots + spareSlots {
		if _, w := s.get(i); w != 0 && !drop(rowOf(w)) {
			n++
		}
	}
	return n
}

// moveTo copies entries into the empty shard to, starting at slot from and stopping at the first
// hash greater than end. It skips rows for which drop returns true. next is the first slot of s
// that was not processed, and ok is false if the target ran out of slots.
func (s *shard) moveTo(to *shard, from int, end uint64, drop func(row uint64) bool) (next int, ok bool) {
	free := 0
	for ; from < s.slots+spareSlots; from++ {
		a, w := s.get(from)
		if w == 0 || drop != nil && drop(rowOf(w)) {
			continue
		}
		if a > end {
			return from, true
		}
		free = max(free, to.home(a))
		if free >= to.slots+spareSlots-1 {
			return from, false
		}
		to.set(free, a, w)
		free++
		to.n++
	}
	return from, true
}
