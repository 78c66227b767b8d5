package lifecycle

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestSealBesideLargeBuild(t *testing.T) {
	f := func(rows int, indexed bool, otherTime, wantWait time.Duration, wantDeferred bool) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newServiceWithTables(t)
			s.env.FS, s.env.Memory = vfs.NewMem(), resource.NewPool(8<<20)
			def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{}}
			if indexed {
				def.Config.Indexing.Text = []string{"s"}
			}
			words := column.New(schema.Text, rows)
			for i := range rows {
				words.AppendString(fmt.Sprint("word", i))
			}
			cfg := build.Config{Table: def, Meta: &segment.Metadata{}}
			if _, err := build.FromBatches(t.Context(), s.env.FS, "in", []*column.Batch{{N: rows, Cols: []*column.Vector{words}}}, cfg); err != nil {
				t.Fatal(err)
			}
			open := func(path string) *immutable.Segment {
				seg, err := immutable.Open(s.env.FS, path, immutable.Options{})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(seg.Release)
				return seg
			}
			go func() {
				_ = s.env.Memory.RunBuild(t.Context(), resource.Build{Bytes: s.env.Memory.Size()}, func(func(int64) error) error {
					return takes(otherTime)(t.Context(), nil)
				})
			}()
			synctest.Wait()
			start := time.Now()
			for range 3 { // an owner's seals run one after another, and their waits must not add up
				if err := s.writeSealed(t.Context(), "out", open("in"), cfg); err != nil {
					t.Fatal(err)
				}
			}
			if waited, deferred := time.Since(start), open("out").Metadata().Layout != def.Layout(); waited != wantWait || deferred != wantDeferred {
				t.Errorf("%d rows, indexed %t, beside a build of %v: waited for %v, deferred %t", rows, indexed, otherTime, waited, deferred)
			}
		})
	}
	f(100, true, time.Hour, 0, false)
	f(10_000, false, time.Hour, 0, false)
	f(10_000, true, time.Second, time.Second, false)
	f(10_000, true, time.Hour, maxSealMemoryWait, true)
}

// A reindex occupies the slot that its owner's slow seals need, so it must not wait there for another owner's long build.
func TestReindexBesideLargeBuildFreesItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, segs := newServiceWithTables(t, "")
		s.env.Memory = resource.NewPool(8 << 20)
		table, seg := s.env.View.State().Tables[segs[0].TableId], segs[0]
		numbers := column.New(schema.Int64, 0)
		for i := range int64(20_000) {
			numbers.Append(column.IntValue(schema.Int64, i))
		}
		cfg := build.Config{Table: withoutCostlyIndexes(table.Def), Meta: &segment.Metadata{Name: seg.Name}}
		if _, err := build.FromBatches(t.Context(), s.env.FS, "in", []*column.Batch{{N: numbers.N, Cols: []*column.Vector{numbers}}}, cfg); err != nil {
			t.Fatal(err)
		}
		file, err := immutable.Open(s.env.FS, "in", immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		h := s.segments.NewHandle(table, seg, segstore.StateBuilding)
		h.SetFile(file)
		defer h.Drop()
		go func() {
			_ = s.env.Memory.RunBuild(t.Context(), resource.Build{Bytes: s.env.Memory.Size()}, func(func(int64) error) error {
				return takes(time.Hour)(t.Context(), nil)
			})
		}()
		synctest.Wait()
		start := time.Now()
		if err := s.reindex(t.Context(), table, seg, h); err != nil || time.Since(start) != maxReindexMemoryWait {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}
