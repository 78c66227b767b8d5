package instance

import (
	"maps"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// queriedPathLife is how long a path is remembered after its last use.
	queriedPathLife = 7 * 24 * time.Hour
	// maxQueriedPathBytes bounds the size of the Raft entry that ends a segment.
	maxQueriedPathBytes = 256
)

// QueriedPaths tracks the JSON paths that recent queries have read on this server. The proposal that
// ends a segment carries them, so that all replicas give the same paths sub-columns. The zero value is
// ready to use, and it is safe for concurrent use.
type QueriedPaths struct {
	mu      sync.Mutex
	byTable map[uint32]map[pathKey]pathUse
}

type pathKey struct {
	column uint32
	text   string
}

type pathUse struct {
	path segment.QueriedPath
	last time.Time
}

// Record notes that a query of a table reads paths. The least recently used paths make room for them.
func (q *QueriedPaths) Record(tableID uint32, paths []segment.QueriedPath, now time.Time) {
	if len(paths) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	uses := q.byTable[tableID]
	if uses == nil {
		if q.byTable == nil {
			q.byTable = map[uint32]map[pathKey]pathUse{}
		}
		for id := range q.byTable { // forget dropped tables
			q.expire(id, now)
		}
		uses = map[pathKey]pathUse{}
		q.byTable[tableID] = uses
	}
	for _, p := range paths[:min(len(paths), segment.MaxQueriedPaths)] {
		// Protobuf cannot encode a string that is not valid UTF-8.
		text := jsonmatch.FormatKeys(p.Keys)
		if len(text) <= maxQueriedPathBytes && !slices.ContainsFunc(p.Keys, func(key string) bool { return !utf8.ValidString(key) }) {
			uses[pathKey{p.Column, text}] = pathUse{p, now}
		}
	}
	if excess := len(uses) - segment.MaxQueriedPaths; excess > 0 {
		oldestFirst := slices.SortedFunc(maps.Keys(uses), func(a, b pathKey) int { return uses[a].last.Compare(uses[b].last) })
		for _, key := range oldestFirst[:excess] {
			delete(uses, key)
		}
	}
}

// Of returns the recently queried paths of a table, in no particular order.
func (q *QueriedPaths) Of(tableID uint32, now time.Time) (paths []*pb.QueriedPath) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expire(tableID, now)
	for _, use := range q.byTable[tableID] {
		paths = append(paths, &pb.QueriedPath{ColumnId: use.path.Column, Keys: use.path.Keys})
	}
	return paths
}

func (q *QueriedPaths) expire(tableID uint32, now time.Time) {
	uses := q.byTable[tableID]
	if maps.DeleteFunc(uses, func(_ pathKey, use pathUse) bool { return now.Sub(use.last) > queriedPathLife }); len(uses) == 0 {
		delete(q.byTable, tableID)
	}
}
