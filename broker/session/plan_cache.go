package session

import (
	"container/list"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/sql"
)

// planKey is everything that a plan depends on.
type planKey struct {
	text       string
	types      string // parameter types, encoded by packTypes so that the key is comparable
	dialect    fn.Dialect
	searchPath string
	zone       string
	styles     pgtype.Styles
	limit      int64
	pinot      plan.PinotRules
	catalog    uint64
	// privileges identifies the user's privileges, and is "" for unrestricted access. explaining
	// keeps plans for EXPLAIN separate, because they omit details that the user may not see.
	privileges string
	explaining authz.ExplainMode
	// keepSubqueries is true for a plan that was built without decorrelation.
	keepSubqueries bool
	disabledRules  optrule.Set
	// past is the system_time setting. A temporal table may have had different columns at that
	// time.
	past string
}

func packTypes(types []schema.Type) string {
	b := make([]byte, 0, 8*len(types))
	for _, t := range types {
		list := byte(0)
		if t.List {
			list = 1 + t.More
		}
		b = append(b, byte(t.ID), t.Precision, t.Scale, list,
			byte(t.Length), byte(t.Length>>8), byte(t.Length>>16), byte(t.Length>>24))
	}
	return string(b)
}

// planCache caches plans for all sessions. Plans are immutable; compiler.Query.Bind copies them.
type planCache = lruCache[planKey, *compiler.Query]

// maxCachedText bounds the text of a cached plan, in bytes. Longer statements are usually generated
// and rarely repeat.
const maxCachedText = 32 << 10

func putPlan(c *planCache, k planKey, q *compiler.Query) {
	if len(k.text) > maxCachedText {
		return
	}
	k.text = strings.Clone(k.text) // copy the substring, so that the cache does not retain the whole script
	c.put(k, q)
}

// textKey is everything that parsing depends on.
type textKey struct {
	text  string
	pinot bool
}

// textCache caches parsed statements, which are immutable.
type textCache = lruCache[textKey, []sql.Statement]

// maxTexts is the capacity of the textCache.
const maxTexts = 256

// maxParsedText bounds a text in the textCache, in bytes, because a syntax tree is many times
// larger than its text.
const maxParsedText = 4 << 10

// lruCache is a least-recently-used cache. It is safe for concurrent use.
type lruCache[K comparable, V any] struct {
	mu    sync.Mutex
	limit int
	order *list.List // elements are *lruEntry, most recently used first
	byKey map[K]*list.Element
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
}

func newLRU[K comparable, V any](limit int) *lruCache[K, V] {
	return &lruCache[K, V]{limit: limit, order: list.New(), byKey: map[K]*list.Element{}}
}

// get returns the value of a key, or the zero value if the key is not cached.
func (c *lruCache[K, V]) get(k K) (v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el := c.byKey[k]
	if el == nil {
		return v
	}
	c.order.MoveToFront(el)
	return el.Value.(*lruEntry[K, V]).value
}

func (c *lruCache[K, V]) put(k K, v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el := c.byKey[k]; el != nil {
		el.Value.(*lruEntry[K, V]).value = v
		return
	}
	c.byKey[k] = c.order.PushFront(&lruEntry[K, V]{k, v})
	if c.order.Len() > c.limit {
		last := c.order.Back()
		delete(c.byKey, last.Value.(*lruEntry[K, V]).key)
		c.order.Remove(last)
	}
}
