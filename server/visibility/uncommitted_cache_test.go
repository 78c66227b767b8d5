package visibility

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/server/instance"
)

func TestUncommittedRowsReturnTheirMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		pool := resource.NewPool(100)
		u := NewUncommitted(&instance.Env{Config: instance.Config{Memory: pool}}, nil)
		read := func(block string, bytes int64) *uncommittedReader {
			reader := &uncommittedReader{user: "writer", entries: map[string]*uncommittedRows{}}
			reader.cancel = func(error) { go u.release(reader) }
			if err := u.acquire(block, reader).memory.Set(bytes); err != nil {
				t.Fatal(err)
			}
			return reader
		}
		u.release(read("idle", 10))
		read("in use", 80)
		other := pool.OpenFor("other", nil, 0, nil)
		if err := other.Reserve(30); err != nil || pool.Used() != 40 {
			t.Errorf("after an eviction: got %v, and %d bytes are in use", err, pool.Used())
		}
		time.Sleep(uncommittedTTL + time.Second)
		if pool.Used() != 30 {
			t.Errorf("after the expiry: %d bytes are in use", pool.Used())
		}
	})
}
