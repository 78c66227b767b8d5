package registry

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestGlue decodes records that AWS's serializer wrote. scripts/compat/glue/run.sh regenerates them.
func TestGlue(t *testing.T) {
	fixtures, err := os.ReadFile("testdata/glue.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	type fixture struct {
		SchemaVersionID string
		Record          []byte
	}
	var records []ingest.Record
	responses := map[string][]byte{}
	for line := range bytes.Lines(fixtures) {
		var f fixture
		if err := json.Unmarshal(line, &f); err != nil {
			t.Fatal(err)
		}
		records, responses[f.SchemaVersionID] = append(records, ingest.Record{Value: f.Record}), line
	}
	var denied atomic.Bool
	glue := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var req fixture
		json.NewDecoder(r.Body).Decode(&req)
		switch {
		case denied.Load() || r.Header.Get("X-Amz-Target") != "AWSGlue.GetSchemaVersion" ||
			!strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/glue/aws4_request"):
			http.Error(w, `{"__type":"AccessDeniedException","Message":"not authorized"}`, http.StatusBadRequest)
		case responses[req.SchemaVersionID] == nil:
			http.Error(w, `{"__type":"com.amazonaws.glue#EntityNotFoundException"}`, http.StatusBadRequest)
		default:
			w.Write(responses[req.SchemaVersionID])
		}
	}))
	defer glue.Close()
	c, err := NewGlue(t.Context(), map[string]string{"endpoint": glue.URL, "accessKey": "a", "secretKey": "b"}, "eu-west-1")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	damaged := func(record, at int) ingest.Record {
		b := bytes.Clone(records[record].Value)
		b[at] ^= 0x40
		return ingest.Record{Value: b}
	}
	records = append([]ingest.Record{damaged(0, 0), damaged(0, 1), damaged(0, 2), damaged(1, 18), damaged(4, 18)}, records...)
	reasons := []string{"schema registry header", "unknown compression 64", "does not exist in the registry", "could not decompress", "message index"}

	denied.Store(true)
	if err := c.Resolve(t.Context(), records); err == nil || !strings.Contains(err.Error(), "AccessDeniedException not authorized") {
		t.Fatalf("without permission: %v", err)
	}
	denied.Store(false)
	if err := c.Resolve(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	d, err := decode.New("avro", &schema.Schema{Fields: []schema.Field{{Name: "doc", Type: schema.JSONB, Path: "$"}}},
		decode.Options{Format: schema.RecordFormat{Registry: true, Glue: true}})
	if err != nil {
		t.Fatal(err)
	}
	var out ingest.Decoded
	if d.Decode(records, &out); out.Rows.N != 10 || len(out.Rejected) != len(reasons) {
		t.Fatalf("%d rows, rejected %v", out.Rows.N, out.Rejected)
	}
	for i := range out.Rows.N {
		want := `{"id": 7, "city": "Oslo", "tags": ["a", "b"]}`
		if i >= 8 {
			want = `{"state": "PAID", "counts": {"a": 1}, "past_orders": {}}`
		}
		if got := string(out.Rows.Cols[0].Bytes(i)); got != want {
			t.Errorf("row %d: %s", i, got)
		}
	}
	for i, r := range out.Rejected {
		if !strings.Contains(r.Reason, reasons[i]) {
			t.Errorf("got %q, want %q", r.Reason, reasons[i])
		}
	}

	glue.Close()
	if err := c.Resolve(t.Context(), records[len(reasons):]); err != nil {
		t.Errorf("cached schemas during an outage: %v", err)
	}
	if err := c.Resolve(t.Context(), []ingest.Record{damaged(len(reasons), 3)}); err == nil {
		t.Error("an outage must stall ingestion instead of rejecting the record")
	}
}
