package decode

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestDebezium(t *testing.T) {
	s := &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "name", Type: schema.Text}, {ID: 3, Name: "__deleted", Type: schema.Bool},
		{ID: 4, Name: "kind", Path: "__op", Type: schema.Text}, {ID: 5, Name: "__source_ts_ms", Type: schema.Int64},
	}}
	d, err := New("debezium", s, Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := func(record, want string) {
		t.Helper()
		var out ingest.Decoded
		value := []byte(record)
		if record == "" {
			value = nil
		}
		d.Decode([]ingest.Record{{Value: value}}, &out)
		var got []string
		for i := range out.Rows.N {
			for _, c := range out.Rows.Cols {
				if x := c.Value(i); x.Null {
					got = append(got, "-")
				} else if x.B != nil {
					got = append(got, string(x.B))
				} else {
					got = append(got, fmt.Sprint(x.I))
				}
			}
		}
		for _, r := range out.Rejected {
			got = append(got, r.Reason)
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%s\ngives %s, want %s", record, text, want)
		}
	}
	const source = `"source":{"db":"shop","ts_ms":77},"ts_ms":80`
	f(`{"before":null,"after":{"id":1,"name":"a"},"op":"c",`+source+`}`, "1 a 0 c 77")
	f(`{"schema":{"type":"struct"},"payload":{"before":{"id":1,"name":"a"},"after":{"id":1,"name":"b"},"op":"u",`+source+`}}`, "1 b 0 u 77")
	f(`{"before":{"id":1},"after":null,"op":"d",`+source+`}`, "1 - 1 d 77")
	f(`{"before":{ },"after":null,"op":"d"}`, "- - 1 d -")
	f(`{"op":"t",`+source+`}`, "- - 1 t 77")
	f(`{"op":"m",`+source+`}`, "")
	f(`{"schema":null,"payload":null}`, "")
	f(`{"id":3,"name":"x","op":"t","payload":{"id":4}}`, "3 x - - -")
	f(`{"id":2,"name":"flat","__deleted":"true"}`, "2 flat 1 - -")
	f(`{"id":2,"name":"flat","__source_ts_ms":"","__deleted":"true"}`, "2 flat 1 - -") // a dummy value
	f(`{"id":2,"name":"flat","__source_ts_ms":"","__deleted":"false"}`, `__source_ts_ms: invalid input syntax for type bigint: ""`)
	f("", "") // the tombstone that follows a delete
	f(`{"before":null,"after":{"id":1,`, "malformed JSON at byte 31: unexpected end of record, expected a key")
}

// recordedEvents reads events that Debezium 2.7 wrote for PostgreSQL 15. The first line of the file
// is the schema that all of them embed, and the other lines are their payloads.
func recordedEvents(t *testing.T, name string) (events []string) {
	t.Helper()
	text, err := os.ReadFile("testdata/debezium/" + name + ".jsonl")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, payload := range lines[1:] {
		events = append(events, `{"schema":`+lines[0]+`,"payload":`+payload+`}`)
	}
	return events
}

func TestDebeziumLogicalTypes(t *testing.T) {
	events := recordedEvents(t, "types")
	f := func(path string, typ schema.Type, want ...string) {
		t.Helper()
		expect(t, decodeAll(decoderOf(t, "debezium", Options{}, schema.Field{Name: "v", Path: path, Type: typ}), events[:len(want)]...), want...)
	}
	const infinity, minusInfinity = "294247-01-10T04:00:54.775807", "-290308-12-21T19:59:05.224192"
	f("ts", schema.Timestamp, "2024-03-01T12:00:00.123456", infinity, minusInfinity, "-0043-03-15T12:00:00", "12000-01-01T00:00:00")
	f("tz", schema.TimestampTZ, "2024-03-01T10:00:00.123456", infinity, minusInfinity, "-0043-03-15T12:00:00", "12000-01-01T00:00:00")
	f("ts3", schema.Timestamp, "1960-03-01T12:00:00.123", infinity, minusInfinity)
	f("ts", schema.Int64, "1709294400123456")
	f("d", schema.Text, "2024-03-01", "infinity", "-infinity")
	f("d", schema.Date, "2024-03-01")
	f("t", schema.Time, "45296789012", "86400000000")
	f("t3", schema.Time, "45296789000")
	f("n", schema.Numeric, "-1234.56", "NULL", "0.00")
	f("n", schema.Float64, "-1234.56")
	f("vn", schema.Numeric, "0.000123", "100000000000000000000")
	f("iv", schema.Text, "429 days 25506700000 microseconds")
	f("b", schema.Bytea, "00ff10")
	f("j", schema.JSON, `{"a":[1,2]}`)
	f("j.a", schema.Int32.AsList(), "[1|2]")
	f("jb", schema.JSONB, `"str"`)
	f("u", schema.UUID, "a0eebc999c0b4ef8bb6d6bb9bd380a11")
	f("ia", schema.Int32.AsList(), "[1|NULL|3]")
	f("na", schema.Numeric.AsList(), "[1.50|NULL]")
	f("na", schema.JSON, "[1.50,null]")
	f("da", schema.Date.AsList(), "[2024-03-01]")
	f("da[*]", schema.Date, "2024-03-01")
	f("tsa", schema.Timestamp.AsList(), "[2024-03-01T12:00:00.5]")
}

func TestDebeziumOperations(t *testing.T) {
	fields := []schema.Field{{Name: "id", Type: schema.Int32}, {Name: "body", Type: schema.Text}, {Name: "b", Type: schema.Bytea},
		{Name: "jb", Type: schema.JSONB}, {Name: "ia", Type: schema.Int32.AsList()}, {Name: "la", Type: schema.Int64.AsList()},
		{Name: "ta", Type: schema.Text.AsList()}, {Name: "ua", Type: schema.UUID.AsList()}}
	out := decodeAll(decoderOf(t, "debezium", Options{}, fields...), recordedEvents(t, "notes")...)
	const nulls = ",NULL,NULL,NULL,NULL,NULL,NULL,NULL"
	expect(t, out, "1"+nulls, "1"+nulls, "2"+nulls, "2"+nulls, "NULL"+nulls)
	for i, op := range []ingest.ChangeOp{ingest.ChangeUpdate, ingest.ChangeDelete, ingest.ChangeInsert, ingest.ChangeDelete, ingest.ChangeTruncate} {
		unchanged := 0
		if op == ingest.ChangeUpdate || op == ingest.ChangeInsert {
			unchanged = len(fields) - 1
		}
		if c := out.Changes[i]; c.Op != op || len(c.Unchanged) != unchanged || c.Time == arrival {
			t.Errorf("event %d: %+v, want operation %d with %d unchanged columns and its commit time", i, c, op, unchanged)
		}
	}
}

func TestDebeziumAvroTypes(t *testing.T) {
	w := &ingest.WriterSchema{ID: 1, Format: formatAvro, Text: `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"n","type":{"type":"record","name":"D","connect.name":"io.debezium.data.VariableScaleDecimal",
				"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}},
			{"name":"span","type":{"type":"long","connect.name":"io.debezium.time.MicroDuration"}},
			{"name":"body","type":["null","string"]},{"name":"tags","type":{"type":"array","items":"string"}}]}]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"}]}`}
	d := decoderOf(t, "debezium", registered, schema.Field{Name: "n", Type: schema.Numeric}, schema.Field{Name: "body", Type: schema.Text},
		schema.Field{Name: "tags", Type: schema.Text.AsList()}, schema.Field{Name: "span", Type: schema.Interval})
	out := decodeRecords(d, framed(w, avro(0, 1, 2, "\x04\xd2", 86_400_000_005, 1, placeholder, 1, placeholder, 0, "u")),
		framed(w, avro(0, 1, -2, "\x01", 0, 1, "text", 1, "tag", 0, "u")))
	if got := out.Rows.Cols[3].Intervals; len(got) != 2 || got[0] != (column.Interval{Days: 1, Micros: 5}) {
		t.Errorf("intervals %v", got)
	}
	out.Rows.Cols = out.Rows.Cols[:3]
	expect(t, out, "12.34,NULL,NULL", "100,text,[tag]")
	if got := fmt.Sprint(out.Changes[0].Unchanged, out.Changes[1].Unchanged); got != "[1 2] []" {
		t.Errorf("unchanged columns %s", got)
	}
}

func TestDebeziumTimeWithoutSchema(t *testing.T) {
	d := decoderOf(t, "debezium", Options{}, schema.Field{Name: "at", Type: schema.Timestamp})
	expect(t, decodeAll(d, `{"op":"c","after":{"at":1709294400123}}`, `{"op":"c","after":{"at":1709294400123456}}`), "2024-03-01T12:00:00.123",
		"#1 at: 1709294400123456 is not a plausible timestamp in milliseconds"+formatHint)
}

func TestDebeziumISOStrings(t *testing.T) {
	f := func(name string, typ schema.Type, value, want string) {
		t.Helper()
		event := fmt.Sprintf(`{"schema":{"fields":[{"field":"v","type":"string","name":"io.debezium.time.%s"}]},"payload":{"v":%q}}`, name, value)
		expect(t, decodeAll(decoderOf(t, "debezium", Options{}, schema.Field{Name: "v", Type: typ}), event), want)
	}
	f("IsoDate", schema.Date, "2024-03-01Z", "2024-03-01")
	f("IsoDate", schema.Timestamp, "-0043-03-15Z", "-0043-03-15T00:00:00")
	f("IsoDate", schema.Timestamp, "+5877611-06-21Z", "294247-01-10T04:00:54.775807")
	f("IsoTime", schema.Time, "12:34:56.789012Z", "45296789012")
	f("IsoTimestamp", schema.Timestamp, "2024-03-01T12:00:00.123456Z", "2024-03-01T12:00:00.123456")
	f("IsoTimestamp", schema.Timestamp, "+12000-01-01T00:00:00Z", "12000-01-01T00:00:00")
}

func TestDebeziumJSONSchema(t *testing.T) {
	const row = `{"oneOf":[{"type":"null"},{"type":"object","connect.name":"shop.Value","properties":{
		"day":{"oneOf":[{"type":"integer","connect.type":"int32","connect.name":"io.debezium.time.Date"},{"type":"null"}],"connect.index":0},
		"at":{"type":"integer","connect.type":"int64","title":"io.debezium.time.MicroTimestamp"},"any":true,
		"prices":{"type":"array","items":{"type":"string","connect.type":"bytes","connect.name":"org.apache.kafka.connect.data.Decimal",
			"connect.parameters":{"scale":"2"}}}}}]}`
	d := decoderOf(t, "debezium", registered, schema.Field{Name: "day", Type: schema.Date}, schema.Field{Name: "at", Type: schema.Timestamp},
		schema.Field{Name: "prices", Type: schema.Numeric.AsList()})
	envelope := &ingest.WriterSchema{ID: 1, Format: formatJSON, Text: `{"type":"object","properties":{"after":` + row + `}}`}
	flattened := &ingest.WriterSchema{ID: 2, Format: formatJSON, Text: row}
	const value, want = `{"day":19783,"at":1709294400123456,"prices":["BNI="]}`, "2024-03-01,2024-03-01T12:00:00.123456,[12.34]"
	expect(t, decodeRecords(d, framed(envelope, []byte(`{"op":"c","after":`+value+`}`)), framed(flattened, []byte(value))), want, want)
}

func TestDebeziumOmittedFieldOfSchemaIsNull(t *testing.T) {
	opt := registered
	opt.DefaultsOmitted = func(*schema.Field) bool { return true }
	withDefault := func(name string) schema.Field {
		return schema.Field{Name: name, Type: schema.Int32, HasDefault: true, Default: "7"}
	}
	d := decoderOf(t, "debezium", opt, withDefault("id"), withDefault("stock"), withDefault("local"))
	w := &ingest.WriterSchema{ID: 1, Format: formatJSON, Text: `{"type":"object","properties":{"id":{"type":"integer"},"Stock":{"type":"integer"}}}`}
	expect(t, decodeRecords(d, framed(w, []byte(`{"id":1}`)), framed(w, []byte(`{"id":2,"Stock":3}`))), "1,NULL,7", "2,3,7")
}

func TestDebeziumMongoDB(t *testing.T) {
	const document = `{"_id": {"$oid": "65f1"},"n": {"$numberLong": "12"},"at": {"$date": 1709294400123},
		"u": {"$binary": "oO68mZwLTvi7bWu5vTgKEQ==","$type": "04"},
		"doc": {"a": [{"$numberDecimal": "1.50"},{"$date": {"$numberLong": "0"}},{"$binary": {"base64": "AP8=","subType": "00"}}],"b": {"$ref": 1}}}`
	const want = `65f1,12,2024-03-01T12:00:00.123,a0eebc999c0b4ef8bb6d6bb9bd380a11,{"a":[1.50,"1970-01-01T00:00:00Z","00ff"],"b":{"$ref":1}}`
	d := decoderOf(t, "debezium", registered, schema.Field{Name: "_id", Type: schema.Text}, schema.Field{Name: "n", Type: schema.Int64},
		schema.Field{Name: "at", Type: schema.Timestamp}, schema.Field{Name: "u", Type: schema.UUID}, schema.Field{Name: "doc", Type: schema.JSON})
	w := &ingest.WriterSchema{ID: 1, Format: formatAvro, Text: `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null","string"]},{"name":"after","type":["null","string"]},{"name":"op","type":["null","string"]}]}`}
	out := decodeRecords(d, ingest.Record{Value: fmt.Appendf(nil, `{"op":"u","after":%q,"source":{"ord":1}}`, document)},
		framed(w, avro(0, 1, document, 1, "c")), ingest.Record{Value: []byte(`{"op":"u","after":null,"source":{"ord":2}}`)})
	expect(t, out, want, want, "#2 the change event has no row in field after; set capture.mode=change_streams_update_full on the connector")
}

func TestDebeziumWALPositions(t *testing.T) {
	d := decoderOf(t, "debezium", Options{}, schema.Field{Name: "id", Type: schema.Int32})
	f := func(op, source string, want ingest.WALPosition) {
		t.Helper()
		if got := decodeAll(d, `{"op":"`+op+`","after":{"id":1},"source":{"ts_ms":1,`+source+`}}`).Changes[0].WAL; got != want {
			t.Errorf("%s %s: got %+v, want %+v", op, source, got, want)
		}
	}
	const postgres, hash = `"name":"123456789","sequence":"[\"95\",\"80\"]","lsn":80,"txId":7`, 0xe3069283
	f("c", postgres, ingest.WALPosition{Source: hash, PreviousCommit: 95, Transaction: 7, LSN: 80})
	f("r", postgres, ingest.WALPosition{Source: hash})
	f("r", postgres+`,"snapshot":"incremental"`, ingest.WALPosition{})
	f("c", `"sequence":null,"txId":"0700","scn":"80","commit_scn":"95"`, ingest.WALPosition{})
}

func TestDebeziumPositions(t *testing.T) {
	d := decoderOf(t, "debezium", Options{}, schema.Field{Name: "id", Type: schema.Int32})
	ascend := func(sources ...string) {
		t.Helper()
		previous := ""
		for _, source := range sources {
			position := decodeAll(d, `{"op":"c","after":{"id":1},"source":{`+source+`}}`).Changes[0].Position
			if position <= previous {
				t.Errorf("%s: position %q is not after %q", source, position, previous)
			}
			previous = position
		}
	}
	ascend(`"sequence":"[null,\"90\"]","lsn":90`, `"sequence":"[\"95\",\"99\"]","lsn":99`, `"sequence":"[\"95\",\"100\"]","lsn":100`,
		`"sequence":"[\"101\",\"80\"]","lsn":80`)
	ascend(`"file":"bin.000009","pos":900,"row":0`, `"file":"bin.000009","pos":900,"row":1`, `"file":"bin.000010","pos":4,"row":0`)
	ascend(`"commit_lsn":"0027:0758:0005","change_lsn":"0027:0758:0003"`, `"commit_lsn":"0027:0ac0:0001","change_lsn":"0027:0700:0001"`)
	ascend(`"ts_ms":1000,"ord":9`, `"ts_ms":1000,"ord":10`, `"ts_ms":2000,"ord":1`)
}

// A feeder remembers the positions and transactions of many events.
func TestDebeziumLongSourceFields(t *testing.T) {
	d := decoderOf(t, "debezium", Options{}, schema.Field{Name: "id", Type: schema.Int32})
	long, ids := strings.Repeat("1", 1000), map[string]bool{}
	for _, fields := range []string{
		`"source":{"file":"` + long + `","pos":1,"txId":"` + long + `a"}`,
		`"source":{"lsn":"` + long + `","gtid":"` + long + `b"}`,
		`"source":{},"transaction":{"id":"` + long + `:5","data_collection_order":1}`,
	} {
		c := decodeAll(d, `{"op":"c","after":{"id":1},`+fields+`}`).Changes[0]
		if c.Position != "" || c.Transaction == "" || len(c.Transaction) > maxSourceFieldBytes || ids[c.Transaction] {
			t.Errorf("got the position %.20q and the transaction %.80q", c.Position, c.Transaction)
		}
		ids[c.Transaction] = true
	}
}

func TestDebeziumTransactions(t *testing.T) {
	w := &ingest.WriterSchema{ID: 1, Format: formatAvro, Text: `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"int"},{"name":"added","type":"int"}]}]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"},{"name":"transaction","type":["null",
			{"type":"record","name":"T","fields":[{"name":"id","type":"string"},{"name":"data_collection_order","type":"long"}]}]}]}`}
	out := decodeRecords(decoderOf(t, "debezium", registered, schema.Field{Name: "id", Type: schema.Int32}),
		framed(w, avro(0, 1, 1, 1, "u", 1, "571:53195528", 2)), framed(w, avro(0, 1, 1, 1, "u", 1, "3e11fa47-71ca:23", 1)), framed(w, avro(0, 1, 1, 1, "u", 0)))
	got := fmt.Sprint(out.Unmatched)
	for _, c := range out.Changes {
		got += fmt.Sprintf(" %s#%d", c.Transaction, c.Ordinal)
	}
	if want := "[added] 571#2 3e11fa47-71ca:23#1 #0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
