package transform

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// changeTable builds a test table for a Debezium stream whose primary key is the column id. upsert
// is nil for an append-only table.
func changeTable(t *testing.T, columns, ingestion string, upsert *schema.UpsertConfig) *schema.Table {
	tab := table(t, columns, ingestion)
	tab.Config.Stream.Decoder, tab.Config.Upsert, tab.Schema.PrimaryKey = "debezium", upsert, []string{"id"}
	tab.Schema.ColumnNulls = true // as in SQL, so that NOT NULL columns get no default
	return tab
}

const (
	truncateEvent = `{"op":"t","source":{"ts_ms":2000}}`
	omittedBody   = `{"op":"u","after":{"id":1,"n":2,"body":"__debezium_unavailable_value"}}`
)

func TestDeleteEvents(t *testing.T) {
	const columns = "id:INT! at:TIMESTAMP n:INT! share:INT gone:BOOLEAN"
	rules := transforms("share", "CAST(10 AS INT) % n") + "," + filter("n = 0")
	tab := changeTable(t, columns, rules, &schema.UpsertConfig{Deleted: "gone"})
	tab.Config.TimeColumn = "at"
	expect(t, tab,
		`{"op":"d","before":{"id":1,"at":null,"n":null},"source":{"ts_ms":1000}}`, "1|1970-01-01 00:00:01|NULL|NULL|t",
		`{"op":"d","before":{"id":1,"at":"","n":0},"source":{"ts_ms":1000}}`, "1|1970-01-01 00:00:01|0|NULL|t",
		`{"op":"d","before":{"n":1}}`, "refused: id: missing value",
		`{"op":"c","after":{"id":1,"n":1}}`, "refused: at: missing time value",
		`{"op":"c","after":{"id":1,"at":"","n":1}}`, "refused: at: invalid input syntax",
		truncateEvent, "NULL|1970-01-01 00:00:02|NULL|NULL|t")

	tab.Config.Upsert.Compare = "n"
	expect(t, tab, `{"op":"d","before":{"id":1,"n":5},"source":{"ts_ms":1000}}`, "1|1970-01-01 00:00:01|NULL|0|t")

	const deleteEvent = `{"op":"d","before":{"id":1}}`
	expect(t, changeTable(t, "id:INT! gone:BOOLEAN", filter("__op = 'd'"), &schema.UpsertConfig{Deleted: "gone"}), deleteEvent, "")
	expect(t, changeTable(t, "id:INT!", "", &schema.UpsertConfig{}), deleteEvent, "refused: delete events require",
		truncateEvent, "refused: cannot apply a TRUNCATE event")
	expect(t, changeTable(t, "id:INT! __deleted:BOOLEAN", "", &schema.UpsertConfig{}), deleteEvent, "1|t")
	expect(t, changeTable(t, "id:INT! body:STRING", "", nil), truncateEvent, "refused: cannot apply a TRUNCATE event", omittedBody, "1|NULL")
}

func TestOmittedValues(t *testing.T) {
	upsert := &schema.UpsertConfig{}
	var out ingest.Decoded
	tab := changeTable(t, "size:INT! id:INT! body:STRING! n:INT", transforms("size", "length(body)"), upsert)
	newDecoder(t, tab).Decode([]ingest.Record{{Value: []byte(omittedBody)}}, &out)
	if out.Rows.N != 1 || !slices.Equal(out.Changes[0].Unchanged, []int{0, 2}) {
		t.Errorf("%d rows, changes %v, rejected %v", out.Rows.N, out.Changes, out.Rejected)
	}
	expect(t, changeTable(t, "id:INT! x:INT", transforms("x", "length(body) + n"), upsert), omittedBody, "refused: x: the column is computed from")
	expect(t, changeTable(t, "id:INT!", filter("body = 'x'"), upsert), omittedBody, "refused: cannot evaluate the filter")
}

func TestProtobufDuration(t *testing.T) {
	tab := table(t, "span:STRING", "")
	tab.Schema.Fields[0].Type, tab.Config.Stream.Decoder = schema.Interval, "protobuf"
	tab.Config.Stream.Format.Schema = `syntax = "proto3"; import "google/protobuf/duration.proto"; message R { google.protobuf.Duration span = 1; }`
	expect(t, tab, "\x0a\x05\x08\x5a\x10\xe8\x07", "00:01:30.000001")
}

func TestSharedInputsAreVisitedOnce(t *testing.T) {
	field := &value{}
	v := field
	for range 100 {
		v = &value{inputs: []*value{v, v}}
	}
	if v.usesMetadata() || v.availability(map[*value]availability{field: unchanged}) != unchanged {
		t.Error("the value does not inherit the properties of its only field")
	}
}

func TestOnlyMetadataFiltersOutDeletes(t *testing.T) {
	const deleteEvent = `{"op":"d","before":{"id":1,"status":""}}`
	f := func(rules, want string) {
		t.Helper()
		expect(t, changeTable(t, "id:INT! op:STRING gone:BOOLEAN", rules, &schema.UpsertConfig{Deleted: "gone"}), deleteEvent, want)
	}
	f(filter("status <> 'open' OR __op = 'r'"), "1|NULL|t")
	f(filter("NOT (status = 'open' AND __op <> 'r')"), "1|NULL|t")
	f(filter("status <> 'open' AND __op = 'd'"), "1|NULL|t")
	f(filter("status = 'open' OR __op = 'd'"), "")
	f(filter("CASE WHEN __op = 'd' THEN true ELSE status = 'open' END"), "")
	f(filter("CASE WHEN status = '' THEN true ELSE __op = 'd' END"), "1|NULL|t")
	f(transforms("op", "__op")+","+filter("op = 'd'"), "")
}
