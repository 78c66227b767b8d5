package temporal

import (
	"bytes"
	"cmp"
	"errors"
	"hash/maphash"
	"math/bits"

	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// dictionary assigns dense codes either to 64-bit words or to strings, and to NULL. It stores each
// value once, in code order, and indexes the values with a linear-probing hash table of four bytes
// per slot. A failed insertion leaves its contents unchanged.
type dictionary struct {
	alloc *offheap.Allocator
	// slots has 1<<width entries, of which at most 3/4 are used. The low width bits of a slot hold
	// code + 1, or 0 if it is empty. The other bits hold the hash bits that its position does not
	// imply, so that a probe rarely reads the value of another code.
	slots offheap.Array[uint32]
	width uint
	// words is indexed by dictionary code. It holds the 64-bit value itself or, if isText is true,
	// the offset in text at which the string value ends.
	words  offheap.Array[uint64]
	text   offheap.Array[byte]
	isText bool
	null   uint32 // code of NULL + 1, or 0
	// touched receives the sum of the values that prefetch loads, so that the compiler cannot
	// eliminate the loads.
	touched uint32
}

const (
	minSlots = 64
	// spread is an odd multiplier with irregular bits.
	spread = 0x9e3779b97f4a7c15
	// prefetchRows is the number of values whose slots are loaded together.
	prefetchRows = 128
	// cachedSlots is the largest hash table size that is assumed to fit in the CPU cache, so that
	// prefetching is skipped.
	cachedSlots = 1 << 17
)

// The seeds keep a writer from choosing keys that collide, whose insertion would take quadratic time. Codes
// do not depend on them.
var (
	textSeed = maphash.MakeSeed()
	wordSeed = maphash.String(textSeed, "word")
)

func hashWord(w uint64) uint32 {
	hi, lo := bits.Mul64(w^wordSeed, spread)
	return uint32((hi ^ lo) * spread >> 32)
}

func hashText(b []byte) uint32 { return uint32(maphash.Bytes(textSeed, b)) }

func (d *dictionary) len() int { return len(d.words.Items) }

// home returns the first slot to probe for a hash, and the hash bits that are stored in the slot.
func (d *dictionary) home(hash uint32) (slot, tag uint32) {
	both := uint64(hash) << (d.width & 63)
	return uint32(both >> 32), uint32(both)
}

// textOf returns the string of a code. It is valid until the next insertion.
func (d *dictionary) textOf(code uint32) []byte {
	start := uint64(0)
	if code > 0 {
		start = d.words.Items[code-1]
	}
	return d.text.Items[start:d.words.Items[code]]
}

// findWord returns the code of w, or noKey.
func (d *dictionary) findWord(w uint64) uint32 {
	slots := d.slots.Items
	if len(slots) == 0 || d.isText {
		return noKey
	}
	mask := uint32(len(slots) - 1)
	for i, tag := d.home(hashWord(w)); slots[i] != 0; i = (i + 1) & mask {
		if s := slots[i] ^ tag; s <= mask && d.words.Items[s-1] == w {
			return s - 1
		}
	}
	return noKey
}

// findText returns the code of b, or noKey.
func (d *dictionary) findText(b []byte, hash uint32) uint32 {
	if !d.isText {
		return noKey
	}
	slots := d.slots.Items
	mask := uint32(len(slots) - 1)
	for i, tag := d.home(hash); slots[i] != 0; i = (i + 1) & mask {
		if s := slots[i] ^ tag; s <= mask && bytes.Equal(d.textOf(s-1), b) {
			return s - 1
		}
	}
	return noKey
}

// addWords stores the codes of words in dst, assigning codes to new words.
func addWords[T int32 | int64 | uint64](d *dictionary, words []T, dst []uint32) error {
	for len(words) > 0 {
		n := min(len(words), prefetchRows)
		if len(d.slots.Items) > cachedSlots {
			for i, w := range words[:n] {
				dst[i] = hashWord(uint64(w))
			}
			d.prefetch(dst[:n])
		}
		for i, w := range words[:n] {
			if dst[i] = d.findWord(uint64(w)); dst[i] != noKey {
				continue
			}
			if err := d.grow(); err != nil {
				return err
			}
			dst[i] = d.insert(uint64(w), hashWord(uint64(w)))
		}
		words, dst = words[n:], dst[n:]
	}
	return nil
}

// addText returns the code of b, assigning one if b is new.
func (d *dictionary) addText(b []byte, hash uint32) (uint32, error) {
	if code := d.findText(b, hash); code != noKey {
		return code, nil
	}
	if err := cmp.Or(d.grow(), d.text.Grow(d.alloc, len(b))); err != nil {
		return 0, err
	}
	d.isText, d.text.Items = true, append(d.text.Items, b...)
	return d.insert(uint64(len(d.text.Items)), hash), nil
}

// addNull returns the code of NULL, which has no slot.
func (d *dictionary) addNull() (uint32, error) {
	if d.null == 0 {
		if err := d.grow(); err != nil {
			return 0, err
		}
		d.words.Items = append(d.words.Items, uint64(len(d.text.Items)))
		d.null = uint32(d.len())
	}
	return d.null - 1, nil
}

// prefetch loads the home slots of at most prefetchRows hashes, and the words that match there. The
// loads of each loop are independent, so their cache misses overlap.
func (d *dictionary) prefetch(hashes []uint32) {
	if len(d.slots.Items) <= cachedSlots {
		return
	}
	var found [prefetchRows]uint32
	for i, hash := range hashes {
		slot, tag := d.home(hash)
		found[i] = d.slots.Items[slot] ^ tag
	}
	sum, last := uint64(0), uint32(d.len()-1)
	for _, s := range found[:len(hashes)] {
		sum += d.words.Items[min(s-1, last)]
	}
	d.touched += uint32(sum)
}

// insert assigns the next code. The caller must call grow first.
func (d *dictionary) insert(word uint64, hash uint32) uint32 {
	code := uint32(d.len())
	d.words.Items = append(d.words.Items, word)
	d.place(code, hash)
	return code
}

func (d *dictionary) place(code, hash uint32) {
	slots := d.slots.Items
	i, tag := d.home(hash)
	for slots[i] != 0 {
		i = (i + 1) & uint32(len(slots)-1)
	}
	slots[i] = tag | (code + 1)
}

// grow ensures capacity for one more code.
func (d *dictionary) grow() error {
	if err := d.words.Grow(d.alloc, 1); err != nil || d.len() < len(d.slots.Items)/4*3 {
		return err
	}
	if d.width == 32 {
		return errors.New("temporal table has too many distinct keys: the key dictionary is limited to 2^32 slots")
	}
	slots, err := offheap.NewArray[uint32](d.alloc, max(minSlots, 2*len(d.slots.Items)))
	if err != nil {
		return err
	}
	slots.Clear() // reading a fresh page before writing it would fault twice
	d.slots.Free()
	d.slots, d.width = slots, uint(bits.TrailingZeros(uint(len(slots.Items))))
	var buf [prefetchRows]uint32
	for first := 0; first < d.len(); first += prefetchRows {
		hashes := buf[:min(prefetchRows, d.len()-first)]
		for i := range hashes {
			if d.isText {
				hashes[i] = hashText(d.textOf(uint32(first + i)))
			} else {
				hashes[i] = hashWord(d.words.Items[first+i])
			}
		}
		d.prefetch(hashes)
		for i, hash := range hashes {
			if code := uint32(first + i); code+1 != d.null {
				d.place(code, hash)
			}
		}
	}
	return nil
}

func (d *dictionary) heapBytes() int64 {
	return d.slots.Mem.HeapBytes() + d.words.Mem.HeapBytes() + d.text.Mem.HeapBytes()
}

func (d *dictionary) free() {
	d.slots.Free()
	d.words.Free()
	d.text.Free()
}
