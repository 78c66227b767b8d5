package node

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/columnar"
)

var (
	routesAllModels = flag.Bool("routes-all-models", false, "TestRoutesAgree sends each format into every table model instead of a few")
	routesMutations = flag.Int("routes-mutations", 60, "the number of randomly damaged values in TestRoutesAgree; at most 1000")
	routesSeed      = flag.Uint64("routes-seed", 1, "the seed of those values")
)

// sampleTexts has valid and invalid input for every column type. The samples are separated by "|".
var sampleTexts = []struct{ typ, texts string }{
	{"boolean", "t|FALSE|yes| off |1|2|"},
	{"smallint", "-32768|32768|+7"},
	{"int", " 12 |007|12.0|1e3|true"},
	{"bigint", "-9223372036854775808|9223372036854775808"},
	{"real", "0.1|16777217|1e39|1e-46|-Infinity"},
	{"double precision", "-0|NaN|1e-320|.5|0x10|1.7976931348623157e308"},
	{"numeric", "1.50|1e3|NaN|Infinity|0.1234567890123456789012345678901234567890123|1e50"},
	{"numeric(5,2)", "12.345|-999.994|999.995"},
	{"numeric(30,3)", "1234567890123456789012.3456|1e27"},
	{"money", "$1,234.56|12.345|x|-92233720368547758.08"},
	{"text", "|\\N|NULL| a, \"b\"\né |{a}|\\.|__HIVE_DEFAULT_PARTITION__"},
	{"varchar(3)", "äöü|abc  |abcd"},
	{"char(3)", "a|abcd"},
	{"bytea", `\x00ff|00ff|a\001|\x0|`},
	{"uuid", "123E4567-e89b-12d3-a456-426614174000|{123e4567e89b12d3a456426614174000}|12-3e4567e89b12d3a456426614174000"},
	{"date", "2024-02-29|20240301|2026-01-01T23:30:00-05:00|2026-03-01Z|March 1, 2024|2023-02-29|infinity|0044-03-15 BC|19000|5874897-12-31"},
	{"time", "12:34:56.5|4:05 PM|24:00:00|10:00:00Z|25:00"},
	{"timetz", "10:00:00+02|x|24:00-15:59"},
	{"timestamp", "2024-05-06 07:08:09.1234567|2024-05-06T07:08:09+02:00|20240301|1700000000123|-infinity|12024-01-01|4713-01-01 BC"},
	{"timestamptz", "2024-05-06T07:08:09.123456789Z|2024-05-06 07:08|2024-07-01 12:00 Europe/Berlin|epoch|infinity|1700000000"},
	{"timestamptz(0)", "2024-05-06 07:08:09.5+0530"},
	{"interval", "1 day 02:03:04|P1Y2M|soon|-1 mon 2 days -00:00:00.000001|178956970 years 7 mons"},
	{"inet", "10.0.0.1/8|::1|10.0.0.256|192.168.0.1"},
	{"cidr", "10.0.0.0/8|10.0.0.1/8"},
	{"macaddr", "08-00-2B-01-02-03|08"},
	{"macaddr8", "08:00:2b:01:02:03:04:05"},
	{"bit(3)", "101|1"},
	{"varbit(3)", "1|1010|"},
	{"json", `{ "a": 1 }|"text"|12|word|null|"[1]"| 1|"\ud800"| {}|` + "[1,\n2]"},
	{"jsonb", `{"b":1,"a":[1e2]}|"5"|5|{"a":"\u0000"}|{|null|"{}"|[null]`},
	{"text[]", `{red,blue}|{"a,b",NULL,"NULL",""}|{}|red;blue|red`},
	{"int[]", "{1, 2}|{1,x}|7"},
	{"varchar(2)[]", "{ab}|{abc}"},
	{"timestamptz[]", `{"2024-05-06 07:08:09+02"}`},
	{"bytea[]", `{"\\x00ff"}`},
	{"jsonb[]", `{"{\"a\": 1}",2}|{word}|{NULL,"[1]"}|{"null"}`},
	{"json[][]", `{{"\"1\"","[1]"},{NULL," {}"}}|{{"null"}}`},
	{"double precision[]", "{NaN,-0,-Infinity,NULL}"},
	{"numeric[]", "{NaN,1.50,NULL}"},
	{"date[]", `{-infinity,NULL}|{"0044-03-15 BC"}`},
	{"int[][]", "{{1,2},{3,4}}|{{1},{2,3}}|{{NULL,1}}|{}"},
}

// sample is a record with an ID and the text for one other column.
type sample struct {
	id, column int
	text       string
}

// fields returns the record's values in the order of sampleColumns. nil stands for NULL.
func (s sample) fields() []*string {
	id := fmt.Sprint(s.id)
	out := make([]*string, 1+len(sampleTexts))
	out[0], out[1+s.column] = &id, &s.text
	return out
}

func sampleColumns() []string {
	names := []string{"id"}
	for i := range sampleTexts {
		names = append(names, fmt.Sprint("c", i))
	}
	return names
}

// generateSamples returns the sampleTexts, followed by copies with one character replaced.
func generateSamples() (all []sample) {
	for i, c := range sampleTexts {
		for text := range strings.SplitSeq(c.texts, "|") {
			all = append(all, sample{len(all), i, text})
		}
	}
	rng, given := rand.New(rand.NewPCG(*routesSeed, 0)), len(all)
	for range *routesMutations {
		s := all[rng.IntN(given)]
		if text := []rune(s.text); len(text) > 0 {
			text[rng.IntN(len(text))] = rune(`019 .-+:,"e{}\`[rng.IntN(14)])
			all = append(all, sample{len(all), s.column, string(text)})
		}
	}
	return all
}

// recordEncoders encode a sample as a stream record or as a line of a file.
var recordEncoders = map[string]func(sample) []byte{
	"csv": func(s sample) (out []byte) {
		for _, f := range s.fields() {
			if out = append(out, ','); f != nil {
				out = append(out, sqlquote.Ident(*f)...) // CSV is quoted like an identifier
			}
		}
		return out[1:]
	},
	"json": func(s sample) []byte {
		out, _ := json.Marshal(map[string]any{"id": s.id, fmt.Sprint("c", s.column): s.text})
		return out
	},
	"debezium": func(s sample) []byte {
		out, _ := json.Marshal(map[string]any{"op": "c", "after": map[string]any{"id": s.id, fmt.Sprint("c", s.column): s.text}})
		return out
	},
	"avro": func(s sample) (out []byte) {
		for _, f := range s.fields() {
			if f == nil {
				out = append(out, 0)
			} else {
				out = append(binary.AppendVarint(append(out, 2), int64(len(*f))), *f...)
			}
		}
		return out
	},
	"protobuf": func(s sample) (out []byte) {
		for i, f := range s.fields() {
			if f != nil {
				out = protowire.AppendString(protowire.AppendTag(out, protowire.Number(i+1), protowire.BytesType), *f)
			}
		}
		return out
	},
}

// avroSchema returns the schema of a record whose fields are given as JSON.
func avroSchema(fields ...string) string {
	return `{"type":"record","name":"r","fields":[` + strings.Join(fields, ",") + "]}"
}

func sampleAvroSchema() string {
	var fields []string
	for _, name := range sampleColumns() {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":["null","string"]}`, name))
	}
	return avroSchema(fields...)
}

func avroLong(x int) string      { return string(binary.AppendVarint(nil, int64(x))) }
func avroString(s string) string { return avroLong(len(s)) + s }

// avroFile returns an object container file with one block.
func avroFile(schema string, records ...string) string {
	const sync = "0123456789abcdef"
	header := "Obj\x01" + avroLong(1) + avroString("avro.schema") + avroString(schema) + avroLong(0) + sync
	return header + avroLong(len(records)) + avroString(strings.Join(records, "")) + sync
}

// decoderOptions returns the table options that read the records of recordEncoders.
func decoderOptions(format string) string {
	var proto []string
	for i, name := range sampleColumns() {
		proto = append(proto, fmt.Sprintf("optional string %s = %d;", name, i+1))
	}
	const property = `, "stream.kafka.decoder.prop.`
	return "stream.decoder = " + format + map[string]string{
		"csv":      property + `header" = '` + strings.Join(sampleColumns(), ",") + "'",
		"avro":     property + `schema" = '` + sampleAvroSchema() + "'",
		"protobuf": property + `schema" = 'syntax = "proto3"; message R {` + strings.Join(proto, " ") + "}'",
	}[format]
}

// encodeFile returns the samples as a file or request body. Parquet and Arrow get string columns.
func encodeFile(t *testing.T, format string, samples []sample) string {
	if encode := recordEncoders[format]; encode != nil {
		var records []string
		for _, s := range samples {
			records = append(records, string(encode(s)))
		}
		switch format {
		case "avro":
			return avroFile(sampleAvroSchema(), records...)
		case "csv":
			records = slices.Insert(records, 0, strings.Join(sampleColumns(), ","))
		}
		return strings.Join(records, "\n") + "\n"
	}
	var out bytes.Buffer
	var columns []columnar.Column
	var vectors []*column.Vector
	for i, name := range sampleColumns() {
		v := column.New(schema.Text, len(samples))
		for _, s := range samples {
			if f := s.fields()[i]; f == nil {
				v.AppendNull()
			} else {
				v.AppendString(*f)
			}
		}
		columns, vectors = append(columns, columnar.Column{Name: name, Type: schema.Text}), append(vectors, v)
	}
	var w interface {
		Add([]*column.Vector, int) error
		Close() error
	}
	var err error
	if format == "arrow" {
		w = columnar.NewArrow(&out, columns)
	} else if w, err = columnar.NewParquet(&out, columns, 1000); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Add(vectors, len(samples)), w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

var mediaTypes = map[string]string{
	"csv": "text/csv", "json": "application/x-ndjson", "arrow": "application/vnd.apache.arrow.stream", "parquet": "application/vnd.apache.parquet",
}

// routeTest compares the ways of ingesting text with INSERT.
type routeTest struct {
	*testing.T
	n       *Node
	conn    *pgx.Conn
	s3      *s3test.Server // has the bucket "in"
	samples []sample
	want    map[string]string // the row that INSERT has stored, by ID
	exports int               // the number of directories that reload has used
	reasons []string          // the reasons for which the first route with a log has rejected samples
}

func newRouteTest(t *testing.T) *routeTest {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, func(c *Config) { c.CopyDir = t.TempDir() })
	return &routeTest{T: t, n: n, conn: login(t, n, "admin"), s3: s3test.Start(t, "in")}
}

// sourceOptions returns the options that a table needs for a route, each after a comma.
func (r *routeTest) sourceOptions(route, table string) string {
	if route != "s3" {
		return ""
	}
	return fmt.Sprintf(", stream = s3, stream.path = 's3://in/%s/', stream.poll = '50ms', stream.endpoint = '%s', "+
		"stream.access_key = 'key', stream.secret_key = 'secret'", table, r.s3.URL)
}

// create creates a table with a column of each type. No record has a value for the last two columns.
func (r *routeTest) create(table, model, options string) {
	definition := "id int"
	for i, c := range sampleTexts {
		definition += fmt.Sprintf(", c%d %s", i, c.typ)
	}
	if definition += ", omitted text DEFAULT 'none'"; model == "partial" {
		definition += " NOT NULL" // a nullable column would keep its previous value instead
	}
	definition += ", version int NOT NULL DEFAULT 1" + map[string]string{
		"append":   ") WITH (replication = 1",
		"keyed":    ", PRIMARY KEY (id)) WITH (replication = 1",
		"upsert":   ", PRIMARY KEY (id)) WITH (mode = upsert",
		"partial":  ", PRIMARY KEY (id)) WITH (mode = partial_upsert",
		"dedup":    ", PRIMARY KEY (id)) WITH (mode = dedup",
		"writable": ", PRIMARY KEY (id)) WITH (mode = upsert, compare_by = version, stream.writable = true",
		"temporal": ", KEY (id)) WITH SYSTEM VERSIONING WITH (replication = 1",
	}[model]
	script(r.T, r.conn, "CREATE TABLE "+table+" ("+definition+options+")")
}

// rows returns a table's rows by ID, without their NULLs.
func (r *routeTest) rows(table string) map[string]string {
	results, err := r.conn.PgConn().Exec(r.Context(), "SELECT "+strings.Join(sampleColumns(), ", ")+", omitted, version FROM "+table).ReadAll()
	if err != nil {
		r.Fatal(err)
	}
	rows := map[string]string{}
	for _, row := range results[0].Rows {
		for i, v := range row[1:] {
			if v != nil {
				rows[string(row[0])] += fmt.Sprintf(" c%d=%q", i, v)
			}
		}
	}
	return rows
}

// compare checks that a table has exactly those of the samples that INSERT has stored.
func (r *routeTest) compare(table string, samples []sample) {
	got := r.rows(table)
	for _, s := range samples {
		if id := fmt.Sprint(s.id); got[id] != r.want[id] {
			r.Errorf("%s: %s %q is stored as [%s], but by INSERT as [%s]", table, sampleTexts[s.column].typ, s.text, got[id], r.want[id])
		}
	}
}

// awaitAll waits until each record is either a row or in the log of rejected records.
func (r *routeTest) awaitAll(table string, records int) {
	awaitAnswer(r, r.conn, fmt.Sprintf("SELECT (SELECT count(*) FROM %s) + (SELECT count(DISTINCT offset_text) FROM system.ingestion_errors "+
		"WHERE table_name = '%[1]s')", table), fmt.Sprint(records))
}

// compareReasons checks that a table's samples were rejected for the same reasons as on other routes. The
// first table must have received all samples.
func (r *routeTest) compareReasons(table string) {
	reasons := strings.Split(answer(r.conn, "SELECT DISTINCT regexp_replace(reason, '^s3://[^ ]* ', '') "+
		"FROM system.ingestion_errors WHERE table_name = '"+table+"'"), "\n")
	if r.reasons == nil {
		r.reasons = reasons
	}
	for _, reason := range reasons {
		if !slices.Contains(r.reasons, reason) {
			r.Errorf("%s: no other route has the reason %q", table, reason)
		}
	}
}

// samplesFor returns the samples that a format can carry as text. Except in CSV, a string for a JSON
// column is a JSON value. Debezium without a schema has bytes in hexadecimal.
func (r *routeTest) samplesFor(format string) []sample {
	return slices.DeleteFunc(slices.Clone(r.samples), func(s sample) bool {
		typ := sampleTexts[s.column].typ
		return format != "csv" && (typ == "json" || typ == "jsonb") || format == "debezium" && typ == "bytea"
	})
}

// load sends a body to a table by HTTP ingestion, in an S3 source or as a file.
func (r *routeTest) load(route, table, format, body string) {
	switch route {
	case "http":
		rowsRequest{table: table, mediaType: mediaTypes[format], body: body}.expect(r.T, r.n, "200 ")
	case "s3":
		r.s3.Put("in", table+"/rows."+format, body)
	default:
		uploadFile(r, r.n.Addr("controller-addr"), table+"_OFFLINE", "rows."+format, body)
	}
}

// export returns a query's rows in a format of the HTTP query API.
func (r *routeTest) export(query, format string) (string, error) {
	request, _ := json.Marshal(map[string]string{"sql": query, "queryOptions": "dialect=postgres"})
	req, _ := http.NewRequestWithContext(r.Context(), http.MethodPost, "http://"+r.n.Addr("broker-addr")+"/query/sql", bytes.NewReader(request))
	req.SetBasicAuth("admin", testPassword)
	req.Header.Set("Accept", mediaTypes[format])
	res, err := httpClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%d %s", res.StatusCode, body)
	}
	return string(body), err
}

// reload exports a query's rows and loads them into a table. It returns the error of the export. The
// routes "copy" and "dir" are COPY through the client and through files. options are added to COPY TO.
func (r *routeTest) reload(query, table, route, format, options string) error {
	switch route {
	case "copy":
		var data bytes.Buffer
		if _, err := r.conn.PgConn().CopyTo(r.Context(), &data, "COPY ("+query+") TO STDOUT (FORMAT "+format+")"); err != nil {
			return err
		}
		if _, err := r.conn.PgConn().CopyFrom(r.Context(), &data, "COPY "+table+" FROM STDIN (FORMAT "+format+")"); err != nil {
			r.Errorf("%s: %v", table, err)
		}
	case "dir":
		r.exports++
		dir := fmt.Sprintf("file://%s/%d/", r.n.cfg.CopyDir, r.exports)
		if _, err := r.conn.Exec(r.Context(), "COPY ("+query+") TO '"+dir+"' (FORMAT "+format+options+")"); err != nil {
			return err
		}
		if format == "iceberg" {
			dir, format = dir+"data/", "parquet"
		}
		script(r.T, r.conn, "COPY "+table+" FROM '"+dir+"' (FORMAT "+format+")")
	default:
		body, err := r.export(query, format)
		if err != nil {
			return err
		}
		if route == "http" && format == "json" {
			rowsRequest{table: table, query: "exported=true", body: body}.expect(r.T, r.n, "200 ")
		} else {
			r.load(route, table, format, body)
		}
	}
	return nil
}

// unrepresentable lists, for each format, the type and a regular expression for the stored values
// that the format cannot represent. An export of such a value must fail. The JSON of the HTTP API is a query
// result instead, so it is the load that must reject the value.
var unrepresentable = map[string]map[string]string{
	"json":    {"json": `\\ud800`},
	"iceberg": {"date": "infinity", "timestamp": "infinity", "timestamptz": "infinity", "date[]": "infinity"},
}

// checkExport checks that an export of the inserted samples loads unchanged, and that it fails for each
// value that the format cannot represent.
func (r *routeTest) checkExport(route, format, model string) {
	table := "again_" + route + "_" + format + "_" + model
	r.create(table, model, r.sourceOptions(route, table))
	var samples []sample
	var ids []string
	for _, s := range r.samples {
		stored, ok := r.want[fmt.Sprint(s.id)]
		if !ok {
			continue
		}
		quoted, _ := strconv.QuotedPrefix(stored[strings.IndexByte(stored, '=')+1:])
		value, _ := strconv.Unquote(quoted)
		if pattern := unrepresentable[format][sampleTexts[s.column].typ]; pattern == "" || !regexp.MustCompile(pattern).MatchString(value) {
			samples, ids = append(samples, s), append(ids, fmt.Sprint(s.id))
		} else if format == "json" {
			ids = append(ids, fmt.Sprint(s.id))
		} else if err := r.reload(fmt.Sprint("SELECT * FROM inserted WHERE id = ", s.id), table, route, format, ""); err == nil ||
			!strings.Contains(err.Error(), "cannot") {
			r.Errorf("%s: the export of %s %q returns %v", table, sampleTexts[s.column].typ, value, err)
		}
	}
	if err := r.reload("SELECT * FROM inserted WHERE id IN ("+strings.Join(ids, ", ")+")", table, route, format, ""); err != nil {
		r.Fatalf("%s: %v", table, err)
	}
	r.awaitAll(table, len(ids))
	r.compare(table, samples)
	expectAnswer(r.T, r.conn, "SELECT count(*) FROM "+table, fmt.Sprint(len(samples)))
}

// TestRoutesAgree sends text for every type through every route and format into the table models that
// the route accepts. It requires the row that INSERT stores or, if INSERT fails, a logged rejection with the
// same reason on all routes. It then loads each kind of export again, in which the values have their types.
func TestRoutesAgree(t *testing.T) {
	r := newRouteTest(t)
	r.samples = generateSamples()
	r.create("inserted", "append", "")
	for _, s := range r.samples {
		answer(r.conn, fmt.Sprintf("INSERT INTO inserted (id, c%d) VALUES (%d, %s)", s.column, s.id, sqlquote.Literal(s.text)))
	}
	if r.want = r.rows("inserted"); len(r.want) < len(sampleTexts) || len(r.want) == len(r.samples) {
		t.Fatalf("INSERT has stored %d of %d samples", len(r.want), len(r.samples))
	}

	const written, streamed = "append keyed upsert partial dedup temporal", "append upsert partial dedup writable temporal"
	for _, route := range []struct{ name, formats, exports, models string }{
		{"copy", "csv", "text csv binary", written},
		{"dir", "", "text csv parquet iceberg", written},
		{"http", "csv json arrow", "csv json arrow", written},
		{"file", "csv json avro parquet", "csv json parquet", "append"},
		{"s3", "csv json avro parquet", "csv parquet", streamed},
		{"stream", "json csv avro protobuf debezium", "", streamed},
	} {
		eachPair(route.formats, route.models, func(format, model string) { r.send(route.name, format, model) })
		eachPair(route.exports, route.models, func(format, model string) { r.checkExport(route.name, format, model) })
	}
}

// eachPair calls f for all pairs of a format and a table model or, without -routes-all-models, for enough pairs
// to use each format and each model.
func eachPair(formatList, modelList string, f func(format, model string)) {
	formats, models := strings.Fields(formatList), strings.Fields(modelList)
	for i, format := range formats {
		for j, model := range models {
			if n := min(len(formats), len(models)); *routesAllModels || i%n == j%n {
				f(format, model)
			}
		}
	}
}

// TestNestedValuesAgree sends times and bytes within arrays through the formats that have types, into JSON
// columns and below fieldsToUnnest.
func TestNestedValuesAgree(t *testing.T) {
	r := newRouteTest(t)
	var fields []string
	var record string
	for _, f := range []struct{ name, typ, value string }{
		{"at", `{"type":"long","logicalType":"timestamp-micros"}`, avroLong(1_000_500)},
		{"day", `{"type":"int","logicalType":"date"}`, avroLong(1)},
		{"t", `{"type":"int","logicalType":"time-millis"}`, avroLong(3_600_500)},
		{"b", `"bytes"`, avroString("\x00\xff")},
		{"f", `"float"`, "\x00\x24\x74\x49"},
	} {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":{"type":"array","items":%s}}`, f.name, f.typ))
		record += avroLong(1) + f.value + avroLong(0)
	}
	bodies := map[string]string{"avro": avroFile(avroSchema(fields...), record)}
	for _, format := range []string{"parquet", "arrow"} {
		var err error
		if bodies[format], err = r.export(`SELECT ARRAY['1970-01-01 00:00:01.0005Z'::timestamptz] AS at, ARRAY['1970-01-02'::date] AS day,
			ARRAY['01:00:00.5'::time] AS t, ARRAY['\x00ff'::bytea] AS b, ARRAY[1e6::real] AS f`, format); err != nil {
			t.Fatal(err)
		}
	}
	for i, c := range []struct{ definition, want string }{
		{"(at json, day jsonb, t json, b json, f text) WITH (replication = 1", `[1000.500]|["1970-01-02"]|["01:00:00.5"]|["00ff"]|[1000000]`},
		{`(at timestamptz, day timestamp, t time, b bytea, f float8) WITH (config = '{"ingestionConfig": {"complexTypeConfig":
			{"fieldsToUnnest": ["at", "day", "t", "b", "f"]}}}'`, `1970-01-01 00:00:01.0005+00|1970-01-02 00:00:00|01:00:00.5|\x00ff|1000000`},
	} {
		for _, way := range []string{"http_arrow", "file_avro", "file_parquet", "s3_avro", "s3_parquet"} {
			route, format, _ := strings.Cut(way, "_")
			table := fmt.Sprint(way, i)
			script(t, r.conn, "CREATE TABLE "+table+c.definition+r.sourceOptions(route, table)+")")
			r.load(route, table, format, bodies[format])
			awaitAnswer(t, r.conn, "SELECT * FROM "+table, c.want)
		}
	}
}

// TestExportsOfMappedTables loads exports of tables that read records by path, and partitioned exports.
func TestExportsOfMappedTables(t *testing.T) {
	r := newRouteTest(t)
	const withNames = "dir_parquet dir_iceberg http_csv http_json http_arrow file_csv file_json file_parquet"
	for i, c := range []struct{ definition, rows, exports, options string }{
		{"(id int, v text) WITH (paths = 'v = a.b')", "(1, 'x')", withNames, ""},
		{"(x int, y int) WITH (paths = 'x = y')", "(1, 2)", withNames, ""},
		{"(id int, v text, doc jsonb, n int[]) WITH (paths = 'v = v.b, doc = doc.b, n = n[*]')", `(1, 'x', '{"b": 1}', '{1,2}')`,
			"dir_parquet http_csv http_arrow file_csv file_parquet", ""},
		{"(id int, v text) WITH (paths = 'v = v.b')", "(1, 'x')", "http_json file_json", ""},
		{"(id int, extra jsonb) WITH (unknown_fields = extra)", `(1, '{"a": 1}'), (2, NULL), (3, 'null')`, withNames, ""},
		{"(doc jsonb)", `('{"doc": 1}'), ('{}'), ('[1]'), ('null')`, withNames, ""},
		{"(doc jsonb, at date DEFAULT current_date) WITH (paths = 'doc = $')", `('{"at": 1}', NULL), (NULL, '2020-01-01')`, "http_json file_json", ""},
		{"(id int, at date DEFAULT current_date) WITH (paths = 'at = a.b')", "(1, NULL), (2, '2020-01-01')", "http_json file_json", ""},
		{"(id int, v text)", "(1, ''), (2, NULL), (3, '__HIVE_DEFAULT_PARTITION__')", "dir_csv dir_parquet", ", PARTITION_BY (v)"},
	} {
		source := fmt.Sprint("source", i)
		script(t, r.conn, "CREATE TABLE "+source+c.definition, "INSERT INTO "+source+" VALUES "+c.rows)
		for export := range strings.FieldsSeq(c.exports) {
			route, format, _ := strings.Cut(export, "_")
			table := fmt.Sprint(export, i)
			script(t, r.conn, "CREATE TABLE "+table+c.definition)
			if err := r.reload("SELECT * FROM "+source, table, route, format, c.options); err != nil {
				t.Fatalf("%s: %v", table, err)
			}
			awaitAnswer(t, r.conn, "SELECT * FROM "+table+" ORDER BY 1", answer(r.conn, "SELECT * FROM "+source+" ORDER BY 1"))
		}
	}
}

// send ingests the samples into a new table and checks the result.
func (r *routeTest) send(route, format, model string) {
	table, samples := route+"_"+format+"_"+model, r.samplesFor(format)
	switch route {
	case "copy": // one invalid row fails the whole statement
		r.create(table, model, "")
		for _, s := range samples {
			_, _ = r.conn.PgConn().CopyFrom(r.Context(), bytes.NewReader(recordEncoders[format](s)),
				"COPY "+table+" ("+strings.Join(sampleColumns(), ", ")+") FROM STDIN (FORMAT csv)")
		}
	case "stream":
		address, produce := startKafkaTopics(r.T, table)
		r.create(table, model, fmt.Sprintf(", stream = kafka, stream.topic = %s, stream.brokers = '%s', stream.start = smallest, %s",
			table, address, decoderOptions(format)))
		var records []*kgo.Record
		for _, s := range samples {
			records = append(records, kgo.SliceRecord(recordEncoders[format](s)))
		}
		produce(records...)
	default:
		r.create(table, model, r.sourceOptions(route, table))
		r.load(route, table, format, encodeFile(r.T, format, samples))
	}
	if route != "copy" {
		r.awaitAll(table, len(samples))
		r.compareReasons(table)
	}
	r.compare(table, samples)
}

// TestRoutesDecideAlike checks the decisions about whole records on the routes that have field names.
func TestRoutesDecideAlike(t *testing.T) {
	r := newRouteTest(t)
	n := r.n
	address, produce := startKafkaTopics(t, "tickets", "headers")
	records := []string{
		`{"id":1,"seen":1798444800.25}`, `{"ID":2,"status":null,"other":1}`, `{"id":3,"n":null}`,
		`{"id":4,"at":1798444800}`, `{"id":5,"at":1798444800000}`, `{}`,
	}
	const definition = ` (id int, status text DEFAULT 'open', n int NOT NULL DEFAULT 7, seen timestamptz, at timestamptz, extra jsonb)
		WITH (unknown_fields = extra, time_formats = 'seen = EPOCH|SECONDS'`
	for _, route := range []string{"stream", "http", "file"} {
		if route == "stream" {
			script(t, r.conn, "CREATE TABLE stream"+definition+", stream = kafka, stream.topic = tickets, "+
				"stream.start = smallest, stream.brokers = '"+address+"')")
			for _, record := range records {
				produce(kgo.StringRecord(record))
			}
		} else {
			script(t, r.conn, "CREATE TABLE "+route+definition+")")
			r.load(route, route, "json", strings.Join(records, "\n"))
		}
		awaitAnswer(t, r.conn, "SELECT * FROM "+route+" ORDER BY id",
			"1|open|7|2026-12-28 08:00:00.25+00|NULL|NULL\n"+`2|NULL|7|NULL|NULL|{"other": 1}`+"\n5|open|7|NULL|2026-12-28 08:00:00+00|NULL")
		awaitAnswer(t, r.conn, "SELECT DISTINCT left(reason, 33) FROM system.ingestion_errors WHERE table_name = '"+route+"' ORDER BY 1",
			"at: 1798444800 is not a plausible\nn: missing value (the field is NO\nno field of the record matches a ")
	}

	script(t, r.conn, "ALTER TABLE http SET (time_formats = 'at = SIMPLE_DATE_FORMAT|MMM d, yyyy, seen = EPOCH|DAYS')")
	r.load("http", "http", "csv", "id,at,seen,other\n6,\"Mar 1, 2024\",1,x")
	r.load("file", "file", "csv", "id,other\n6,x")
	expectAnswer(t, r.conn, "SELECT at::date, seen::date FROM http WHERE id = 6", "2024-03-01|1970-01-02")
	awaitAnswer(t, r.conn, "SELECT status, extra FROM file WHERE id = 6", `open|{"other": "x"}`)

	script(t, r.conn, "CREATE TABLE names (id int, v int) WITH (paths = 'v = a.b')")
	for _, route := range []string{"http", "file"} {
		r.load(route, "names", "csv", "ID,Id,a.b\n1,2,3")
		r.load(route, "names", "json", `{"ID":1,"Id":2,"a.b":3}`)
	}
	awaitAnswer(t, r.conn, "SELECT id, v, count(*) FROM names GROUP BY 1, 2", "2|3|4")

	const repeated, reason = "id,id\n1,2\n", `column "id" appears twice in the header`
	rowsRequest{table: "names", mediaType: "text/csv", body: repeated}.expect(t, n, "422 ", "appears twice")
	script(t, r.conn, "CREATE TABLE in_s3 (id int) WITH (replication = 1"+r.sourceOptions("s3", "in_s3")+")",
		"CREATE TABLE in_kafka (id int) WITH (stream = kafka, stream.topic = headers, stream.start = smallest, stream.decoder = csv, "+
			"stream.brokers = '"+address+"')")
	r.load("s3", "in_s3", "csv", repeated)
	produce(&kgo.Record{Topic: "headers", Value: []byte(repeated)})
	awaitAnswer(t, r.conn, "SELECT DISTINCT table_name FROM system.ingestion_errors WHERE reason LIKE '%"+reason+"' ORDER BY 1", "in_kafka\nin_s3")

	requestAsAdmin(t, n, http.MethodPut, "/tables/names/state?state=disable&type=offline")
	awaitAnswer(t, r.conn, "SELECT id FROM names", "ERROR 55000")
	rowsRequest{table: "names", body: `{"id":1}`}.expect(t, n, "503 ")
	rowsRequest{table: "names", key: "k", body: `{"id":1}`}.expect(t, n, "503 ")

	script(t, r.conn, "CREATE TABLE docs (doc jsonb)")
	r.load("file", "docs", "json", `{"page":1}`)
	awaitAnswer(t, r.conn, "SELECT doc FROM docs", `{"page": 1}`)
	script(t, r.conn, "ALTER TABLE docs ADD COLUMN received timestamptz DEFAULT now()")
	r.load("http", "docs", "json", `{"page":2}`)
	if err := r.reload("SELECT * FROM docs", "docs", "file", "parquet", ""); err != nil {
		t.Fatal(err)
	}
	awaitAnswer(t, r.conn, "SELECT doc->>'page', count(received) FROM docs GROUP BY 1 ORDER BY 1", "1|2\n2|2")
}

// No block of rows follows the rejected record before the restart.
func TestFeederRejectionsSurviveRestart(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	address, produce := startKafkaTopics(t, "fed")
	script(t, conn, "CREATE TABLE fed (id int, KEY (id)) WITH SYSTEM VERSIONING WITH (stream = kafka, stream.topic = fed, "+
		"stream.start = smallest, stream.commit_marker = done, stream.brokers = '"+address+"')")
	produce(&kgo.Record{Value: []byte(`{"id":"x"}`), Timestamp: time.Unix(1e9, 0)}, kgo.StringRecord(`{"done":true}`))
	const logged = "SELECT offset_text, occurred_at FROM system.ingestion_errors WHERE table_name = 'fed'"
	awaitAnswer(t, conn, logged, "0|2001-09-09 01:46:40+00")
	awaitAnswer(t, login(t, restart(t, n), "admin"), logged, "0|2001-09-09 01:46:40+00")
}

func TestHTTPRejectionsAreLogged(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	script(t, conn, "CREATE TABLE requests (status int PRIMARY KEY CHECK (status > 0)) WITH (buckets = 2)",
		`CREATE TABLE people (name text CHECK (name = ''), zip text) WITH (config = '{"ingestionConfig": {
			"privacyConfigs": [{"columnName": "zip", "treatment": "TRUNCATE", "length": 2}]}}')`)
	const logged = "SELECT offset_text, encode(record, 'escape') FROM system.ingestion_errors WHERE table_name = 'requests' ORDER BY 1"

	rowsRequest{table: "requests", body: `{"status":"-"}`}.expect(t, n, "422 ")
	awaitAnswer(t, conn, logged, `HTTP, line 1|{"status":"-"}`)
	for range 2 { // the retry logs nothing
		rowsRequest{table: "requests", key: "k", body: `{"status":200}{"status":404}{"status":0}`}.expect(t, n, "200 ")
	}
	rowsRequest{table: "people", body: `{"name":"Ann"}`}.expect(t, n, "422 ")
	expectAnswer(t, conn, "SELECT count(*), bool_or(reason || encode(record, 'escape') LIKE '%Ann%') "+
		"FROM system.ingestion_errors WHERE table_name = 'people'", "1|f")
	rowsRequest{table: "requests", body: "\n" + `{"status":-1}`}.expect(t, n, "422 ") // no rows follow before the restart
	_, metrics := get(t, "http://"+n.Addr("broker-addr")+"/metrics")
	if !strings.Contains(metrics, `alluvium_records_rejected_total{partition="http",table="requests"} 3`) {
		t.Error("the metric does not count three records")
	}
	awaitAnswer(t, login(t, restart(t, n), "admin"), logged,
		`HTTP, line 1|{"status":"-"}`+"\n"+`HTTP, line 2|{"status":-1}`+"\n"+`HTTP, line 3|{"status":0}`)
}

func TestRejectedRecordsMetricForgetsRenamedTables(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	for _, table := range []string{"kept", "former"} {
		script(t, conn, "CREATE TABLE "+table+" (status int)")
		rowsRequest{table: table, body: `{"status":"-"}`}.expect(t, n, "422 ")
	}
	script(t, conn, "ALTER TABLE former RENAME TO latter")
	testutil.Eventually(t, func() error {
		_, metrics := get(t, "http://"+n.Addr("broker-addr")+"/metrics")
		if kept, former := strings.Contains(metrics, `"http",table="kept"`), strings.Contains(metrics, `table="former"`); !kept || former {
			return fmt.Errorf("series of the kept table: %t, of the former name: %t", kept, former)
		}
		return nil
	})
}
