package file

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/compress"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// formatRows prints rows as "a|b", separated by spaces.
func formatRows(b *column.Batch) string {
	var rows []string
	for i := range b.N {
		var cells []string
		for _, v := range b.Cols {
			switch x := v.Value(i); {
			case !v.IsNull(i) && v.Kind() == schema.KindBytes:
				cells = append(cells, string(x.B))
			case !v.IsNull(i) && (v.Kind() == schema.KindInt32 || v.Kind() == schema.KindInt64):
				cells = append(cells, strconv.FormatInt(x.I, 10))
			default:
				cells = append(cells, show(v, i))
			}
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return strings.Join(rows, " ")
}

// writeBelow writes a file at a relative path below a new directory, which it returns.
func writeBelow(t *testing.T, name string, data []byte) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "id=above")
	path := filepath.Join(root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)); err != nil {
		t.Fatal(err)
	}
	return root
}

// readEveryWay reads a file through both code paths: as columns (batch loads) and as JSON records
// (S3 stream sources). It fails the test unless both return the same rows or the same kind of
// error.
func readEveryWay(t *testing.T, name string, data []byte, fields ...schema.Field) (string, error) {
	t.Helper()
	return readEveryWayWith(t, decode.Options{}, name, data, fields...)
}

func readEveryWayWith(t *testing.T, opt decode.Options, name string, data []byte, fields ...schema.Field) (string, error) {
	t.Helper()
	s, root := &schema.Schema{Name: "t", Fields: fields}, writeBelow(t, name, data)
	loaded := ""
	b, loadErr := readAll(root, s, Options{Decode: opt})
	if loadErr == nil {
		loaded = formatRows(b)
	}

	var records []ingest.Record
	in := Input{Path: name, Bytes: int64(len(data)), Partitions: PartitionsBelow(".", name)}
	sourceErr := Records(t.Context(), in, memoryBlob(data), Options{}, func(r ingest.Record) error {
		r.Value = []byte(string(r.Value))
		records = append(records, r)
		return nil
	})
	d, err := decode.NewJSON(s, opt)
	if err != nil {
		t.Fatal(err)
	}
	var out ingest.Decoded
	if d.Decode(records, &out); len(out.Rejected) > 0 {
		if sourceErr = out.Rejected[0].Unreadable; sourceErr == nil {
			sourceErr = errors.Join(ErrMismatch, errors.New(out.Rejected[0].Reason))
		}
	}
	for _, kind := range []error{ErrCorrupt, ErrUnsupported, ErrMismatch} {
		if errors.Is(loadErr, kind) != errors.Is(sourceErr, kind) {
			t.Fatalf("%s, %+v:\nload:   %v\nsource: %v", name, fields, loadErr, sourceErr)
		}
	}
	if streamed := formatRows(&out.Rows); loadErr == nil && streamed != loaded {
		t.Fatalf("%s, %+v:\nload:   %s\nsource: %s", name, fields, loaded, streamed)
	}
	return loaded, loadErr
}

func testFiles(rows []row) map[string][]byte {
	return map[string][]byte{
		"a.csv": writeCSV(rows), "a.json": writeJSON(rows, false), "a.avro": writeAvro(rows, "null"),
		"a.parquet": writeParquet(rows, true, compress.Codecs.Uncompressed, false),
	}
}

// TestConversionsAgree checks that batch loads and S3 stream sources convert values identically,
// for every combination of file format, source column and target type.
func TestConversionsAgree(t *testing.T) {
	types := []schema.Type{schema.Int64, schema.Float64, schema.Text, schema.Date, schema.Timestamp, schema.JSON, schema.Text.AsList()}
	for name, data := range testFiles(testRows(6)) {
		for _, column := range testSchema.Fields[:9] {
			for _, typ := range types {
				if column.Type.List && typ.ID != schema.TypeText && typ.ID != schema.TypeJSON || name == "a.json" {
					continue
				}
				// Many of these conversions fail. The test only requires that both code paths
				// agree.
				_, _ = readEveryWay(t, name, data, schema.Field{Name: column.Name, Type: typ})
			}
		}
	}
	got, err := readEveryWay(t, "a.parquet", testFiles(testRows(1))["a.parquet"], schema.Field{Name: "at", Type: schema.Int64})
	if got != "1700000000000" || err != nil {
		t.Errorf("a timestamp as bigint: %q, %v", got, err)
	}
}

func TestPathsAgree(t *testing.T) {
	f := func(name string, data []byte, path, want string) {
		t.Helper()
		if got, err := readEveryWay(t, name, data, schema.Field{Name: "x", Path: path, Type: schema.Text}); got != want || err != nil {
			t.Errorf("%s in %s: %q, want %q (%v)", path, name, got, want, err)
		}
	}
	nested := nestedParquet(t)
	f("a.parquet", nested, "$.items[*].k", "1 2")
	f("a.parquet", nested, "$.lists[*][*]", "1 2 3")
	f("a.parquet", nested, "$.st.in[*].k", "9")
	f("a.parquet", nested, "$.map.x", "1.5 NULL NULL")
	f("a.parquet", nested, "$.st.a", "7 8 NULL")
	f("a.avro", writeAvro(testRows(3), "null"), "$.tags[*]", "t1 t2 t3")
}

// TestNamesAgree reads a path from files whose two columns have the values 1 and 2.
func TestNamesAgree(t *testing.T) {
	f := func(first, second, path, delimiter, want string) {
		t.Helper()
		elements := []thriftValue{groupElement("root", 2), int32Element(first), int32Element(second)}
		for name, data := range map[string][]byte{
			"a.csv":     fmt.Appendf(nil, "%s,%s\n1,2\n", first, second),
			"a.json":    fmt.Appendf(nil, `{%q:1,%q:2}`, first, second),
			"a.avro":    avroFile(fmt.Sprintf(`{"name":%q,"type":"int"},{"name":%q,"type":"int"}`, first, second), 1, "\x02\x04"),
			"a.parquet": buildParquet(1, elements, int32Chunk("", "", 1), int32Chunk("", "", 2)),
		} {
			got, err := readEveryWayWith(t, decode.Options{Delimiter: delimiter}, name, data, schema.Field{Name: "x", Path: path, Type: schema.Int32})
			if got != want || err != nil {
				t.Errorf("%s from %s,%s in %s: %q, want %q (%v)", path, first, second, name, got, want, err)
			}
		}
	}
	f("a.b", "b", "$.a.b", "", "1")
	f("A.B", "b", "a.b", "", "1")
	f("a.b", "A.B", "a.b", "", "1")
	f("a_b", "a", "a.b", "_", "1")
	f("ID", "Id", "id", "", "2")
	f("id", "Id", "id", "", "1")

	// The nested value wins over the flat key, in either order.
	const nested, flat = `{"name":"a","type":{"type":"record","name":"a","fields":[{"name":"b","type":"int"}]}}`, `{"name":"a.b","type":"int"}`
	for name, data := range map[string][]byte{
		"a.json": []byte(`{"a":{"b":1},"a.b":2}`), "b.json": []byte(`{"a.b":2,"a":{"b":1}}`),
		"a.avro": avroFile(nested+","+flat, 1, "\x02\x04"), "b.avro": avroFile(flat+","+nested, 1, "\x04\x02"),
	} {
		got, err := readEveryWay(t, name, data, schema.Field{Name: "x", Path: "a.b", Type: schema.Int32}, schema.Field{Name: "a.b", Type: schema.Int32})
		if got != "1|2" || err != nil {
			t.Errorf("%s: %q (%v)", name, got, err)
		}
	}
}

func TestRepeatedColumnsAgree(t *testing.T) {
	elements := []thriftValue{groupElement("root", 3), int32Element("id"), int32Element("v"), int32Element("v")}
	for name, data := range map[string][]byte{
		"a.csv":     []byte("id,v,v\n1,2,3\n"),
		"a.parquet": buildParquet(1, elements, int32Chunk("", "", 1), int32Chunk("", "", 2), int32Chunk("", "", 3)),
	} {
		if _, err := readEveryWay(t, name, data, schema.Field{Name: "v", Type: schema.Int32}); !errors.Is(err, ErrMismatch) {
			t.Errorf("%s, reading the repeated column: %v", name, err)
		}
		if _, err := readEveryWay(t, name, data, schema.Field{Name: "rest", Type: schema.JSONB, Path: schema.UnknownFieldsPath}); !errors.Is(err, ErrMismatch) {
			t.Errorf("%s, keeping the repeated column as an unknown field: %v", name, err)
		}
		if got, err := readEveryWay(t, name, data, schema.Field{Name: "id", Type: schema.Int32}); got != "1" || err != nil {
			t.Errorf("%s, reading another column: %q (%v)", name, got, err)
		}
	}
}

// An export names its columns after the table's columns, and not after their paths.
func TestOwnColumnsAgree(t *testing.T) {
	f := func(name string, data []byte, want string, fields ...schema.Field) {
		t.Helper()
		if got, err := readEveryWay(t, name, data, fields...); got != want || err != nil {
			t.Errorf("%s, %+v: %q, want %q (%v)", name, fields, got, want, err)
		}
	}
	mapped := func(name, path string) schema.Field { return schema.Field{Name: name, Path: path, Type: schema.Int32} }
	elements := []thriftValue{groupElement("root", 2), int32Element("id"), int32Element("v")}
	id, extra := mapped("id", ""), schema.Field{Name: "extra", Path: schema.UnknownFieldsPath, Type: schema.JSON}
	for name, data := range map[string][]byte{
		"a.csv":     []byte("id,v\n1,2\n"),
		"a.parquet": buildParquet(1, elements, int32Chunk("", "", 1), int32Chunk("", "", 2)),
	} {
		f(name, data, "1|2", id, mapped("v", "a.b"))
		f(name, data, "1|2", id, mapped("v", "v.b"))
		f(name, data, "1|2", id, mapped("v", "v[*]"))
		f(name, data, "1|2", id, mapped("v", "id"))
		f(name, data, "1|1", mapped("v", "id"), id)
		f(name, data, "2|1", mapped("id", "v"), mapped("v", "id"))
		f(name, data, "2|2", mapped("w", "v"), mapped("v", "a.b"))
		f(name, data, "1|2|NULL", id, mapped("v", "a.b"), extra)
	}
	f("a.csv", []byte("id,extra\n1,[2]\n2,\n"), "1|[2] 2|NULL", id, extra)
	f("a.parquet", testFiles(testRows(1))["a.parquet"], "1700000000000", schema.Field{Name: "at", Path: "a.b", Type: schema.Int64})
}

func TestAvroInJSONIsAsInStreams(t *testing.T) {
	data := avroFile(`{"name":"v","type":{"type":"record","name":"v","fields":[
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"b","type":"bytes"}]}}`, 1, "\x06\x02\xff")
	got, err := readEveryWay(t, "a.avro", data, schema.Field{Name: "v", Type: schema.JSON})
	if got != `{"at":3,"b":"ff"}` || err != nil {
		t.Errorf("%s (%v)", got, err)
	}
}

func TestFieldsShareColumn(t *testing.T) {
	for name, data := range testFiles(testRows(3)) {
		column := testSchema.Fields[0]
		values, err := readEveryWay(t, name, data, column)
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		for v := range strings.FieldsSeq(values) {
			want = append(want, v+"|"+v+"|"+v)
		}
		path := "$." + column.Name
		got, err := readEveryWay(t, name, data,
			schema.Field{Name: "as_text", Path: path, Type: schema.Text}, column, schema.Field{Name: "again", Path: path, Type: column.Type})
		if got != strings.Join(want, " ") || err != nil {
			t.Errorf("%s: %q, want %q (%v)", name, got, want, err)
		}
	}
}

func TestPartitionDirectories(t *testing.T) {
	fields := []schema.Field{
		{Name: "id", Type: schema.Int64}, {Name: "region", Type: schema.Text, NotNull: true},
		{Name: "part", Type: schema.Int32}, {Name: "_n", Type: schema.Int32},
	}
	for name, data := range testFiles(testRows(2)) {
		// The files contain the column id, so the invalid value in the directory id=x is never
		// parsed.
		got, err := readEveryWay(t, "Region=a%2Fb/id=x/part=5/_n=__HIVE_DEFAULT_PARTITION__/"+name, data, fields...)
		if want := "-500|a/b|5|NULL 999503|a/b|5|NULL"; got != want || err != nil {
			t.Errorf("%s: %q, want %q (%v)", name, got, want, err)
		}
		if _, err := readEveryWay(t, "region=eu/part=x/"+name, data, fields...); !errors.Is(err, ErrMismatch) {
			t.Errorf("%s with an invalid value: %v", name, err)
		}
	}
}

func TestFileValuesPrecedeDirectories(t *testing.T) {
	for _, tc := range []struct{ name, data, want string }{
		{"day=05/a.json", `{"id":1,"day":7}` + "\n" + `{"id":2,"day":null}` + "\n" + `{"id":3}` + "\n" + `{"id":4,"DAY":8}`, "1|7 2|NULL 3|5 4|8"},
		{"day=null/a.json", `{"id":1,"day":null}`, "1|NULL"},
		{"day=null/a.csv", "id,Day\n1,7\n2,\n", "1|7 2|NULL"},
	} {
		got, err := readEveryWay(t, tc.name, []byte(tc.data), schema.Field{Name: "id", Type: schema.Int32}, schema.Field{Name: "day", Type: schema.Int32})
		if got != tc.want || err != nil {
			t.Errorf("%s: %q, want %q (%v)", tc.name, got, tc.want, err)
		}
	}
}

// The value of a partition directory such as day=x affects the inferred type of a column only if a
// load would use the value, that is, if the file lacks the column.
func TestInferredPartitionTypes(t *testing.T) {
	parquet := string(buildParquet(1, []thriftValue{groupElement("root", 1), int32Element("day")}, int32Chunk("", "", 1)))
	for _, tc := range []struct {
		files map[string]string
		want  schema.Type
	}{
		{map[string]string{"day=x/a.json": `{"day":1} {"day":null}`}, schema.Int64},
		{map[string]string{"day=x/a.json": `{"day":1} {"id":2}`}, schema.Text},
		{map[string]string{"day=x/a.csv": "day\n1\n", "day=2/a.csv": "id\n1\n"}, schema.Int64},
		{map[string]string{"day=1/a.csv": "day\n1\n", "day=x/a.csv": "id\n1\n"}, schema.Text},
		{map[string]string{"day=x/a.parquet": parquet, "day=2/a.csv": "id\n1\n"}, schema.Int32},
		{map[string]string{"day=1/a.parquet": parquet, "day=x/a.csv": "id\n1\n"}, schema.Text},
	} {
		var roots []string
		for name, data := range tc.files {
			roots = append(roots, writeBelow(t, name, []byte(data)))
		}
		inputs, err := Find(t.Context(), roots, Options{})
		if err != nil {
			t.Fatal(err)
		}
		inf, err := Infer(t.Context(), inputs, InferOptions{Table: "t"})
		if err != nil {
			t.Errorf("%q: %v", tc.files, err)
		} else if got := inf.Schema.Fields[inf.Schema.Index("day")].Type; got != tc.want && (tc.want != schema.Text || got.ID != schema.TypeSymbol) {
			t.Errorf("%q: %v, want %v", tc.files, got, tc.want)
		}
	}
}

func TestUnquotedNamesMatchAnyCase(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{{Name: "userid", Type: schema.Int32}, {Name: "id", Type: schema.Int32}, {Name: "Quoted", Type: schema.Int32}}}
	elements := []thriftValue{groupElement("root", 4), int32Element("userId"), int32Element("ID"), int32Element("id"), int32Element("QUOTED")}
	for name, data := range map[string][]byte{
		"a.csv":     []byte("userId,ID,id,QUOTED\n1,2,3,4\n"),
		"a.parquet": buildParquet(1, elements, int32Chunk("", "", 1), int32Chunk("", "", 2), int32Chunk("", "", 3), int32Chunk("", "", 4)),
	} {
		b, err := readAll(writeTemp(t, name, data), s, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := formatRows(b); got != "1|3|NULL" {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestInferredColumns(t *testing.T) {
	infer := func(name, data string) (*Inferred, error) {
		inputs, err := Find(t.Context(), []string{writeBelow(t, name, []byte(data))}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return Infer(t.Context(), inputs, InferOptions{Table: "t"})
	}
	inf, err := infer("region=eu/a.csv", "id,middle,last\n1,,Roe\n2,Q,Doe\n")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range inf.Schema.Fields {
		names = append(names, f.Name)
	}
	if got := strings.Join(names, " "); got != "id middle last region" {
		t.Errorf("columns %s", got)
	}
	if _, err := infer("a.csv", "id,na\x00me\n1,x\n"); err == nil || !strings.Contains(err.Error(), "NUL") {
		t.Errorf("a NUL in the header: %v", err)
	}
	if inf, err := infer("a.json", `{"$alluvium":{"id":true},"id":1,"v":2}`); err != nil || len(inf.Schema.Fields) != 2 {
		t.Errorf("an annotated row: %+v, %v", inf, err)
	}
}

// A date or timestamp that INSERT rejects could not be loaded again from a dump.
func TestTimesOutOfRange(t *testing.T) {
	f := func(leaf parquetLeaf, typ schema.Type, valid, invalid int64) {
		t.Helper()
		var c parquetConverter
		if err := c.Init(&leaf, &schema.Field{Type: typ}, decode.Options{}); err != nil {
			t.Fatal(err)
		}
		v := column.New(nativeType(leaf.Physical), 2)
		v.Append(column.Value{I: valid})
		v.Append(column.Value{I: invalid})
		if _, bad, _ := c.Convert(v, &memoryBudget{}); bad.Get(0) || !bad.Get(1) {
			t.Errorf("%d and %d as %s: the rejected values are %b", valid, invalid, typ, bad)
		}
	}
	date := parquetLeaf{Physical: parquet.Types.Int32, Logical: logicalType{Kind: logicalDate}}
	ticks := func(nanos int64) parquetLeaf {
		return parquetLeaf{Physical: parquet.Types.Int64, Logical: logicalType{Kind: logicalTimestamp, Nanos: nanos}}
	}
	f(date, schema.Date, pgtime.MinDay, pgtime.MinDay-1)
	f(date, schema.Date, int64(pgtime.DateInfinity), pgtime.MaxDay+1)
	f(ticks(1e3), schema.Timestamp, pgtime.TimestampNegInfinity, pgtime.MinTimestamp-1)
	f(ticks(1e6), schema.Timestamp, pgtime.MinTimestamp/1000, pgtime.MinTimestamp/1000-1)
	f(ticks(1e3), schema.Date, pgtime.MinTimestamp, pgtime.MinTimestamp-1)
}
