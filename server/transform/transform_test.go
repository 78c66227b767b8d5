package transform

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/security/privacy"
)

// table builds a table from ingestionConfig members and a column list such as "id:INT tags:STRING[]
// at:LONG!", where ! means notNull and =x sets a default.
func table(t testing.TB, columns, ingestion string) *schema.Table {
	t.Helper()
	var specs []string
	for _, c := range strings.Fields(columns) {
		name, typ, _ := strings.Cut(c, ":")
		typ, def, hasDefault := strings.Cut(typ, "=")
		typ, notNull := strings.CutSuffix(typ, "!")
		typ, list := strings.CutSuffix(typ, "[]")
		spec := fmt.Sprintf(`{"name":%q,"dataType":%q,"singleValueField":%t,"notNull":%t`, name, typ, !list, notNull)
		if hasDefault {
			spec += fmt.Sprintf(`,"defaultNullValue":%q`, def)
		}
		specs = append(specs, spec+"}")
	}
	s, _, err := pinotconf.ParsePinotSchema([]byte(`{"schemaName":"t","dimensionFieldSpecs":[` + strings.Join(specs, ",") + `]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range s.Fields {
		if f.NotNull { // a key gets no default, so records without it are rejected
			s.PrimaryKey = append(s.PrimaryKey, f.Name)
		}
	}
	cfg, _, _, _, err := pinotconf.ParsePinotTable([]byte(`{"tableName":"t_REALTIME","tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
		"stream.kafka.topic.name":"t","stream.kafka.broker.list":"b","stream.kafka.metadata.populate":true}},"ingestionConfig":{` + ingestion + `}}`))
	if err != nil {
		t.Fatal(err)
	}
	return schema.NewTable(1, 1, "t", schema.Realtime, s, cfg)
}

// transforms formats name and expression pairs as transformConfigs.
func transforms(pairs ...string) string {
	var list []string
	for i := 0; i < len(pairs); i += 2 {
		list = append(list, fmt.Sprintf(`{"columnName":%q,"transformFunction":%q}`, pairs[i], pairs[i+1]))
	}
	return `"transformConfigs":[` + strings.Join(list, ",") + "]"
}

func filter(text string) string { return fmt.Sprintf(`"filterConfig":{"filterFunction":%q}`, text) }

func show(t testing.TB, b *column.Batch) (lines []string) {
	for _, v := range b.Cols {
		if v.N != b.N || v.Const || v.HasNulls() && len(v.Nulls) != column.Words(v.N) {
			t.Fatalf("a column of %d rows with %d words of NULLs in a batch of %d", v.N, len(v.Nulls), b.N)
		}
	}
	for i := range b.N {
		var cells []string
		for _, v := range b.Cols {
			if v.IsNull(i) {
				cells = append(cells, "NULL")
			} else {
				cells = append(cells, textio.FormatValue(&fn.Context{}, v.Value(i)))
			}
		}
		lines = append(lines, strings.Join(cells, "|"))
	}
	return lines
}

// inBatches returns each record's rows or rejection reason.
func inBatches(t testing.TB, d ingest.Decoder, records []ingest.Record, size int) (got []string) {
	var out ingest.Decoded
	for from := 0; from < len(records); from += size {
		batch := records[from:min(from+size, len(records))]
		if d.Decode(batch, &out); out.TooLarge {
			got = append(got, inBatches(t, d, batch, (len(batch)+1)/2)...)
			continue
		}
		lines := show(t, &out.Rows)
		for i := range batch {
			n := 1
			if out.RecordRows != nil {
				n = int(out.RecordRows[i])
			}
			got, lines = append(got, strings.Join(lines[:n], "; ")), lines[n:]
		}
		for _, x := range out.Rejected {
			got[from+x.Record] += "refused: " + x.Reason
		}
	}
	return got
}

func newDecoder(t testing.TB, tab *schema.Table) ingest.Decoder {
	t.Helper()
	if err := Check(t.Context(), tab); err != nil {
		t.Fatal(err)
	}
	d, err := NewDecoder(tab.Config, tab.Schema, Options(tab))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// expect checks pairs of record and expected output at every batch size.
func expect(t *testing.T, tab *schema.Table, pairs ...string) {
	t.Helper()
	var records []ingest.Record
	for i := 0; i < len(pairs); i += 2 {
		records = append(records, ingest.Record{Key: []byte("k"), Value: []byte(pairs[i]), Timestamp: 1_700_000_000_123_456,
			Meta: &ingest.Metadata{Topic: "t", Partition: "3", Offset: fmt.Sprint(i / 2), Headers: []ingest.Header{{Key: "from", Value: []byte("web")}}}})
	}
	d := newDecoder(t, tab)
	for size := len(records); size > 0 && !t.Failed(); size-- {
		for i, got := range inBatches(t, d, records, size) {
			if want := pairs[2*i+1]; got != want && !(strings.HasPrefix(want, "refused") && strings.HasPrefix(got, want)) {
				t.Errorf("in batches of %d, %s gives\n%s, want\n%s", size, pairs[2*i], got, want)
			}
		}
	}
}

func TestTransforms(t *testing.T) {
	f := func(typ, expression string, pairs ...string) {
		t.Helper()
		t.Run(expression, func(t *testing.T) { expect(t, table(t, "x:"+typ, transforms("x", expression)), pairs...) })
	}
	f("TIMESTAMP", "fromEpochDays(d)", `{"d":1}`, "1970-01-02 00:00:00", `{"d":null}`, "NULL",
		`{"d":1,"x":5000}`, "1970-01-01 00:00:05", `{"d":"one"}`, "refused")
	f("LONG", `toEpochDays("timestamp")`, `{"timestamp":172800000}`, "2", `{"timestamp":"86400000"}`, "1")
	f("TIMESTAMP", "fromDateTime(at, 'yyyy-MM-dd''T''HH:mm:ssZ')", `{"at":"2021-07-21T10:00:00+0200"}`, "2021-07-21 08:00:00", `{"at":"soon"}`, "refused: x: ",
		`{"at":"soon","x":0}`, "1970-01-01 00:00:00", `{"at":"2021-07-21T10:00:00Z"}`, "2021-07-21 10:00:00")
	f("LONG", "1704067200000", `{"x":null}`, "1704067200000", `{"x":1}`, "1")
	f("INT", "a / b", `{"a":7,"b":2}`, "3", `{"a":1e30,"b":2}`, "refused: x: ", `{"a":-7,"b":2}`, "-3")
	for _, cut := range []string{
		"CAST(a AS INT)", "CAST(a * 1.0 AS INT)", "CAST(a / 1 AS LONG)", "(a + 0)::int", "CAST(CAST(a AS DOUBLE) AS BIGINT)",
		"toEpochSeconds(a * 1000 + 299.7)", "length(substr('abcdef', 0, abs(a))) * sign(a)",
	} {
		f("DOUBLE", cut, `{"a":2.7}`, "2", `{"a":-2.7}`, "-2")
	}
	f("INT[]", "split(s, ',')::double precision[]", `{"s":"2.7,-2.7"}`, "{2,-2}")
	f("BOOLEAN", "a > 9", `{"a":10}`, "t", `{"a":9.0}`, "f", `{"a":9.5}`, "t")
	f("BOOLEAN", "a > b", `{"a":10,"b":9}`, "t")
	f("BOOLEAN", "coalesce(a, 0) > 9 AND b IN (1, 2) AND c", `{"a":10,"b":2.0,"c":true}`, "t", `{"b":1,"c":true}`, "f")
	f("BOOLEAN", "id = 9007199254740993", `{"id":9007199254740993}`, "t", `{"id":9007199254740992}`, "f")
	f("STRING", "lower(x)", `{"x":"ABC"}`, "abc")
	f("STRING", "CASE WHEN n >= 10 THEN upper(s) ELSE 'few' END", `{"n":10,"s":"a"}`, "A", `{"n":9,"s":"a"}`, "few")
	f("STRING", "doc::json -> 'a' ->> 'b'", `{"doc":{"a":{"b":"c"}}}`, "c", `{"doc":"{"}`, "refused: x: ")
	f("JSON", `jsonFormat("group")`, `{"group":{"a": [1, 2]}}`, `{"a":[1,2]}`)
	f("STRING[]", "split(s, ',')", `{"s":"a,b"}`, "{a,b}", `{"s":null}`, "NULL")
	f("INT[]", "split(s, ',')", `{"s":"1,x"}`, "refused: x: ", `{"s":"1,2"}`, "{1,2}")
	f("STRING", "split(s, ',')", `{"s":"a,b"}`, `["a","b"]`)
	f("INT", "arrayLength(l)", `{"l":["a","b"]}`, "2")
	f("LONG[]", "other", `{"other":[1,2]}`, "{1,2}")
	f("BIG_DECIMAL", "other", `{"other":0.10000000000000000001}`, "0.10000000000000000001")
	f("INT", "toEpochSeconds(ms)", `{"ms":5000}`, "5", `{"ms":9000000000000}`, `refused: x: value "9000000000" is out of range`)
	f("STRING", "convert_from(decode(h, 'hex'), 'UTF8')", `{"h":"616161616161616161"}`, "aaaaaaaaa",
		`{"h":"610061616161616161"}`, "refused: x: ", `{"h":"c3a4"}`, "ä")
	f("INT!", "a + 1", `{"a":null}`, "refused: x: missing value", `{}`, "refused: no field", `{"a":1}`, "2")
	f("INT=7", "a + 1", `{"a":null}`, "7", `{"a":1}`, "2")
	f("STRING", "__key || '/' || __header$from || '/' || __metadata$offset", `{}`, "k/web/0", `{}`, "k/web/1")
}

func TestNotNullFieldsGetPinotDefaults(t *testing.T) {
	tab := table(t, "i:INT! l:LONG! d:DOUBLE! s:STRING! b:BOOLEAN! j:JSON! y:BYTES! n:BIG_DECIMAL! at:TIMESTAMP! m:STRING[]! x:INT!=7", "")
	tab.Schema.PrimaryKey = nil
	expect(t, tab, `{"s":null}`, `-2147483648|-9223372036854775808|-Infinity|null|f|null|\x|0|1970-01-01 00:00:00|{"null"}|7`)
	tab.Config.Upsert = &schema.UpsertConfig{Partial: true} // a default would overwrite the stored value
	expect(t, tab, `{}`, "refused: i: missing value")
	tab.Config.Upsert = &schema.UpsertConfig{Compare: "l"}
	expect(t, tab, `{}`, "refused: l: missing value")
	tab.Config.Upsert = nil
	// With SQL NOT NULL semantics, a missing value is an error and gets no default.
	tab.Schema.ColumnNulls = true
	expect(t, tab, `{}`, "refused: i: missing value")
}

func TestChains(t *testing.T) {
	expect(t, table(t, "a:INT=5 c:LONG s:STRING", transforms("c", "b * 2", "b", "a + n", "s", "upper(n)")),
		`{"a":1,"n":2}`, "1|6|2", `{"n":2}`, "5|NULL|2", `{"a":1,"n":"x"}`, "refused: b: ")
}

func TestFilter(t *testing.T) {
	tab := table(t, "id:INT! at:LONG", transforms("at", "fromDateTime(day, 'yyyy-MM-dd')")+","+filter("kind <> 'order' OR at < 86400000"))
	expect(t, tab,
		`{"id":1,"kind":"order","day":"1970-01-02"}`, "1|86400000",
		`{"id":2,"kind":"order","day":"1970-01-01"}`, "",
		`{"kind":"ping","day":"never"}`, "",
		`{"kind":"order","day":"1970-01-02"}`, "refused: id: missing value",
		`{"id":3}`, "3|NULL",
		`[{"id":4},{"kind":"ping"},{"id":5}]`, "4|NULL; 5|NULL",
		`[{"id":6},{"id":7,"day":"never"}]`, "refused: at: ",
		`{`, "refused: malformed JSON")
}

func TestFilterOfUnnestedRows(t *testing.T) {
	tab := table(t, "at:LONG l:INT", transforms("at", "fromDateTime(day, 'yyyy-MM-dd')")+
		`,"complexTypeConfig":{"fieldsToUnnest":["l"]},`+filter("kind = 'ping' OR l = 0"))
	expect(t, tab,
		`{"day":"1970-01-02","l":[1,0,2]}`, "86400000|1; 86400000|2",
		`{"kind":"ping","day":"never","l":[1,2]}`, "",
		`{"day":"never","l":[0,0]}`, "",
		`{"day":"never","l":[0,3]}`, "refused: at: ",
		`{"l":[4]}`, "NULL|4")
}

// TestAvroTimes checks that expressions can read an Avro timestamp field that is not a table
// column.
func TestAvroTimes(t *testing.T) {
	for expression, want := range map[string]string{"ts / 1000": "172800", "toEpochDays(ts)": "2", "CASE WHEN ts > 5 THEN 1 END": "1"} {
		tab := table(t, "x:LONG", transforms("x", expression))
		tab.Config.Stream.Decoder = "avro"
		tab.Config.Stream.Format.Schema = `{"type":"record","name":"r","fields":[{"name":"ts","type":{"type":"long","logicalType":"timestamp-millis"}}]}`
		if got := inBatches(t, newDecoder(t, tab), []ingest.Record{{Value: binary.AppendVarint(nil, 172_800_000)}}, 1); got[0] != want {
			t.Errorf("%s gives %s, want %s", expression, got[0], want)
		}
	}
}

func TestContinueOnError(t *testing.T) {
	tab := table(t, "id:INT! n:INT=9 at:LONG", transforms("at", "fromDateTime(day, 'yyyy-MM-dd')")+`,"continueOnError":true`)
	expect(t, tab, `{"id":1,"n":"x","day":"never"}`, "1|9|NULL", `{"id":"x"}`, "refused: id: missing value",
		`{"id":2,"n":1,"day":"1970-01-02"}`, "2|1|86400000")
}

func TestComplexTypes(t *testing.T) {
	complex := func(members string) string { return `"complexTypeConfig":{` + members + "}" }
	expect(t, table(t, "g.id:INT g.topics.key:STRING n:INT first:STRING", complex(`"fieldsToUnnest":["g.topics"]`)+","+
		transforms("n", "json_array_length(g.topics::json)", "first", "upper(g.topics.key)")),
		`{"g":{"id":1,"topics":[{"key":"a"},{"key":"b"}]}}`, "1|a|2|A; 1|b|2|B",
		`{"g":{"id":2,"topics":[ ]}}`, "2|NULL|0|NULL",
		`{"g.id":3}`, "3|NULL|NULL|NULL")
	expect(t, table(t, "a_x:INT a_b:INT c:STRING", complex(`"fieldsToUnnest":["c","a_b","a"],"delimiter":"_"`)+","+filter("a_b = 0")),
		`{"a":[{"x":1,"b":[1,0,2]},{"x":2}],"c":["p","q"]}`, "1|1|p; 1|1|q; 1|2|p; 1|2|q; 2|NULL|p; 2|NULL|q",
		`{"a":[{"x":1,"b":[1,"x"]}],"c":["p"]}`, "refused: a_b: ",
		`{"a":{"x":3,"b":4},"c":"p"}`, "3|4|p")
	expect(t, table(t, "id:INT op:STRING", complex(`"prefixesToRename":{"after.":""}`)), `{"op":"c","after":{"id":1}}`, "1|c")
	expect(t, table(t, "id:INT x:INT", complex(`"fieldsToUnnest":["a"],"prefixesToRename":{"a.":""}`)), `{"id":7,"a":[{"x":1},{"x":2}]}`, "7|1; 7|2")
	circular := table(t, "a.x:INT b.x:INT", complex(`"fieldsToUnnest":["a","b"],"prefixesToRename":{"a.y":"b","b.y":"a"}`))
	if err := Check(t.Context(), circular); err == nil || !strings.Contains(err.Error(), "circular dependency") {
		t.Errorf("arrays that are read from each other: %v", err)
	}
	expect(t, table(t, "word:STRING", complex(`"fieldsToUnnest":["word"]`)+","+transforms("word", "split(text, ' ')")), `{"text":"a b"}`, "a; b")
	expect(t, table(t, "list.name:STRING", complex(`"fieldsToUnnest":["list"]`)+
		`,"enrichmentConfigs":[{"enricherType":"generateColumn","preComplexTypeTransform":true,"properties":{"fieldToFunctionMap":{"list":"trim(data)"}}}]`),
		`{"data":"[{\"name\":\"a\"},{\"name\":\"b\"}]"}`, "a; b")
	wide := `{"s":"` + strings.Repeat("x", 1<<20) + `","l":[` + strings.Repeat("1,", 99) + `1]}`
	got := inBatches(t, newDecoder(t, table(t, "s:STRING l:INT", complex(`"fieldsToUnnest":["l"]`))),
		[]ingest.Record{{Value: []byte(wide)}, {Value: []byte(`{"l":[2,3]}`)}}, 2)
	if !strings.HasPrefix(got[0], "refused: l: unnesting the array would exceed") || got[1] != "NULL|2; NULL|3" {
		t.Errorf("a long string next to a long array: %.100q", got)
	}
}

// TestWideBatches checks that a batch is reported as too large if its unnested records exceed the
// size limit together, although each fits on its own.
func TestWideBatches(t *testing.T) {
	wide := `{"s":"` + strings.Repeat("x", 100<<10) + `","l":[` + strings.Repeat("1,", 99) + `1]}`
	records := slices.Repeat([]ingest.Record{{Value: []byte(wide)}}, 8)
	unnested, exploded := table(t, "s:STRING l:INT", `"complexTypeConfig":{"fieldsToUnnest":["l"]}`), table(t, "s:STRING l:INT", "")
	exploded.Schema.Fields[1].Path = "l[*]"
	for _, tab := range []*schema.Table{unnested, exploded} {
		for i := range tab.Schema.Fields {
			tab.Schema.Fields[i].MaxLength = 0
		}
		d, out := newDecoder(t, tab), &ingest.Decoded{}
		if d.Decode(records, out); !out.TooLarge {
			t.Errorf("%d rows were made at once", out.Rows.N)
		}
		if d.Decode(records[:1], out); out.TooLarge || out.Rows.N != 100 {
			t.Errorf("one record gives %d rows", out.Rows.N)
		}
		r, rows := openText(t, "wide.json", strings.Repeat(wide, len(records)), tab, nil), 0
		for b, err := r.Next(t.Context()); err != io.EOF; b, err = r.Next(t.Context()) {
			if err != nil || len(b.Cols[0].Data) > ingest.MaxRepeatedBytes {
				t.Fatalf("a batch of the file is too large, or %v", err)
			}
			rows += b.N
		}
		if rows != 100*len(records) {
			t.Errorf("the file gives %d rows", rows)
		}
	}
}

func TestRecordParts(t *testing.T) {
	expect(t, table(t,
		"__key:BYTES __header$from:STRING __header$to:STRING __metadata$partition:INT __metadata$offset:LONG __metadata$recordTimestamp:STRING", ""),
		`{"__key":"00"}`, `\x6b|web|NULL|3|0|1700000000123`, `[{},{}]`, `\x6b|web|NULL|3|1|1700000000123; \x6b|web|NULL|3|1|1700000000123`)
}

func TestAggregations(t *testing.T) {
	expect(t, table(t, "n:LONG known:LONG price:DOUBLE", `"aggregationConfigs":[{"columnName":"n","aggregationFunction":"COUNT(*)"},
		{"columnName":"known","aggregationFunction":"count(tip)"},{"columnName":"price","aggregationFunction":"SUM(price * 2)"}]`),
		`{"n":5,"price":1.5}`, "1|0|3", `{"tip":1}`, "1|1|NULL")
}

func TestCheck(t *testing.T) {
	f := func(columns, ingestion string, want ...string) {
		t.Helper()
		err := Check(t.Context(), table(t, columns, ingestion))
		for _, w := range want {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("%s: %v, want %s", ingestion, err, w)
			}
		}
	}
	f("a:LONG b:LONG c:LONG d:LONG e:LONG",
		transforms("a", "now()", "b", "nothing(x)", "c", "1 +", "d", "sum(x)", "e", "(SELECT 1)")+","+filter("random() < 0.5"),
		`of "a": cannot use now() because its result can differ`, `of "b": function nothing`, `of "c": syntax error`,
		`of "d"`, `of "e"`, "filterFunction: cannot use random()")
	f("a:LONG b:LONG", transforms("a", "b + 1", "b", "a + 1"), "has a circular dependency on itself")
	f("a:LONG", transforms("a", "1) FROM t WHERE (true"), "expected a single scalar expression")
	f("a:LONG", transforms("b", "1"), `column "b" does not exist`)
	f("a:LONG", filter("a + 1"), "must be type boolean")
	f("__metadata$color:STRING", "", "unknown record metadata")
	tab := table(t, "__header$x:STRING", "")
	tab.Config.Stream.Metadata = false
	if err := Check(t.Context(), tab); err == nil || !strings.Contains(err.Error(), "metadata.populate") {
		t.Errorf("reading a header without metadata.populate: %v", err)
	}
}

func openText(t *testing.T, name, content string, tab *schema.Table, rejected func(*file.Error)) file.Reader {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	inputs, err := file.Find(t.Context(), []string{path}, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := OpenFile(t.Context(), inputs[0], tab, file.Options{Decode: Options(tab), Rejected: rejected})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

// Files loaded into a stream table get generated columns too.
func TestGeneratedColumnsOfFiles(t *testing.T) {
	tab := table(t, "n:INT twice:INT", "")
	tab.Schema.Fields[1].Identity, tab.Schema.Fields[1].Computed = schema.GeneratedStored, "n * 2"
	b, err := openText(t, "a.json", `{"n":21}`, tab, nil).Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := show(t, b); len(got) != 1 || !strings.Contains(got[0], "42") {
		t.Error(got)
	}
}

func TestFilesFollowSQLRules(t *testing.T) {
	s := &schema.Schema{Name: "t", PostgresInput: true, Checks: []schema.Check{{Name: "small", Expression: "100 / twice > 1"}}, Fields: []schema.Field{
		{Name: "n", Type: schema.Int32}, {Name: "twice", Type: schema.Int32, Identity: schema.GeneratedStored, Computed: "n * 2"},
	}}
	tab := schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{})
	var rejected []int64
	b, err := openText(t, "a.csv", "n,twice\n21,7\n50,7\n,7\n0,7\n", tab, func(e *file.Error) { rejected = append(rejected, e.Row) }).Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if b.N != 2 || b.Cols[1].Int32s[0] != 42 || !b.Cols[1].IsNull(1) || !slices.Equal(rejected, []int64{2, 4}) {
		t.Errorf("got the rows %v, and rejected %v", show(t, b), rejected)
	}

	tab.Schema.Checks[0].Expression = "n < extract(year FROM now())"
	if err := Check(t.Context(), tab); err != nil {
		t.Errorf("a constraint that only brokers can evaluate makes the table invalid: %v", err)
	}
	if _, err := OpenFile(t.Context(), file.Input{Format: file.CSV}, tab, file.Options{}); err == nil || !strings.Contains(err.Error(), `constraint "small"`) {
		t.Errorf("loading a file with such a constraint: %v", err)
	}
}

func TestGeneratedValuesAreThoseOfInsert(t *testing.T) {
	f := func(typ schema.Type, expression, want string) {
		t.Helper()
		s := &schema.Schema{Name: "t", PostgresInput: true, Fields: []schema.Field{
			{Name: "j", Type: schema.JSONB}, {Name: "g", Type: typ, Identity: schema.GeneratedStored, Computed: expression},
		}}
		tab, got := schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{}), "rejected"
		if b, err := openText(t, "a.json", `{"s":"[1, 2]","n":null}`, tab, nil).Next(t.Context()); err == nil {
			got = string(textio.FormatText(nil, nil, b.Cols[1], 0))
		}
		if got != want {
			t.Errorf("%s as %s: got %s, want %s", expression, typ, got, want)
		}
	}
	f(schema.JSONB, "j->'s'", `"[1, 2]"`)
	f(schema.JSONB, "j->'n'", "null")
	f(schema.Text.AsList(), "ARRAY[j->>'s']", `{"[1, 2]"}`)
	f(schema.Type{ID: schema.TypeChar, Length: 7}, "j->>'s'", "[1, 2] ")
	f(schema.Type{ID: schema.TypeVarchar, Length: 2}, "j->>'s'", "rejected")
}

func TestFiles(t *testing.T) {
	var rejected func(*file.Error)
	tab := table(t, "id:INT twice:LONG tag:STRING", transforms("twice", "n * 2")+","+filter("id = 2")+`,"complexTypeConfig":{"fieldsToUnnest":["tag"]}`)
	f := func(name, content, want string) {
		t.Helper()
		r, ctx := openText(t, name, content, tab, rejected), t.Context()
		var err error
		var got []string
		for err == nil {
			var b *column.Batch
			if b, err = r.Next(ctx); err == nil {
				got = append(got, show(t, b)...)
			} else if err != io.EOF {
				got = append(got, err.Error()[strings.Index(err.Error(), name)+len(name):])
			}
		}
		if all := strings.Join(got, "; "); !strings.HasPrefix(all, want) {
			t.Errorf("%s: %s, want %s", name, all, want)
		}
	}
	f("a.csv", "id,n,tag\n1,4,\"[\"\"a\"\",\"\"b\"\"]\"\n2,5,x\n3,,c\n", "1|8|a; 1|8|b; 3|NULL|c")
	f("a.json", `{"id":1,"n":4,"tag":["a"]} {"id":2}`, "1|8|a")
	f("b.json", `{"id":1} {"id":3,"n":1e300}`, ", row 2: file does not match the schema: twice: ")

	// Reported row numbers account for earlier rejections by both the reader and the transforms.
	var rows []int64
	rejected = func(e *file.Error) { rows = append(rows, e.Row) }
	f("c.csv", "id,n\nx,1\n1,1e300\nx,1\nx,1\n5,1\n6,1e300\nx,1\n8,2\n", "5|2|NULL; 8|4|NULL")
	if slices.Sort(rows); !slices.Equal(rows, []int64{1, 2, 3, 4, 6, 7}) {
		t.Errorf("rejected rows: %v", rows)
	}
}

// FuzzExpressions checks that the result of any accepted expression is independent of batching.
func FuzzExpressions(f *testing.F) {
	for _, e := range []string{"a / b", "upper(s) || a", "CASE WHEN a > 1 THEN s::int END", "split(s, ',')", "l.x + 1"} {
		f.Add(e, `{"a":0,"b":0,"s":"x,1","l":[{"x":1},{}]}`)
	}
	f.Fuzz(func(t *testing.T, expression, record string) {
		tab := table(t, "x:LONG y:STRING[] z:STRING", `"complexTypeConfig":{"fieldsToUnnest":["l"]}`)
		tab.Config.Ingestion.Transforms = []schema.Transform{
			{Column: "x", Expression: expression},
			{Column: "y", Expression: expression},
			{Column: "z", Expression: expression},
		}
		if len(expression) > 60 || Check(t.Context(), tab) != nil {
			return
		}
		d, records := newDecoder(t, tab), []ingest.Record{{Value: []byte(`{"a":2,"b":1,"s":"7"}`)}, {Value: []byte(record)}, {Value: []byte(`{}`)}}
		if together, alone := fmt.Sprint(inBatches(t, d, records, 3)), fmt.Sprint(inBatches(t, d, records, 1)); together != alone {
			t.Fatalf("together %s, alone %s", together, alone)
		}
	})
}

// BenchmarkTransforms decodes events with and without three computed columns.
func BenchmarkTransforms(b *testing.B) {
	const columns = "userID:STRING productName:STRING color:STRING department:STRING product:STRING campaign:STRING price:INT at:LONG"
	records := make([]ingest.Record, 1000)
	for i := range records {
		records[i].Value = fmt.Appendf(nil, `{"userID": "%d", "productName": "Handcrafted Granite Chair", "color": "lavender", "department": "Electronics", "product": "Chair", "campaign": "BlackFriday", "price": %d, "at": %d}`,
			i%100, 10+i%141, 1_700_000_000_000+i)
	}
	f := func(name string, tab *schema.Table) {
		b.Run(name, func(b *testing.B) {
			d, out := newDecoder(b, tab), &ingest.Decoded{}
			b.ReportAllocs()
			for b.Loop() {
				d.Decode(records, out)
			}
			b.ReportMetric(float64(b.N*out.Rows.N)/b.Elapsed().Seconds(), "rows/s")
		})
	}
	f("none", table(b, columns, ""))
	f("three", table(b, columns+" day:INT gross:DOUBLE code:STRING",
		transforms("day", "toEpochDays(at)", "gross", "price * 1.19", "code", "upper(department)")))
}

func TestPrivacy(t *testing.T) {
	t.Setenv("PRIVACY_KEY", strings.Repeat("\x0b", 20))
	const pseudonym = "~b0344c61d8db38535ca8afceaf0bf12b"
	erased := func(x column.Value) string { return `"erased":["` + privacy.Digest(x) + `"]` }
	tab := table(t, "id:INT mail:STRING[] who:STRING size:INT zip:STRING note:STRING",
		transforms("size", "length(note)")+","+filter("id = 0")+`,"privacyConfigs":[
		{"columnName":"mail","treatment":"HASH","key":"${env:PRIVACY_KEY}"},
		{"columnName":"who","treatment":"HASH","key":"${env:PRIVACY_KEY}",`+erased(column.TextValue(pseudonym))+`},
		{"columnName":"zip","treatment":"TRUNCATE","length":2}, {"columnName":"note","treatment":"DROP"},
		{"columnName":"id",`+erased(column.IntValue(schema.Int32, 7))+`}]`)
	expect(t, tab,
		`{"id":1,"mail":["Hi There"],"zip":"10115","note":"secret"}`, "1|{"+pseudonym+"}|NULL|6|10|NULL",
		`{"id":0}`, "",
		`{"id":7,"zip":"1"}`, "",
		`{"id":2,"who":"Hi There"}`, "",
		`{"id":3}`, "3|NULL|NULL|NULL|NULL|NULL",
		`{"id":"secret"}`, "refused: id: the value is missing or invalid (withheld",
		`{"note": secret}`, "refused: could not decode the record (withheld")

	path := filepath.Join(t.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte("id,zip\nsecret,1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	inputs, err := file.Find(t.Context(), []string{path}, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := OpenFile(t.Context(), inputs[0], tab, file.Options{Decode: Options(tab)})
	if err == nil {
		defer r.Close()
		_, err = r.Next(t.Context())
	}
	if !errors.Is(err, file.ErrMismatch) || strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}

	t.Setenv("PRIVACY_KEY", "")
	if _, err := NewDecoder(tab.Config, tab.Schema, Options(tab)); !errors.Is(err, privacy.ErrKey) || Check(t.Context(), tab) != nil {
		t.Errorf("without the key: %v", err)
	}
}

func TestUndeclaredNumbersKeepTheirValue(t *testing.T) {
	expect(t, table(t, "id:INT", transforms("p", "price", "q", "p")+","+filter("q < 9")), `{"id":1,"price":10}`, "1", `{"id":2,"price":8}`, "")
	expect(t, table(t, "n:INT", transforms("x", "a", "y", "b", "n", "greatest(x, y)")), `{"a":10,"b":9}`, "10")
	expect(t, table(t, "more:BOOLEAN", transforms("more", "coalesce(a, c) > coalesce(b, c)")), `{"a":10,"b":9}`, "t")
	expect(t, table(t, "x:LONG y:LONG z:BIG_DECIMAL", transforms("x", "coalesce(a, 0)", "y", "nullif(a, 0)", "z", "coalesce(b, 0.0)")),
		`{"a":1234567890123456789,"b":12345678901234567.89}`, "1234567890123456789|1234567890123456789|12345678901234567.89")
	expect(t, table(t, "x:LONG y:DOUBLE", transforms("x", "coalesce(nullif(a, ''), 0)", "y", "nullif(a, '') * 2")), `{"a":"10"}`, "10|20", `{"a":""}`, "0|NULL")
	expect(t, table(t, "x:LONG y:LONG", transforms("x", "CASE WHEN a > 0 THEN a ELSE 0 END", "p", "coalesce(b, 0)", "y", "p")),
		`{"a":1234567890123456789,"b":1234567890123456787}`, "1234567890123456789|1234567890123456787", `{"a":-1}`, "0|0")
	expect(t, table(t, "x:LONG d:DOUBLE", transforms("p", "coalesce(a, 0)", "x", "sign(p)", "d", "1 / p")), `{"a":0}`, "0|Infinity")
	expect(t, table(t, "x:LONG", transforms("x", "coalesce(CASE WHEN kind = 'number' THEN v END, 0)")),
		`{"kind":"number","v":2}`, "2", `{"kind":"word","v":"two"}`, "0")
	expect(t, table(t, "x:DOUBLE", transforms("x", "CASE WHEN a <> 'n/a' THEN a END * 2")), `{"a":10}`, "20", `{"a":"n/a"}`, "NULL")
	for _, comparison := range []string{
		"CASE WHEN k = 1 THEN a ELSE c END > 9", "CASE WHEN k = 1 THEN a ELSE 0 END > c", "CASE WHEN k = 1 THEN a END BETWEEN 5 AND 20",
		"CASE WHEN k = 1 THEN a END = 10.0", "greatest(CASE WHEN k = 1 THEN a END, 9) = 10", "nullif(a, '') > 9",
		"greater_than(a, c)", "greaterThanOrEqual(a, 9)", "less_than(c, a)", `"between"(a, c, 20)`, "equals(a, 10.0)",
		"less_than_or_equal(9, caseWhen(k = 1, a, c))", "greater_than(nullif(a, ''), 9)",
	} {
		expect(t, table(t, "x:BOOLEAN", transforms("x", comparison)), `{"k":1,"a":10,"c":9}`, "t")
	}
	expect(t, table(t, "x:BOOLEAN", transforms("x", "CASE WHEN a <> 'n/a' THEN a END > 9")), `{"a":10}`, "t", `{"a":"n/a"}`, "NULL")
	for _, guarded := range []string{"CASE WHEN a <> 'n/a' THEN a END", "nullif(a, 'n/a')"} {
		expect(t, table(t, "x:BOOLEAN y:BOOLEAN z:STRING", transforms("p", guarded, "q", "coalesce(p, b)", "x", "p > 9", "y", "less_than(9, q)", "z", "p")),
			`{"a":10}`, "t|t|10", `{"a":"n/a","b":8}`, "NULL|f|NULL")
	}
	expect(t, table(t, "y:LONG z:LONG", transforms("p", "coalesce(b, 0)", "y", "CAST(p AS BIGINT)", "z", "CAST(coalesce(c, 0) AS BIGINT)")),
		`{"b":1234567890123456787,"c":1234567890123456785}`, "1234567890123456787|1234567890123456785")
	expect(t, table(t, "listed:BOOLEAN", transforms("listed", "a IN (0, 1234567890123456789)")),
		`{"a":1234567890123456788}`, "f", `{"a":1234567890123456789}`, "t")
}

func TestUsesOfAFieldAreIndependent(t *testing.T) {
	expect(t, table(t, "x:TIMESTAMP y:STRING", transforms("x", "a", "y", "a")+","+filter("a IS NULL")),
		`{"a":"2024-01-01T10:00:00+02:00"}`, "2024-01-01 08:00:00|2024-01-01T10:00:00+02:00",
		`{"a":1704096000000}`, "2024-01-01 08:00:00|1704096000000", `{"a":null}`, "")
	expect(t, table(t, "s:STRING n:DOUBLE", transforms("s", "v", "n", "CASE WHEN kind = 'number' THEN v * 2 END")),
		`{"kind":"number","v":2}`, "2|4", `{"kind":"word","v":"two"}`, "two|NULL")
	expect(t, table(t, "x:INT", transforms("x", "a")+","+filter("a = 'n/a'")), `{"a":"n/a"}`, "", `{"a":5}`, "5", `{"a":"five"}`, "refused: x: ")
	expect(t, table(t, "y:STRING x:INT[] z:JSON", transforms("y", "a", "x", "a", "z", "a")), `{"a":[1,2]}`, "[1,2]|{1,2}|[1,2]", `{"a":"3"}`, `3|{3}|"3"`)
	expect(t, table(t, "y:STRING x:BYTES", transforms("y", "a", "x", "a")), `{"a":"3031"}`, `3031|\x3031`)
}

// Each alias must be followed once, however many rules lead to it.
func TestAliasChainIsLinear(t *testing.T) {
	allocated := func(n int) uint64 {
		pairs := []string{"x", fmt.Sprintf("a%d + 1", n)}
		for i := n; i > 0; i-- {
			pairs = append(pairs, fmt.Sprint("a", i), fmt.Sprint("a", i-1))
		}
		tab := table(t, "x:INT", transforms(pairs...))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := compile(tab.Config, tab.Schema, decode.Options{}, true); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	allocated(1) // builds the function registry
	if short, long := allocated(1000), allocated(4000); long > 6*short {
		t.Errorf("1,000 aliases allocated %d bytes, and 4,000 allocated %d", short, long)
	}
}
