package server

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/pkindex"
)

func init() { pkindex.CheckpointRows = 1 } // exercise checkpoints in all tests

// A restart loads the primary-key checkpoint, and tolerates a corrupt one.
func TestKeyCheckpoint(t *testing.T) { testutil.VirtualTime(t, testKeyCheckpoint) }

func testKeyCheckpoint(t *testing.T) {
	c := startKeyed(t, 1, 100, keyedFull)[0]
	r := &keyedRows{rng: rand.New(rand.NewPCG(5, 1)), rows: map[string][2]int64{}}
	add := func() {
		records := make([]string, 130)
		for i := range records {
			records[i] = r.record(40)
		}
		c.stream.Add(0, records...)
		c.awaitTotal(r.total())
	}
	keys := func() *pkindex.Partition {
		if all := c.srv.keys.All(); len(all) == 1 {
			return all[0]
		}
		return nil
	}
	for range 3 {
		add()
	}
	eventually(t, "a key checkpoint is written", func() bool { part := keys(); return part != nil && part.Checkpoint().End >= 200 })
	c.kill()
	c.start()
	// Check before querying, because a query would index these few rows itself.
	eventually(t, "the index resumes from the checkpoint", func() bool { part := keys(); return part != nil && part.Checkpoint().Resumed >= 200 })
	c.awaitTotal(r.total())
	add()
	path := keys().CheckpointPath()
	c.srv.Close()
	f, err := c.disk.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write([]byte("damaged")); err != nil {
		t.Fatal(err)
	}
	f.Close()
	c.start()
	c.awaitTotal(r.total())
	add()
}
