package transform

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// expectDeletion checks what a tombstone becomes between two ordinary records, at every batch size.
func expectDeletion(t *testing.T, tab *schema.Table, tombstone ingest.Record, want string) {
	t.Helper()
	tombstone.Timestamp = 1_700_000_000_000_000
	row := ingest.Record{Key: []byte("7"), Value: []byte(`{"id":7,"_id":"7","region":"x","n":1,"at":"2024-01-01 00:00:00"}`)}
	for size := 1; size <= 3; size++ {
		got := inBatches(t, newDecoder(t, tab), []ingest.Record{row, tombstone, row}, size)
		if !strings.HasPrefix(got[1], want) || want == "" && got[1] != "" || got[0] != got[2] || strings.Contains(got[0], "refused") {
			t.Errorf("key %q in batches of %d: got %q, want %q in the middle", tombstone.Key, size, got, want)
		}
	}
}

func TestTombstones(t *testing.T) {
	var tab *schema.Table
	use := func(columns, ingestion string, key ...string) {
		tab = changeTable(t, columns+" gone:BOOLEAN", ingestion, &schema.UpsertConfig{Deleted: "gone"})
		tab.Config.Stream.Decoder, tab.Schema.PrimaryKey = "json", key
	}
	f := func(key, want string) {
		t.Helper()
		expectDeletion(t, tab, ingest.Record{Key: []byte(key)}, want)
	}
	const unknown = "refused: cannot determine the key to delete: "

	use("id:INT! n:INT! at:TIMESTAMP", filter("n IS NULL"), "id")
	for _, key := range []string{`{"id":1}`, `1`, `"1"`, `{"schema":{"type":"int32"},"payload":1}`} {
		f(key, "1|NULL|NULL|t")
	}
	for schemaText, value := range map[string]string{`"int"`: "\x02", `{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}`: "\x02"} {
		w := &ingest.WriterSchema{ID: 1, Format: "AVRO", Text: schemaText}
		expectDeletion(t, tab, ingest.Record{Key: []byte("\x00\x00\x00\x00\x01" + value), KeySchema: w}, "1|NULL|NULL|t")
	}
	f(`{"other":1}`, unknown+"id: missing value")
	f(`one`, unknown+"id: ")
	f("\x00\x00\x00\x01", unknown+"the record's key must be")
	f("Struct{id=1}", unknown+"the record's key must be")
	expectDeletion(t, tab, ingest.Record{}, unknown+"the record has no key")
	tab.Config.TimeColumn = "at"
	f(`1`, "1|NULL|2023-11-14 22:13:20|t")
	tab.Config.Upsert.Compare = "at"
	f(`1`, "1|NULL|NULL|t")
	tab.Config.Upsert.Deleted = ""
	f(`1`, "refused: deleting a key requires the table option deleted_by")
	tab.Config.Upsert = nil
	f(`1`, "")

	use("id:INT! area:STRING!", transforms("area", "upper(region)"), "id", "area")
	f(`{"region":"eu","id":1}`, "1|EU|t")
	f(`1`, unknown+"the primary key has several columns")
	use("__key:STRING! n:INT", "", "__key")
	f(`tea`, "tea|NULL|t")

	use("_id:STRING! n:INT", "", "_id")
	tab.Config.Stream.Decoder = "debezium"
	const mongoKey = `{"schema":{"type":"struct"},"payload":{"id":"{\"$oid\": \"65f1\"}"}}`
	f(mongoKey, "65f1|NULL|t")
	expectDeletion(t, tab, ingest.Record{Key: []byte(mongoKey), Value: []byte(`{"op":"d","before":null,"source":{"ord":1}}`)}, "65f1|NULL|t")
}
