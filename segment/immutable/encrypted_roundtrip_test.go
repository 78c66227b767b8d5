package immutable

import (
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
)

// Readers and rebuilds must not be able to tell which columns are read block by block, even if that changes between two reads.
func TestEncryptedRoundTrip(t *testing.T) {
	fs, dir := crypt.Temporary(new(keyring.Ring), vfs.OS, crypt.WriteOnce), t.TempDir()
	for seed := range testutil.Scale[uint64](6, 40) {
		rng := rand.New(rand.NewPCG(seed, 7))
		rows := []int{0, 1, 40, 600, 5000}[rng.IntN(5)]
		if seed%10 == 7 {
			rows = 140_000
		}
		tb, path := randomTable(rng, rows), filepath.Join(dir, "seg")
		built := tb.build(t, rng, fs, path)
		memory := NewDecryptedMemory(blockcache.New(blockcache.Config{MemoryBytes: int64(seed%3) << 18}))
		s, err := Open(fs, path, Options{Decrypted: memory})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		again, err := build.Segment(t.Context(), fs, filepath.Join(dir, "again"), s, build.Config{Table: tb.cfg.Table})
		if err != nil || again.CRC != built.CRC {
			t.Errorf("seed %d: the rebuilt segment differs: %v", seed, err)
		}
		order := tb.order(t, s)
		var readers sync.WaitGroup
		for i, f := range tb.cfg.Table.Schema.Fields {
			c, err := s.Column(f.ID)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for reader := range uint64(2) {
				readers.Go(func() {
					if msg := checkColumn(rand.New(rand.NewPCG(seed, reader)), c, tb.cols[i], order); msg != "" {
						t.Errorf("seed %d: column %d %v (encoding %d): %s", seed, f.ID, f.Type, c.Meta().Encoding, msg)
					}
				})
			}
			memory.SetLimit(rng.Int64N(2 * int64(s.SizeBytes())))
		}
		readers.Wait()
		if s.Release(); memory.Held() != 0 {
			t.Errorf("seed %d: %d bytes are counted after Release", seed, memory.Held())
		}
	}
}
