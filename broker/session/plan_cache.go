package session

import (
	"strings"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/internal/lru"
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
type planCache = lru.Cache[planKey, *compiler.Query]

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
	c.PutIfSmall(k, q, q.Bytes+sharedBytes+int64(keyBytes+typeBytes*len(q.ParamTypes)))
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
type textCache = lru.Cache[textKey, []sql.Statement]

func putText(c *textCache, k textKey, stmts []sql.Statement) {
	c.PutIfSmall(k, stmts, sql.TreeBytes(k.text)+extensionBytes(stmts))
}

// maxTexts is the capacity of the textCache.
const maxTexts = 256

// maxParsedText bounds a text in the textCache, in bytes, because a syntax tree is many times
// larger than its text.
const maxParsedText = 4 << 10
