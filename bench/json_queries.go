package bench

import "strings"

// The CREATE TABLE statements of the JSON benchmark. They lack the closing parenthesis of the WITH
// clause, so that the caller can append stream options.
const (
	documentTable = `CREATE TABLE events (doc jsonb) WITH (paths = 'doc = $'`
	// declaredTable has a typed column for every JSON path, except for the paths below
	// commit.record.ext, whose number is unbounded.
	declaredTable = `CREATE TABLE events (did text, time_us bigint, kind text, active boolean, seq bigint, rev text,
		collection text, rkey text, operation text, cid text, type text, created_at text, via text, subject json,
		langs text[], facets json, body text)
	WITH (paths = 'active = $.account.active, seq = $.account.seq, rev = $.commit.rev, collection = $.commit.collection,
		rkey = $.commit.rkey, operation = $.commit.operation, cid = $.commit.cid, type = $.commit.record.$type,
		created_at = $.commit.record.createdAt, via = $.commit.record.via, subject = $.commit.record.subject,
		langs = $.commit.record.langs, facets = $.commit.record.facets, body = $.commit.record.text'`
)

// jsonSyntax selects the SQL expressions with which the placeholders in jsonQueries are replaced.
type jsonSyntax int

// There is one jsonSyntax for each way of storing the documents: a jsonb column (documentTable), typed
// columns (declaredTable), and ClickHouse's JSON type.
const (
	syntaxDocument jsonSyntax = iota
	syntaxDeclared
	syntaxClickHouse
)

// placeholders maps each placeholder to the SQL expressions that replace it, indexed by jsonSyntax.
var placeholders = map[string][3]string{
	"{did}":        {"doc->>'did'", "did", "doc.did.:String"},
	"{kind}":       {"doc->>'kind'", "kind", "doc.kind.:String"},
	"{time}":       {"(doc->>'time_us')::bigint", "time_us", "doc.time_us.:Int64"},
	"{collection}": {"doc->'commit'->>'collection'", "collection", "doc.commit.collection.:String"},
	"{operation}":  {"doc->'commit'->>'operation'", "operation", "doc.commit.operation.:String"},
	"{via}":        {"doc#>>'{commit,record,via}'", "via", "doc.commit.record.via.:String"},
	"{hour}": {
		"(doc->>'time_us')::bigint / 3600000000 % 24", "time_us / 3600000000 % 24", "intDiv(doc.time_us.:Int64, 3600000000) % 24",
	},
	"{each language}": {
		", jsonb_array_elements_text(doc#>'{commit,record,langs}') lang", ", unnest(langs) lang",
		"ARRAY JOIN doc.commit.record.langs.:`Array(Nullable(String))` AS lang",
	},
	"{in German}": {
		`doc @> '{"commit": {"record": {"langs": ["de"]}}}'`, "'de' = ANY (langs)", "has(doc.commit.record.langs.:`Array(Nullable(String))`, 'de')",
	},
	"{each facet}": {
		", jsonb_array_elements(doc#>'{commit,record,facets}') facet", ", json_array_elements(facets) facet",
		"ARRAY JOIN doc.commit.record.facets[].tag.:String AS tag",
	},
	"{tag}": {"facet->>'tag'", "facet->>'tag'", "tag"},
}

// jsonQuery is a query whose SQL has placeholders.
type jsonQuery struct{ Name, SQL string }

const createdEvents = "FROM events WHERE {kind} = 'commit' AND {operation} = 'create'"

// jsonQueries lists the benchmark queries. The first five are modeled on JSONBench. Every result has a
// deterministic row order.
var jsonQueries = []jsonQuery{
	{Name: "events by type", SQL: "SELECT {collection}, count(*) FROM events GROUP BY 1 ORDER BY 2 DESC, 1"},
	{Name: "users by type", SQL: "SELECT {collection}, count(*), count(DISTINCT {did}) " + createdEvents + " GROUP BY 1 ORDER BY 2 DESC, 1"},
	{Name: "events by hour", SQL: "SELECT {collection}, {hour}, count(*) " + createdEvents +
		" AND {collection} IN ('app.bsky.feed.post', 'app.bsky.feed.repost', 'app.bsky.feed.like') GROUP BY 1, 2 ORDER BY 2, 1"},
	{Name: "first posters", SQL: "SELECT {did}, min({time}) " + createdEvents + " AND {collection} = 'app.bsky.feed.post' GROUP BY 1 ORDER BY 2, 1 LIMIT 3"},
	{Name: "longest activity", SQL: "SELECT {did}, max({time}) - min({time}) " + createdEvents +
		" AND {collection} = 'app.bsky.feed.post' GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 3"},
	{Name: "array of strings", SQL: "SELECT lang, count(*) FROM events {each language} GROUP BY 1 ORDER BY 2 DESC, 1"},
	{Name: "array contains", SQL: "SELECT count(*) FROM events WHERE {in German}"},
	{Name: "array of objects", SQL: "SELECT {tag}, count(*) FROM events {each facet} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10"},
	{Name: "rare path", SQL: "SELECT {via}, count(*) FROM events WHERE {via} IS NOT NULL GROUP BY 1 ORDER BY 2 DESC, 1"},
}

// wholeDocuments is a query that fetches entire documents. It is timed, but excluded from the
// geometric mean and from the comparison of results.
var wholeDocuments = jsonQuery{Name: "1,000 whole documents", SQL: "SELECT * FROM events LIMIT 1000"}

// Spell returns the SQL of q with its placeholders replaced.
func (s jsonSyntax) Spell(q jsonQuery) string {
	for placeholder, spellings := range placeholders {
		q.SQL = strings.ReplaceAll(q.SQL, placeholder, spellings[s])
	}
	return q.SQL
}
