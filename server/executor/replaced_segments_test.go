package executor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestReplacedSegmentIsChargedOnceWhileItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, set := instancetest.NewEnv(t, "a", instancetest.Table("")), segstore.NewSet()
		pool := resource.NewPool(1 << 30)
		replaced := New(env, set, nil, nil, nil, nil, Config{Memory: pool}).replaced
		live := instancetest.Consuming(t, env, set, "s", 0)
		read := func() (stop func()) {
			return replaced.watch(t.Context(), "reader", func(error) {}, []segment.Segment{live.Snapshot()})
		}
		expect := func(when string, want int64) {
			t.Helper()
			if time.Sleep(2*replacedCheckInterval + time.Millisecond); pool.Used() != want {
				t.Errorf("%s: %d bytes are charged, want %d", when, pool.Used(), want)
			}
		}
		stopFirst := read()
		instancetest.Append(t, live, make([]int64, 10_000)...)
		stopSecond := read()
		expect("while the segment is consuming", 0)
		set.Get("s").Seal(live.Snapshot(), "")
		expect("while the segment waits for its build", 0)

		stopThird := read()
		set.Remove("s")
		expect("with three readers", live.Bytes())
		stopFirst()
		stopSecond()
		expect("with one reader", live.Bytes())
		stopThird()
		expect("without readers", 0)
	})
}
