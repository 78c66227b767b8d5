package instance

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/api/pb"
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
	byTable map[uint32]map[pathKey]time.Time // the last use of each path
}

type pathKey struct {
	column uint32
	// keys holds the keys of the path, joined by keySeparator. A slice would take up to five times as much memory,
	// which no limit on a table's definition counts.
	keys string
}

const keySeparator = "\x00"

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
			q.byTable = map[uint32]map[pathKey]time.Time{}
		}
		uses = map[pathKey]time.Time{}
		q.byTable[tableID] = uses
	}
	for _, p := range paths[:min(len(paths), segment.MaxQueriedPaths)] {
		// Protobuf cannot encode a string that is not valid UTF-8.
		keys := strings.Join(p.Keys, keySeparator)
		if len(keys) <= maxQueriedPathBytes && utf8.ValidString(keys) && strings.Count(keys, keySeparator) == len(p.Keys)-1 {
			uses[pathKey{p.Column, strings.Clone(keys)}] = now
		}
	}
	if excess := len(uses) - segment.MaxQueriedPaths; excess > 0 {
		oldestFirst := slices.SortedFunc(maps.Keys(uses), func(a, b pathKey) int { return uses[a].Compare(uses[b]) })
		for _, key := range oldestFirst[:excess] {
			delete(uses, key)
		}
	}
}

// Of returns the recently queried paths of a table, in no particular order.
func (q *QueriedPaths) Of(tableID uint32, now time.Time) (paths []*pb.QueriedPath) {
	q.mu.Lock()
	defer q.mu.Unlock()
	uses := q.byTable[tableID]
	maps.DeleteFunc(uses, func(_ pathKey, last time.Time) bool { return now.Sub(last) > queriedPathLife })
	for key := range uses {
		paths = append(paths, &pb.QueriedPath{ColumnId: key.column, Keys: strings.Split(key.keys, keySeparator)})
	}
	return paths
}

// DeleteTables forgets the paths of the tables for which dropped returns true.
func (q *QueriedPaths) DeleteTables(dropped func(tableID uint32) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.byTable, func(id uint32, _ map[pathKey]time.Time) bool { return dropped(id) })
}
