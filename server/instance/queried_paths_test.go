package instance

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
)

func TestQueriedPathsAreBounded(t *testing.T) {
	var q QueriedPaths
	now := time.Unix(0, 0)
	record := func(key string) {
		now = now.Add(time.Second)
		q.Record(1, []segment.QueriedPath{{Column: 1, Keys: []string{key}}}, now)
	}
	for i := range 2 * segment.MaxQueriedPaths {
		record("often")
		record(strconv.Itoa(i))
	}
	record("\xff")
	record("a\x00b")
	paths := q.Of(1, now)
	has := func(key string) bool {
		return slices.ContainsFunc(paths, func(p *pb.QueriedPath) bool { return p.Keys[0] == key })
	}
	if len(paths) != segment.MaxQueriedPaths || !has("often") || has("0") || has("\xff") || has("a") {
		t.Errorf("got %d paths: %v", len(paths), paths)
	}
	if paths := q.Of(1, now.Add(2*queriedPathLife)); len(paths) > 0 {
		t.Errorf("unused paths remain: %v", paths)
	}
}
