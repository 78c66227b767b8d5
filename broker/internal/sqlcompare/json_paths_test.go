package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	documentKeys = []string{"a", "b", "c", "0", "x y"}
	// documentValues lists JSON values, grouped by type. Segments store frequent JSON paths as
	// typed sub-columns, and the values of one group are likely to fit the same sub-column type.
	documentValues = [][]string{
		{`"a"`, `"b"`, `""`, `"null"`, `"q\"\\\n"`, `"é"`, `"\u0061"`, `"true"`},
		{`"1"`, `"2"`, `" 3"`},
		{"0", "1", "2", "-7", "10"},
		{"1", "3000000000", "9223372036854775807", "-9223372036854775808", "9007199254740993"},
		{"1.0", "1.50", "2.5", "1e2", "-0", "1", "92233720368547758070"},
		{"3", "3.50", "3.5", "-0.001", "0.00", "12345.6"},
		{"true", "false"},
		{"[]", `["a", "b"]`, `["b"]`, `[["b"]]`, "[1, 2]", "[ 1,2]", "[1.0, 2]", `[{"a": 1}, {"a": "b", "b": [1]}]`, `[[1], null]`},
		{"null", "{}"},
	}
)

// documentShape describes the typical value at a JSON path. It is either an object with the given
// members or one of the given values.
type documentShape struct {
	members []*documentShape // members[i] is the shape of the object member named documentKeys[i]
	values  []string
	// The probabilities that the path is missing, JSON null, or has any other value.
	missing, null, stray float64
}

func newDocumentShape(r *rand.Rand, depth int) *documentShape {
	s := &documentShape{values: oneOf(r, documentValues...)}
	if depth == 0 || depth < 3 && r.IntN(4) == 0 {
		for range documentKeys {
			s.members = append(s.members, newDocumentShape(r, depth+1))
		}
	}
	return s
}

// drift draws new probabilities, so that the next segment stores some paths differently.
func (s *documentShape) drift(r *rand.Rand) {
	s.missing, s.null, s.stray = oneOf(r, 0, 0, 0, 0.3, 0.3, 0.99, 1), oneOf(r, 0, 0, 0, 0.1), oneOf(r, 0, 0, 0, 0, 0, 0, 0.02, 0.3)
	for _, m := range s.members {
		m.drift(r)
	}
}

func (s *documentShape) generate(r *rand.Rand) string {
	switch {
	case r.Float64() < s.null:
		return "null"
	case r.Float64() < s.stray:
		return oneOf(r, oneOf(r, documentValues...)...)
	case s.members == nil:
		return oneOf(r, s.values...)
	}
	var members []string
	for i, m := range s.members {
		if r.Float64() >= m.missing {
			members = append(members, fmt.Sprintf("%q: %s", documentKeys[i], m.generate(r)))
		}
	}
	// Sometimes prepend a duplicate of the key "a" in escaped form, which a json column stores
	// verbatim. Its value has no members, because PostgreSQL's #> would also search inside the
	// earlier duplicate.
	if r.IntN(10) == 0 {
		members = slices.Insert(members, 0, `"\u0061" :`+oneOf(r, "1", `"b"`, "null", "{}"))
	}
	return oneOf(r, "{", " {\n") + strings.Join(members, ", ") + "}"
}

// path returns a path that usually ends at a scalar, and a value that is likely to occur there.
func (s *documentShape) path(r *rand.Rand) (keys []string, value string) {
	for len(keys) == 0 || s.members != nil && r.IntN(8) > 0 {
		i := r.IntN(len(documentKeys))
		keys, s = append(keys, documentKeys[i]), s.members[i]
	}
	for r.IntN(8) == 0 {
		keys = append(keys, oneOf(r, "a", "0", "-1", "absent"))
	}
	if r.IntN(4) == 0 {
		return keys, oneOf(r, oneOf(r, documentValues...)...)
	}
	return keys, oneOf(r, s.values...)
}

// pathGrammar lists the productions of each <symbol> for random queries on JSON paths. All
// «placeholders» in one production refer to the same random path, each in a different syntax.
var pathGrammar = map[string][]string{
	"<query>": {
		"SELECT id, <value>, <value> FROM docs",
		"SELECT id, <test> FROM docs",
		"SELECT id FROM docs WHERE <test>",
		"SELECT id, DOC FROM docs WHERE NOT <test>",
		"SELECT count(*), count(<value>) FROM docs WHERE <test> AND <test> OR <test>",
		"SELECT (<value>)::text, count(*), count(DISTINCT «text») FROM docs WHERE <test> OR id % 2 = 0 GROUP BY 1",
		"SELECT «text», <test>, count(*) FILTER (WHERE <test>) FROM docs GROUP BY 1, 2",
		`SELECT count(«json»), count(DISTINCT «json»), min(«text» COLLATE "C") FROM docs`,
		"SELECT min(«text»::bigint), max(«text»::bigint), sum(«text»::numeric) FROM docs",
		"SELECT «text»::bigint, count(*) FROM docs GROUP BY 1",
		"SELECT id, <value> FROM docs ORDER BY «text»::bigint DESC, id LIMIT 5",
		"SELECT id FROM docs WHERE «text»::bigint > 1",
		"SELECT id FROM docs WHERE CASE WHEN jsonb_typeof(«json») = 'number' THEN «json»::numeric > 1 ELSE false END",
		"SELECT CASE WHEN <test> THEN «text» ELSE 'z' END, count(*) FROM docs GROUP BY 1",
		`SELECT DISTINCT ON (1) «text» COLLATE "C", id FROM docs ORDER BY 1, id`,
		"SELECT id, count(*) OVER (PARTITION BY «text») FROM docs",
		"SELECT v, count(<value>) FROM docs JOIN (VALUES ('a'), ('1'), ('true')) x(v) ON v = «text» GROUP BY 1",
		"SELECT v, <value> FROM generate_series(-2, 20) v LEFT JOIN docs ON id = v",
		"SELECT e::text, count(*) FROM docs, jsonb_array_elements(CASE WHEN jsonb_typeof(«json») = 'array' THEN «json» END) e GROUP BY 1",
	},
	"<value>": {
		"«text»", "«text»", "«json»", "«json»", "jsonb_typeof(«json»)", "«json»::text", "(«json»->>0)",
		"(«json»[0])", "(«json»[nullif(id % 3, 2)])", "(«json»->-1->'a')", "coalesce(«text», 'z')",
		"«text»::<type>", "«json»::<type>", "jsonb_path_query_array(DOC, '<mode>«jsonpath»')", "jsonb_path_query_first(DOC, '«jsonpath»[*]')",
		"jsonExtractScalar(DOC, '«dollar»', 'STRING')", "jsonExtractScalar(DOC, '«dollar»', 'STRING', 'z')",
		"jsonExtractScalar(DOC, '«dollar»', 'LONG', 5)", "jsonExtractScalar(DOC, '«dollar»', '<pinot>')", "jsonPathString(DOC, '«dollar»')",
	},
	"<test>": {
		"(«text» = '«bare»')", "(«text» <> '«bare»')", "(«text» IN ('«bare»', '01', 'a'))", "(«text» LIKE '%1%')", "(«text» IS NULL)",
		"(«json» IS NULL)", "(«json» = '«value»')", "(«json» @> '«value»')", "(«json» ? 'a')", "(«parent» ? '«last»')", "(«parent» ? '«last»')",
		"(«parent» ?| '{«last»,b}')", "(«parent» ?& '{«last»,b}')", "(DOC @> '«nested»')", "(DOC @> '«nested»')", "('«nested»' <@ DOC)",
		`(«parent» @> '{"«last»": «value», "b": "a"}')`, `(«parent» @> '{"«last»": 1}')`, `(«parent» @> '{"«last»": ["b"]}')`,
		"(DOC @? '<mode>«jsonpath»')", "(DOC @? '<mode>«jsonpath» ? (@ == <literal>)')", "(DOC @@ '<mode>«jsonpath» == <literal>')",
		"(DOC @@ '<mode>«jsonpath» > 1 && $.b != <literal>')", "jsonb_path_exists(DOC, '«jsonpath» ? (@ == $.a)')", "(DOC @? '$ ? (@.a == 1)')",
		"json_match(DOC, '<match>')", "json_match(DOC, '<match> AND <match>')", "json_match(DOC, '<match> OR NOT (<match>)')",
	},
	"<match>":   {`"«dollar»" = ''«bare»''`, `"«dollar»" > 0`, `"«dollar»" IS NULL`, `"«dollar»" <> ''a''`, `"«dollar»[*].a" = 1`},
	"<type>":    {"int", "bigint", "smallint", "numeric", "numeric(5,1)", "float8", "real", "boolean"},
	"<pinot>":   {"INT", "LONG", "DOUBLE", "BOOLEAN", "JSON", "STRING_ARRAY"},
	"<mode>":    {"", "", "strict "},
	"<literal>": {"1", `"a"`, "true", "null"},
}

var (
	pathSymbol    = regexp.MustCompile(`<[a-z]+>`)
	pinotFunction = regexp.MustCompile(`json_match|jsonExtract|jsonPath`)
	// For the json type, PostgreSQL counts a negative index in a path from the end of the first array at that depth, even if
	// the path does not lead there. {b,-1} in {"a": [0], "b": [1, 2]} yields 1, but 2 for jsonb.
	negativeIndexInPath = regexp.MustCompile(`,-1[,}]|, '-1'`)
)

func (s *documentShape) expand(r *rand.Rand, symbol string) string {
	keys, value := s.path(r)
	last, parent, nested := keys[len(keys)-1], "DOC", value
	for i := range keys {
		nested = fmt.Sprintf("{%q: %s}", keys[len(keys)-1-i], nested)
		if i > 0 {
			parent += "->'" + keys[i-1] + "'"
		}
	}
	array, args := "'{"+strings.Join(keys, ",")+"}'", "(DOC, '"+strings.Join(keys, "', '")+"')"
	text := strings.NewReplacer(
		"«text»", "("+oneOf(r, parent+"->>'"+last+"'", "DOC#>>"+array, "jsonb_extract_path_text"+args)+")",
		"«json»", "("+oneOf(r, parent+"->'"+last+"'", "DOC#>"+array, "jsonb_extract_path"+args, "DOC['"+strings.Join(keys, "']['")+"']")+")",
		"«parent»", parent, "«last»", last, "«value»", value, "«bare»", strings.Trim(value, `"`), "«nested»", nested,
		"«jsonpath»", `$."`+strings.Join(keys, `"."`)+`"`, "«dollar»", "$."+strings.Join(keys, "."),
	).Replace(oneOf(r, pathGrammar[symbol]...))
	return pathSymbol.ReplaceAllStringFunc(text, func(inner string) string { return s.expand(r, inner) })
}

var jsonbOnly = regexp.MustCompile(`[@?]|jsonb_path|(DOC|\))\[`)

// verbatimQuery returns a random query that is valid on a json column, by skipping queries that use
// jsonb-only operators.
func (s *documentShape) verbatimQuery(r *rand.Rand) string {
	for {
		if query := s.expand(r, "<query>"); !jsonbOnly.MatchString(query) {
			return strings.ReplaceAll(query, "jsonb_", "json_")
		}
	}
}

var documentColumns = []Column{{"id", schema.Int32}, {"doc", schema.JSONB}, {"raw", schema.Text}, {"verbatim", schema.JSON}}

// randomDocuments returns a table with each document as jsonb, text and json, and its rows by segment.
func randomDocuments(r *rand.Rand, shape *documentShape) (table Table, parts [][][]string) {
	table = Table{Name: "docs", Cols: documentColumns}
	for range 3 {
		shape.drift(r)
		var part [][]string
		nulls := oneOf(r, 0, 0.1)
		for range oneOf(r, 3, 40, 150) {
			id, doc := fmt.Sprint(len(table.Rows)), shape.generate(r)
			if r.Float64() < nulls {
				table.Rows, part = append(table.Rows, []string{id, Null, Null, Null}),
					append(part, []string{id, testengine.Null, testengine.Null, testengine.Null})
			} else {
				table.Rows, part = append(table.Rows, []string{id, doc, doc, doc}), append(part, []string{id, doc, doc, doc})
			}
		}
		parts = append(parts, part)
	}
	return table, parts
}

// TestJSONPaths compares random path expressions on consuming, sealed and merged segments with the
// same expressions on documents parsed from text, and with PostgreSQL if -postgres is given.
func TestJSONPaths(t *testing.T) {
	var theirs engine
	if *dsn != "" {
		theirs = openPostgres(t, *dsn)
	}
	queries, failed := 0, 0
	for round := range testutil.Scale[uint64](2, 20) {
		t.Run(fmt.Sprint("seed=", *seed+round), func(t *testing.T) {
			r := rand.New(rand.NewPCG(*seed+round, 43))
			shape := newDocumentShape(r, 0)
			table, parts := randomDocuments(r, shape)
			ours := openDocuments(t, table, parts)
			if theirs != nil {
				mustRun(t, theirs, "SET search_path = pg_temp", table.DDL())
			}
			for i := 0; i < 120 && !t.Failed(); i++ {
				if i == 80 {
					ours.c.MergeSealed(t, table.Name)
				}
				if queries++; comparePaths(t, ours, theirs, shape.expand(r, "<query>"), "doc", "jsonb").Error != "" {
					failed++
				}
				comparePaths(t, ours, theirs, shape.verbatimQuery(r), "verbatim", "json")
			}
		})
	}
	if failed > queries/3 {
		t.Errorf("%d of %d queries raised an error, which tests too little", failed, queries)
	}
}

// randomNumbers lists generators of JSON numbers in different styles. Each segment of the test
// table uses one generator.
var randomNumbers = []func(r *rand.Rand) string{
	func(r *rand.Rand) string { return fmt.Sprintf("%.2f", r.Float64()*5) },
	func(r *rand.Rand) string { return fmt.Sprintf("%.*f", r.IntN(4), float64(r.IntN(40)-20)/1.6) },
	func(r *rand.Rand) string { return fmt.Sprint(r.Float64()*360 - 180) },
	func(r *rand.Rand) string { return fmt.Sprintf("0.%020d", r.IntN(1000)) },
	func(r *rand.Rand) string {
		return oneOf(r, "0.1", "0.10", "3", "null", "9007199254740992", "0.30000000000000004")
	},
	func(r *rand.Rand) string { return oneOf(r, "0.1", "3.50", `"2.5"`) },
	func(r *rand.Rand) string { return oneOf(r, "0.1", "0.10000000000000001", "9007199254740993", "1e-2") },
}

// TestJSONPathsWithFractions is like TestJSONPaths for casts and comparisons of fractional numbers.
func TestJSONPathsWithFractions(t *testing.T) {
	var theirs engine
	if *dsn != "" {
		theirs = openPostgres(t, *dsn)
	}
	for round := range testutil.Scale[uint64](4, 30) {
		t.Run(fmt.Sprint("seed=", *seed+round), func(t *testing.T) {
			r := rand.New(rand.NewPCG(*seed+round, 44))
			table, parts := Table{Name: "docs", Cols: documentColumns}, make([][][]string, 3)
			var constants []string
			for i := range parts {
				next, otherKey := oneOf(r, randomNumbers...), oneOf(r, "a", "b")
				for range 50 {
					value := next(r)
					doc := fmt.Sprintf("{%q: %s}", oneOf(r, "a", otherKey), value)
					row := []string{fmt.Sprint(len(table.Rows)), doc, doc, doc}
					table.Rows, parts[i], constants = append(table.Rows, row), append(parts[i], row), append(constants, strings.Trim(value, `"`))
				}
			}
			ours := openDocuments(t, table, parts)
			if theirs != nil {
				mustRun(t, theirs, "SET search_path = pg_temp", table.DDL())
			}
			for i := 0; i < 40 && !t.Failed(); i++ {
				if i == 30 {
					ours.c.MergeSealed(t, table.Name)
				}
				query := strings.NewReplacer(
					"«x»", oneOf(r, "(DOC->>'a')::", "(DOC->>'a')::", "(DOC->'a')::")+oneOf(r, "numeric", "numeric", "float8", "numeric(18,1)"),
					"«op»", oneOf(r, "=", "<>", "<", "<=", ">", ">=", "BETWEEN 0.1 AND"),
					"«k»", oneOf(r, constants...)+oneOf(r, "", "", " + 1e-17", " + 'NaN'::numeric"),
				).Replace(oneOf(r,
					"SELECT id, «x»::text, («x» * 2)::text, «x» «op» «k», DOC->>'a', DOC FROM docs",
					"SELECT sum((DOC->>'a')::numeric)::text, avg((DOC->>'a')::numeric)::text FROM docs WHERE «x» «op» «k»",
					"SELECT id % 7, sum((DOC->>'a')::numeric)::text, max(«x»)::float8, count(DISTINCT «x») FROM docs GROUP BY 1",
					"SELECT id FROM docs WHERE NOT («x» «op» «k»)",
					"SELECT id, DOC->'a', DOC->'b' IS NULL, DOC->>'a' = '3', (DOC->>'a')::real FROM docs WHERE DOC->>'a' IS NOT NULL",
					"SELECT min(id), count(*) FROM docs GROUP BY «x»",
					"SELECT id FROM docs ORDER BY «x», id LIMIT 5",
				))
				comparePaths(t, ours, theirs, query, "doc", "jsonb")
				comparePaths(t, ours, theirs, query, "verbatim", "json")
			}
		})
	}
}

func openDocuments(t *testing.T, table Table, parts [][][]string) localEngine {
	var fields []schema.Field
	for i, col := range table.Cols {
		fields = append(fields, schema.Field{ID: uint32(i + 1), Name: col.Name, Type: col.Type})
	}
	c := testengine.New(t)
	c.PutParts(t, table.Name, schema.TableConfig{}, fields, parts...)
	s, err := c.Engine(session.Config{}).Open(session.Options{User: "admin", Database: testengine.Database})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return localEngine{s, c}
}

// comparePaths runs a query on a JSON column of type typ and returns the result. The result must
// match a run on documents parsed from text, a repeated run, and PostgreSQL (theirs) unless that is
// nil.
func comparePaths(t *testing.T, ours, theirs engine, query, column, typ string) *Result {
	run := func(e engine, doc string) *Result {
		res := e.query(strings.ReplaceAll(query, "DOC", doc))
		res.Sort()
		return res
	}
	got := run(ours, column)
	check := func(name string, want *Result) {
		if Same(got, want) {
			return
		}
		res, b := *got, *want
		for len(res.Rows) > 0 && len(b.Rows) > 0 && res.sameRow(res.Rows[0], b.Rows[0]) {
			res.Rows, b.Rows = res.Rows[1:], b.Rows[1:]
		}
		t.Errorf("%s\nfrom the first difference: %.100q %s\n%s: %.100q %s", query, &res, res.Text, name, &b, b.Text)
	}
	check("parsed from text", run(ours, "(raw::"+typ+")"))
	check("second run, which fills caches", run(ours, column))
	if theirs != nil && !pinotFunction.MatchString(query) && (typ != "json" || !negativeIndexInPath.MatchString(query)) {
		// Ignore two kinds of PostgreSQL errors. With LIMIT, PostgreSQL can fail on the output
		// expressions of rows that it does not return. It also has no comparison operators or casts
		// for the json type.
		want := run(theirs, column)
		undefined := typ == "json" && strings.HasPrefix(want.Error, "42")
		if want.Error == "" || !undefined && !strings.Contains(query, "LIMIT") {
			check(postgresName, want)
		}
	}
	return got
}
