package server

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// fixture is a table with one JSON column and one consuming segment, replicated on servers a and b.
type fixture struct {
	collector pathCollector
	state     *clusterview.State
	segments  *segstore.Set
	live      *mutable.Segment
}

func newFixture(t *testing.T) *fixture {
	table := instancetest.Table("")
	table.GetTable().Schema = clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"n","dataType":"JSON"}]}`)
	seg := &pb.Segment{Name: "seg", TableId: instancetest.TableID, Replicas: []string{"a", "b"}}
	env := instancetest.NewEnv(t, "a", table, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
	f := &fixture{state: env.View.State(), segments: segstore.NewSet()}
	f.collector.setCapacity(1 << 30)
	f.live = instancetest.Consuming(t, env, f.segments, seg.Name, 0)
	t.Cleanup(f.segments.Close)
	return f
}

func (f *fixture) ingest(t *testing.T, docs ...string) {
	t.Helper()
	typ := f.state.Tables[instancetest.TableID].Def.Schema.Fields[0].Type
	v := column.New(typ, len(docs))
	for _, doc := range docs {
		v.Append(column.BytesValue(typ, []byte(doc)))
	}
	if err := errors.Join(f.live.Append(&column.Batch{N: v.N, Cols: []*column.Vector{v}}), f.live.Commit(mutable.Commit{})); err != nil {
		t.Fatal(err)
	}
}

// counts returns the row counts of a segment, by path and type.
func (f *fixture) counts(t *testing.T, segment string) map[string]int64 {
	t.Helper()
	b, err := f.collector.Rows(t.Context(), nil, f.state, f.segments, []string{segment})
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]int64{}
	for i := range b.N {
		out[fmt.Sprintf("%s %s", b.Cols[2].Bytes(i), b.Cols[3].Bytes(i))] = b.Cols[4].Int64s[i]
	}
	return out
}

func TestGrowingSegmentCountsEachRowOnce(t *testing.T) {
	f := newFixture(t)
	f.ingest(t, `{"a": 1}`, `{"a": 1.5}`)
	if got, want := f.counts(t, "seg"), (map[string]int64{"$ object": 2, "$.a number": 2}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	f.ingest(t, `{"a": {"b": "x"}}`)
	if got, want := f.counts(t, "seg"), (map[string]int64{"$ object": 3, "$.a number": 2, "$.a object": 1, "$.a.b string": 1}); !maps.Equal(got, want) {
		t.Errorf("after another row: got %v, want %v", got, want)
	}
}

func TestOnlyNamedSegmentsAreCounted(t *testing.T) {
	f := newFixture(t)
	f.ingest(t, `{"a": 1}`)
	if named, other := f.counts(t, "seg"), f.counts(t, "other"); len(named) == 0 || len(other) != 0 {
		t.Errorf("the segment has %v, and one that is not loaded has %v", named, other)
	}
}

func TestPathLimitKeepsCountingKnownPaths(t *testing.T) {
	f := newFixture(t)
	for i := range maxPerSegment {
		f.ingest(t, fmt.Sprintf(`{"k%d": 1}`, i))
	}
	f.counts(t, "seg")
	f.ingest(t, `{"k0": 1, "late": 1}`)
	if got := f.counts(t, "seg"); len(got) != maxPerSegment || got["$.k0 number"] != 2 {
		t.Errorf("got %d paths and %d rows with k0, want %d and 2", len(got), got["$.k0 number"], maxPerSegment)
	}
}

func TestLongPathsAreLimitedInBytes(t *testing.T) {
	var c pathCounts
	for i := range maxPerSegment {
		c.add(pathCount{typedPath: typedPath{path: fmt.Sprintf("%*d", 10*bytesPerPath, i)}}, maxPerSegment)
	}
	if len(c.list) != maxPerSegment/10 {
		t.Errorf("%d paths are cached, want %d", len(c.list), maxPerSegment/10)
	}
}

func TestLongDocumentsAreCountedInSmallBatches(t *testing.T) {
	const rows, rowBytes = 200, 300_000
	f := newFixture(t)
	for i := range rows {
		f.ingest(t, fmt.Sprintf(`["%*d"]`, rowBytes, i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := f.counts(t, "seg")["$ array"]
	if runtime.ReadMemStats(&after); got != rows || after.TotalAlloc-before.TotalAlloc >= rows*rowBytes {
		t.Errorf("counted %d rows with %d bytes", got, after.TotalAlloc-before.TotalAlloc)
	}
}

func TestPathCountsObeyMemoryLimits(t *testing.T) {
	f := newFixture(t)
	f.ingest(t, `{"a": 1}`)
	f.collector.added.Store(resource.Process().Caches / 2)
	if _, err := f.collector.Rows(t.Context(), resource.NewPool(100), f.state, f.segments, []string{"seg"}); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
	if _, cached := f.collector.cache.Load("seg"); cached {
		t.Error("the cache has grown beyond its limit")
	}
}

func TestPathsOfAllColumnsAreLimited(t *testing.T) {
	for pathBytes, want := range map[int]int{10: clusterstate.MaxJSONPaths, 2 * bytesPerPath: clusterstate.MaxJSONPaths/2 + 100} {
		byColumn := map[tableColumn][]pathCount{}
		for c := range 100 {
			var list []pathCount
			for i := range maxPerSegment {
				list = append(list, pathCount{typedPath: typedPath{path: fmt.Sprintf("%*d", pathBytes, i)}, rows: 1})
			}
			byColumn[tableColumn{"t", fmt.Sprint(c)}] = append(list, pathCount{typedPath: typedPath{path: "$"}, rows: 1})
		}
		if got := mostFrequentPaths(byColumn); len(got) != want || got[99].path != "$" {
			t.Errorf("got %d paths of %d bytes, want %d with the roots first", len(got), pathBytes, want)
		}
	}
}
