package session

import (
	"container/list"
	"strings"
	"sync"
	"time"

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
	text        string
	types       string // parameter types, encoded by packTypes so that the key is comparable
	dialect     fn.Dialect
	pinotSyntax bool // see sql.Statement.Pinot
	searchPath  string
	zone        string
	styles      pgtype.Styles
	limit       int64
	pinot       plan.PinotRules
	catalog     uint64
	// privileges identifies the user's privileges, and is "" for unrestricted access. explaining
	// keeps plans for EXPLAIN separate, because they omit details that the user may not see.
	privileges  string
	explaining  authz.ExplainMode
	readsOnly   bool // such a session may not run dropped objects
	confinement plan.Confinement
	// keepSubqueries is true for a plan that was built without decorrelation.
	keepSubqueries bool
	disabledRules  optrule.Set
	exactFloatSums bool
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

// putPlan caches q. sharedBytes is the memory of the request that the names in q keep alive.
func putPlan(c *planCache, k planKey, q *compiler.Query, sharedBytes int64) {
	if len(k.text) > maxCachedText {
		return
	}
	k.text = strings.Clone(k.text) // copy the substring, so that the cache does not retain the whole script
	const typeBytes = 16
	keyBytes := len(k.text) + len(k.types) + len(k.searchPath) + len(k.zone) + len(k.past) + len(k.privileges)
	c.put(k, q, q.Bytes+sharedBytes+int64(keyBytes+typeBytes*len(q.ParamTypes)))
}

// textKey is everything that parsing depends on.
type textKey struct {
	text  string
	pinot bool
	// pattern is true if text is an sql.Pattern. Its entry holds the constants of the query that created it, so
	// a client that sends the pattern as SQL must not find that entry.
	pattern bool
}

// textCache caches parsed statements, which are immutable.
type textCache = lruCache[textKey, []sql.Statement]

func putText(c *textCache, k textKey, stmts []sql.Statement) {
	c.put(k, stmts, parsedBytes(k.text, stmts))
}

// maxTexts is the capacity of the textCache.
const maxTexts = 256

// maxParsedText bounds a text in the textCache, in bytes, because a syntax tree is many times
// larger than its text.
const maxParsedText = 4 << 10

// maxIdle is how long an entry of an lruCache may go unused. Texts and responses can hold values that have
// since been erased.
const maxIdle = 24 * time.Hour

// lruCache is a least-recently-used cache that limits the number, the size and the idle time of its
// entries. It is safe for concurrent use.
type lruCache[K comparable, V any] struct {
	mu              sync.Mutex
	epoch           uint64
	limit           int
	bytes, maxBytes int64
	order           *list.List // elements are *lruEntry, most recently used first
	byKey           map[K]*list.Element
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
	bytes int64
	used  time.Time
}

func newLRU[K comparable, V any](limit int, maxBytes int64) *lruCache[K, V] {
	return &lruCache[K, V]{limit: limit, maxBytes: maxBytes, order: list.New(), byKey: map[K]*list.Element{}}
}

// get returns the value of a key, or the zero value if the key is not cached.
func (c *lruCache[K, V]) get(k K) (v V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	el := c.byKey[k]
	if el == nil {
		return v
	}
	e, now := el.Value.(*lruEntry[K, V]), time.Now()
	if now.Sub(e.used) > maxIdle {
		c.remove(el)
		return v
	}
	c.order.MoveToFront(el)
	e.used = now
	return e.value
}

// put replaces the entry of a key. It does not cache a value that would displace many others.
func (c *lruCache[K, V]) put(k K, v V, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if el := c.byKey[k]; el != nil {
		c.remove(el)
	}
	if bytes > c.maxBytes/4 {
		return
	}
	c.byKey[k] = c.order.PushFront(&lruEntry[K, V]{k, v, bytes, time.Now()})
	c.bytes += bytes
	c.shrink()
}

// setMaxBytes changes the limit on the size of all entries.
func (c *lruCache[K, V]) setMaxBytes(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxBytes = n
	c.shrink()
}

func (c *lruCache[K, V]) shrink() {
	for c.order.Len() > c.limit || c.bytes > c.maxBytes || c.hasIdle() {
		c.remove(c.order.Back())
	}
}

// startEpoch empties the cache, unless epoch equals that of the previous call. For plans, it is the catalog version.
// Plans of an older catalog are never used again, and they keep its definitions alive without a charge.
func (c *lruCache[K, V]) startEpoch(epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.epoch != epoch {
		c.epoch, c.bytes = epoch, 0
		c.order.Init()
		clear(c.byKey)
	}
}

func (c *lruCache[K, V]) hasIdle() bool {
	oldest := c.order.Back()
	return oldest != nil && time.Since(oldest.Value.(*lruEntry[K, V]).used) > maxIdle
}

func (c *lruCache[K, V]) remove(el *list.Element) {
	e := c.order.Remove(el).(*lruEntry[K, V])
	delete(c.byKey, e.key)
	c.bytes -= e.bytes
}
