package feed

import (
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestEndDecoderReadsAllFormats(t *testing.T) {
	const counts = `[{"data_collection":"s.a","event_count":2}]`
	const end = `{"status":"END","id":"7","data_collections":` + counts + `}`
	avro := &ingest.WriterSchema{ID: 1, Format: "AVRO", Text: `{"type":"record","name":"T","fields":[{"name":"status","type":"string"},
		{"name":"id","type":"string"},{"name":"data_collections","type":["null",{"type":"array","items":{"type":"record","name":"C","fields":[
		{"name":"data_collection","type":"string"},{"name":"event_count","type":"long"}]}}]}]}`}
	for _, r := range []ingest.Record{
		{Value: []byte(end)},
		{Value: []byte(`{"schema":{"fields":[{"field":"data_collections","type":"array","items":{"type":"struct"}}]},"payload":` + end + `}`)},
		{Value: []byte("\x00\x00\x00\x00\x01\x06END\x027\x02\x02\x06s.a\x04\x00"), Schema: avro},
	} {
		dec, err := newEndDecoder(&schema.StreamConfig{Decoder: "debezium", Format: schema.RecordFormat{Registry: r.Schema != nil}}, transactionPartition)
		if err != nil {
			t.Fatal(err)
		}
		var out ingest.Decoded
		if dec.Decode([]ingest.Record{r}, &out); out.Rows.N != 1 || len(out.Changes) != 1 || string(out.Rows.Cols[3].Bytes(0)) != counts {
			t.Errorf("%q is decoded to %+v", r.Value, out)
		}
	}
}
