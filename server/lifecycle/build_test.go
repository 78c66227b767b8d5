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
