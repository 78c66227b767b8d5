package upsert

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// TestKeyMap checks keyMap against a Go map through growth, splits and deletion.
func TestKeyMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	m, want := newKeyMap(nil), map[hash]uint64{}
	defer m.free()
	m.splitSlots = 1 << 10
	keys := make([]hash, 40_000)
	for i := range keys {
		// Each pair of keys has the same 64-bit hash and differs only in the 16-bit tag.
		keys[i] = hash{mix(uint64(i / 2)), uint16(i % 2)}
	}
	for row := range uint64(60_000) {
		h := keys[rng.IntN(len(keys))]
		at := m.find(h)
		if old, had := want[h]; had != at.found || had && at.row() != old {
			t.Fatalf("row %d: found %v, want %d %v", row, at.found, old, had)
		}
		if err := m.put(at, h, row); err != nil {
			t.Fatal(err)
		}
		want[h] = row
	}
	if per := float64(m.bytes()) / float64(m.n); m.n != len(want) || per > 24 {
		t.Errorf("%d keys of %d, %.1f bytes each", m.n, len(want), per)
	}
	if err := m.deleteFunc(func(row uint64) bool { return row < 50_000 }); err != nil {
		t.Fatal(err)
	}
	for h, row := range want {
		if at := m.find(h); at.found != (row >= 50_000) || at.found && at.row() != row {
			t.Fatalf("row %d after deletion: found %v", row, at.found)
		}
	}
	if per := float64(m.bytes()) / float64(m.n); per > 30 {
		t.Errorf("%.1f bytes per key after deletion", per)
	}
}

// A number must not collide with NULL.
func TestHashes(t *testing.T) {
	v := column.New(schema.Int64, 2)
	v.Append(column.IntValue(schema.Int64, nullHash))
	v.AppendNull()
	var h hasher
	h.reset(2, 0)
	h.column(v)
	if h.at(0) == h.at(1) {
		t.Error("a number has the hash of NULL")
	}
	for _, f := range []float64{-1e300, -1, -0.5, 0, 1e-9, 7, 1e300} {
		if got := unordered(orderedFloat(f)); got != f {
			t.Errorf("%v comes back as %v", f, got)
		}
		if orderedFloat(f) >= orderedFloat(f+max(1, f/2)) && f > 0 || orderedFloat(f-1e290) > orderedFloat(f) {
			t.Errorf("%v is out of order", f)
		}
	}
}

// Keys beyond the memory limit spill to files and remain accessible.
func TestKeysBeyondMemory(t *testing.T) {
	const keys, limit = 200_000, 1 << 20
	before, arena := vfs.OffHeapBytes(), resource.NewArena(limit, t.TempDir())
	m := newKeyMap(arena)
	m.splitSlots = 1 << 13
	for row := range uint64(keys) {
		h := hash{a: mix(row)}
		if err := m.put(m.find(h), h, row); err != nil {
			t.Fatal(err)
		}
	}
	for row := range uint64(keys) {
		if at := m.find(hash{a: mix(row)}); !at.found || at.row() != row {
			t.Fatalf("the key of row %d is lost", row)
		}
	}
	if held := vfs.OffHeapBytes() - before; held > limit || arena.FileBackedBytes() < keys*slotBytes-limit {
		t.Errorf("%d bytes in memory, %d in files", held, arena.FileBackedBytes())
	}
	if m.free(); arena.FileBackedBytes() != 0 || vfs.OffHeapBytes() != before {
		t.Errorf("%d bytes in memory and %d in files are left", vfs.OffHeapBytes()-before, arena.FileBackedBytes())
	}

	m = newKeyMap(resource.NewArena(0, filepath.Join(t.TempDir(), "gone")))
	defer m.free()
	for row := uint64(0); row < keys; row++ {
		h := hash{a: mix(row)}
		if err := m.put(m.find(h), h, row); errors.Is(err, fs.ErrNotExist) {
			return
		}
	}
	t.Error("no error for keys that fit neither in memory nor on disk")
}

// The files of an encrypted arena hold no hash or row number, and the map works as in memory.
func TestEncryptedKeyFiles(t *testing.T) {
	const keys = 50_000
	arena := resource.NewArena(0, t.TempDir())
	arena.Encrypted = true
	m := newKeyMap(arena)
	defer m.free()
	m.splitSlots = 1 << 14
	for row := range uint64(2 * keys) {
		h := hash{a: mix(row % keys)}
		if err := m.put(m.find(h), h, row); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.deleteFunc(func(row uint64) bool { return row%10 == 0 }); err != nil {
		t.Fatal(err)
	}
	for key := range uint64(keys) {
		h := hash{a: mix(key)}
		at := m.find(h)
		if at.found != (key%10 != 0) || at.found && at.row() != keys+key {
			t.Fatalf("key %d: found %t", key, at.found)
		}
		if a, w := at.shard.stored(at.at); at.found && (a == h.a || w == word(keys+key, 0)) {
			t.Fatalf("key %d is not encrypted", key)
		}
	}
}

// unmix is the inverse of mix.
func unmix(x uint64) uint64 {
	x = (x ^ x>>31 ^ x>>62) * 0x319642b2d24d8ec3
	x = (x ^ x>>27 ^ x>>54) * 0x96de1b173f119089
	return x ^ x>>30 ^ x>>60
}

// More than spareSlots keys at the end of a shard would double the directory until memory runs out.
func TestChosenKeysAreSpread(t *testing.T) {
	const keys = 2 * spareSlots
	inOneSlot := func(seed uint64, add func(h *hasher, i int)) (n int) {
		var h hasher
		h.reset(keys, seed)
		for i := range keys {
			if add(&h, i); h.a[i]>>32 == h.a[0]>>32 {
				n++
			}
		}
		return n
	}
	adjacent := func(h *hasher, i int) { h.number(i, unmix(^uint64(i))) }
	if known, unknown := inOneSlot(0, adjacent), inOneSlot(7, adjacent); known != keys || unknown != 1 {
		t.Errorf("%d numbers share a slot with the expected seed, and %d with another", known, unknown)
	}
	if n := inOneSlot(7, func(h *hasher, i int) { h.digest(i, 1, uint64(i)) }); n != 1 {
		t.Errorf("%d strings with the same xxHash share a slot", n)
	}
	if (&Rule{Seed: 7}).id() == (&Rule{Seed: 8}).id() {
		t.Error("a checkpoint is valid for another seed")
	}
}
