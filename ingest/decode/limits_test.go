package decode

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A few bytes of Avro can stand for far larger values. Neither a record nor a batch may expand
// without bound.
func TestAvroExpansionIsBounded(t *testing.T) {
	testutil.Slow(t)
	arrayOf := func(items string) *ingest.WriterSchema {
		return &ingest.WriterSchema{
			Format: formatAvro,
			Text:   `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array","items":` + items + `}}]}`,
		}
	}
	d := decoderOf(t, "avro", registered, schema.Field{Name: "a", Type: schema.Text.AsList()})
	if out := decodeRecords(d, framed(arrayOf(`"null"`), avro(65_000, 0))); len(out.Rejected) != 1 {
		t.Error("65,000 items in four bytes were accepted")
	}
	long := framed(arrayOf(`{"type":"enum","name":"E","symbols":["`+strings.Repeat("x", 1<<20)+`"]}`), avro(1, 0, 0))
	if out := decodeRecords(d, slices.Repeat([]ingest.Record{long}, ingest.MaxRepeatedBytes>>20+1)...); !out.TooLarge {
		t.Errorf("a batch of %d long rows was accepted", out.Rows.N)
	}
	if out := decodeRecords(d, long, long); out.TooLarge || out.Rows.N != 2 {
		t.Errorf("a small batch gives %d rows", out.Rows.N)
	}
}

func TestEmptyObjectsAreBounded(t *testing.T) {
	testutil.Slow(t)
	fields := make([]schema.Field, 1024)
	for i := range fields {
		fields[i] = schema.Field{Name: "c" + strconv.Itoa(i), Type: schema.Bool}
	}
	record := ingest.Record{Value: []byte(strings.Repeat("{}", maxRecordValues/len(fields)+2))}
	if out := decodeRecords(decoderOf(t, "json", Options{}, fields...), record); len(out.Rejected) != 1 {
		t.Errorf("%d bytes gave %d rows of %d columns", len(record.Value), out.Rows.N, len(fields))
	}
}

func TestExponentsInNestedArraysAreLimited(t *testing.T) {
	grid := schema.Type{ID: schema.TypeNumeric, List: true, More: 1}
	d := newJSON(t, Options{PostgresInput: true}, schema.Field{Name: "a", Type: schema.NestedOf(grid)})
	for array, wantRows := range map[string]int{
		`[[1e300, -2.5E-30]]`: 1,
		`[[9e131000]]`:        0,
		`"{{9e13\\1000}}"`:    0,
	} {
		if out := decodeAll(d, `{"a":`+array+"}"); out.Rows.N != wantRows {
			t.Errorf("%.30s: got %d rows", array, out.Rows.N)
		}
	}
}

func TestDecodingStopsWithTheScope(t *testing.T) {
	fields := []schema.Field{
		{Name: "f", Type: schema.Float64}, {Name: "a", Type: schema.Float64.AsList()},
		{Name: "j", Type: schema.JSONB.AsList()}, {Name: "n", Type: schema.Int32, Path: "o.n"},
	}
	f := func(format, prefix, repeated, suffix string) {
		t.Helper()
		record := prefix + strings.Repeat(repeated, stepsPerCheck) + suffix
		for _, lenient := range []bool{false, true} {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			d := decoderOf(t, format, Options{PostgresInput: true, Exported: true, Lenient: lenient, Scope: func() context.Context { return ctx }}, fields...)
			if out := decodeAll(d, record); out.Rows.N != 0 {
				t.Errorf("%.30q was read to its end", record)
			}
			ctx = t.Context()
			if out := decodeAll(d, record); len(out.Rejected) != 0 {
				t.Errorf("%.30q in the next scope: %v", record, out.Rejected)
			}
		}
	}
	f("json", `{"a":[`, `1,`, `1]}`)
	f("json", `{"a":"{`, `1,`, `1}"}`)
	f("json", `{"j":"{`, `1,`, `1}"}`)
	f("json", `{`, `"f":1,`, `"f":1}`)
	f("json", `{`, `"a":[1],`, `"f":1}`)
	f("json", `{`, `"o":{},`, `"f":1}`)
	f("json", `[`, `{},`, `{}]`)
	f("json", `{"$alluvium":{"n":true},`, `"n":1,`, `"f":1}`)
	f("csv", "f\n", "1\n", "")
}

func TestExactKeysAreFoundInOnePass(t *testing.T) {
	d := newJSON(t, Options{}, schema.Field{Name: "a", Type: schema.Int32}, schema.Field{Name: "b", Type: schema.Int32}).(*jsonDecoder)
	d.lookAhead = true
	d.aliased(&d.root, d.root.folded["a"], 1, []byte(`{"A":1,"B":1,"b":1}`), 0)
	changed := []byte(`{"a":1}`)
	if d.aliased(&d.root, d.root.folded["b"], 1, changed, 0) != nil || d.aliased(&d.root, d.root.folded["a"], 1, changed, 0) == nil {
		t.Error("the object was scanned again")
	}
}

func gridOf(id schema.TypeID) schema.Field {
	return schema.Field{Name: "a", Type: schema.NestedOf(schema.Type{ID: id, List: true, More: 1})}
}

func TestNestedArraysAreCharged(t *testing.T) {
	for _, id := range []schema.TypeID{schema.TypeJSONB, schema.TypeNumeric} {
		for size, want := range map[int64]error{1 << 20: resource.ErrScopeEvicted, 64 << 20: nil} {
			pool, grown := resource.NewPool(size), 0
			ctx, cancel := pool.WithScope(t.Context(), "")
			defer cancel()
			d := newJSON(t, Options{Scope: func() context.Context { return ctx }, Reserve: func(n int) bool { grown += n; return true }}, gridOf(id))
			out := decodeAll(d, `{"a":[[`+strings.Repeat("1e399,", 5000)+"1]]}")
			if !errors.Is(context.Cause(ctx), want) || pool.Used() != 0 || want == nil && (out.Rows.N != 1 || grown < 5000*390) {
				t.Errorf("%v in %d bytes: got %v, %d rows, a growth of %d, and %d bytes in use", id, size, context.Cause(ctx), out.Rows.N, grown, pool.Used())
			}
		}
	}
}

func TestNestedArraysHaveNoClock(t *testing.T) {
	for _, id := range []schema.TypeID{schema.TypeDate, schema.TypeTime, schema.TypeTimeTZ, schema.TypeTimestamp, schema.TypeTimestampTZ} {
		if out := decodeAll(newJSON(t, Options{}, gridOf(id)), `{"a":[["now"]]}`); out.Rows.N != 0 {
			t.Errorf("%v accepts now", id)
		}
	}
}

func TestSurplusDimensionsAreNotScanned(t *testing.T) {
	d, array := newJSON(t, Options{}, gridOf(schema.TypeText)).(*jsonDecoder), strings.Repeat("[", 200)+strings.Repeat("]", 200)
	if literal := d.targets[0].appendArrayLiteral(nil, []byte(array), 0); len(literal) > 20 || decodeAll(d, `{"a":`+array+"}").Rows.N != 0 {
		t.Errorf("got the literal %s", literal)
	}
}

func TestAvroPlanIsBounded(t *testing.T) {
	opt := Options{Format: schema.RecordFormat{Schema: `{"type":"record","name":"A","fields":[{"name":"a","type":
		["null","A",{"type":"record","name":"B","fields":[{"name":"a","type":["null","A","B"]}]}]}]}`}}
	for depth, valid := range map[int]bool{8: true, 18: false} {
		s := &schema.Schema{Fields: []schema.Field{{Name: "v", Type: schema.Text, Path: "$" + strings.Repeat(".a", depth)}}}
		if _, err := New("avro", s, opt); (err == nil) != valid {
			t.Errorf("depth %d: got %v", depth, err)
		}
	}
}

func TestMongoWrappersAreShallow(t *testing.T) {
	deep := func(n int, value string) string {
		return strings.Repeat(`{"$date":`, n) + value + strings.Repeat("}", n)
	}
	if got := MongoID([]byte(strconv.Quote(deep(200, `"{}"`)))); string(got) != deep(198, `"{}"`) {
		t.Errorf("more than two levels were searched for a wrapper: %s", got)
	}
}

func TestOwnColumnsTakeLinearTime(t *testing.T) {
	s, names := &schema.Schema{}, make([]string, 1000)
	for i := range 100 {
		names[i] = "c" + strconv.Itoa(i)
		s.Fields = append(s.Fields, schema.Field{Name: names[i], Type: schema.Int32, Path: "x." + names[i]})
	}
	row := CSVRow(names)
	if n := testing.AllocsPerRun(1, func() { WithOwnColumns(s, row) }); n > 10_000 {
		t.Errorf("got %v allocations", n)
	}
}

func TestEmbeddedSchemasAreBounded(t *testing.T) {
	d := decoderOf(t, "debezium", Options{}, schema.Field{Name: "id", Type: schema.Int32})
	rows := func(fields int) int {
		return decodeAll(d, `{"schema":{"fields":[`+strings.Repeat("{},", fields)+`{}]},"payload":{"op":"c","after":{"id":1}}}`).Rows.N
	}
	if rows(70_000)+rows(70_001) != 2 || rows(140_000) != 0 {
		t.Error("only the largest schema must be rejected")
	}
	if n := len(d.(*debezium).schemas); n != 1 {
		t.Errorf("%d large schemas are cached", n)
	}
}
