package transform

import (
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestContinueOnErrorRejectsInvalidIdentity(t *testing.T) {
	date := schema.Type{ID: schema.TypeDate}
	s := &schema.Schema{PrimaryKey: []string{"id"}, Fields: []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int32}, {ID: 2, Name: "name", Type: schema.Text}, {ID: 3, Name: "version", Type: schema.Int64},
		{ID: 4, Name: "gone", Type: schema.Bool}, {ID: 5, Name: "vf", Type: date}, {ID: 6, Name: "vt", Type: date},
		{ID: 7, Name: "price", Type: schema.Int32}, {ID: schema.OpColumnID, Name: schema.OpColumn, Type: schema.Int32},
	}}
	upsert := schema.TableConfig{Upsert: &schema.UpsertConfig{Compare: "version", Deleted: "gone"}}
	computed := upsert
	computed.Ingestion.Transforms = []schema.Transform{{Column: "version", Expression: "revision + 1"}}
	temporal := schema.TableConfig{Temporal: &schema.Temporal{Key: []string{"name"}, ValidFrom: "vf", ValidTo: "vt"}}
	for _, tc := range []struct {
		cfg      schema.TableConfig
		record   string
		rejected bool
	}{
		{upsert, `{"id":1,"price":"x"}`, false},
		{upsert, `{"id":"x"}`, true},
		{upsert, `{"id":1,"version":"x"}`, true},
		{upsert, `{"id":1,"gone":"perhaps"}`, true},
		{computed, `{"id":1,"revision":1,"price":"x"}`, false},
		{computed, `{"id":1,"revision":"x"}`, true},
		{computed, `{"id":"x","revision":1}`, true},
		{temporal, `{"name":"a","vf":"2024-01-01","price":"x"}`, false},
		{temporal, `{"name":"a","vf":"2024-01-01","vt":"soon"}`, true},
		{temporal, `{"name":"a","vf":"2024-01-01","_op":"DELTE"}`, true},
		{temporal, `{"name":"a\u0000b","vf":"2024-01-01"}`, true},
	} {
		tc.cfg.Stream, tc.cfg.Ingestion.Lenient = &schema.StreamConfig{Decoder: "json"}, true
		dec, err := NewDecoder(&tc.cfg, s, decode.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var out ingest.Decoded
		dec.Decode([]ingest.Record{{Value: []byte(tc.record)}}, &out)
		if got := len(out.Rejected) > 0; got != tc.rejected || got == (out.Rows.N > 0) {
			t.Errorf("%s: %d rows, rejected %v; want rejected = %t", tc.record, out.Rows.N, out.Rejected, tc.rejected)
		}
	}
}
