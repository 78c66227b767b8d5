package pkindex_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/pkindex"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestUndoLogsShareALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 4 << 20 // half of it holds the undo entries of 131,072 updates
		env, segments := instancetest.NewEnv(t, "a", instancetest.Table(`,"upsertConfig":{"mode":"FULL"}`)), segstore.NewSet()
		segments.Memory.Limit.Store(limit)
		s := pkindex.NewSet(env, segments, nil)
		defer s.Close()
		def := env.View.State().Tables[instancetest.TableID].Def
		var parts []*pkindex.Partition
		for i, rows := range []int{1001, 200_001, 100_001} {
			live := instancetest.Consuming(t, env, segments, fmt.Sprint("s", i), 0)
			instancetest.Append(t, live, make([]int64, rows)...)
			view, part := live.Snapshot(), s.ForPartition(def, uint32(i))
			if err := part.Index().IndexRows(view, time.Now()); err != nil {
				t.Fatal(err)
			}
			view.Release()
			parts = append(parts, part)
		}
		updates := func(i int) int64 { return parts[i].Index().Stats().UndoBytes / 16 }
		if s.AccountMemory(); updates(1) != 200_000 {
			t.Errorf("%d recent entries are left, which running queries may need", updates(1))
		}
		time.Sleep(time.Minute)
		s.AccountMemory()
		if small, a, b := updates(0), updates(1), updates(2); small != 1000 || small+a+b > limit/2/16 || min(a, b) < 48_000 {
			t.Errorf("the logs keep %d, %d and %d entries, want all of the small one and equal parts of the limit", small, a, b)
		}
	})
}
