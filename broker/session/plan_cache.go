package session

import (
	"container/list"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// planKey is everything that a plan depends on.
type planKey struct {
	text       string
	types      string // parameter types, packed
	dialect    fn.Dialect
	searchPath string
	zone       string
	styles     fn.Styles
	limit      int64
	pinot      plan.PinotRules
	catalog    uint64
	// rights are those that it was planned by, "" where nothing is kept from it. Plans that are only shown lack secrets.
	rights     string
	explaining authz.ExplainMode
	// keepSubqueries is plan.Options.KeepSubqueries.
	keepSubqueries bool
	disabledRules  plan.Rules
	past           string // the setting system_time: the columns of temporal tables are those of then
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

// planCache keeps the plans used last; plans are shared and never changed
// (plan.Query.Bind copies).
type planCache = lruCache[planKey, *plan.Query]

// maxCachedText bounds the text of a cached statement, in bytes: longer ones are
// generated, and hardly come again.
const maxCachedText = 32 << 10

// putPlan keeps a plan.
func putPlan(c *planCache, k planKey, q *plan.Query) {
	if len(k.text) > maxCachedText {
		return
	}
	k.text = strings.Clone(k.text) // which may be part of a larger one
	c.put(k, q)
}

// textKey is everything that parsing depends on.
type textKey struct {
	text  string
	pinot bool
}

// textCache keeps the statements of the texts parsed last: they are read-only.
type textCache = lruCache[textKey, []sql.Statement]

// maxTexts bounds the number of texts whose statements are kept.
const maxTexts = 256

// maxParsedText bounds the texts whose statements are kept, in bytes: a tree
// takes many times the memory of its text.
const maxParsedText = 4 << 10

// lruCache keeps the values used last. It is safe for concurrent use.
type lruCache[K comparable, V any] struct {
	mu    sync.Mutex
	limit int
	order *list.List // of *lruEntry, most recent first
	byKey map[K]*list.Element
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
}

func newLRU[K comparable, V any](limit int) *lruCache[K, V] {
	return &lruCache[K, V]{limit: limit, order: list.New(), byKey: map[K]*list.Element{}}
}

// get returns the value of a key, the zero value when there is none.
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
