package transform

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestNULInFileIsNeverTruncated(t *testing.T) {
	in := file.Input{Path: filepath.Join(t.TempDir(), "a.json"), Format: file.JSON}
	if err := os.WriteFile(in.Path, []byte(`{"s":"a\u0000b"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	f := func(keys string, null bool) {
		t.Helper()
		cfg, name, typ, _, err := pinotconf.ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE"` + keys + "}"))
		if err != nil {
			t.Fatal(err)
		}
		s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}
		r, err := OpenFile(t.Context(), in, schema.NewTable(1, 1, name, typ, s, cfg), file.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		b, err := r.Next(t.Context())
		if err == io.EOF || null != (err == nil) || null && !b.Cols[0].IsNull(0) {
			t.Errorf("%s: %v, %v", keys, b, err)
		}
	}
	const pinot = `,"segmentsConfig":{},"tenants":{},"tableIndexConfig":{}`
	f(pinot, false)
	f(pinot+`,"ingestionConfig":{"transformConfigs":[{"columnName":"s","transformFunction":"lower(s)"}]}`, false)
	f(pinot+`,"ingestionConfig":{"continueOnError":true}`, true)
	f(pinot+`,"ingestionConfig":{"continueOnError":false}`, false)
	f("", false)
}

// Only values stored in jsonb columns are validated, not intermediate jsonb values.
func TestOnlyJSONBColumnsAreChecked(t *testing.T) {
	records := []ingest.Record{{Value: []byte(`{"raw":{"a":"\u0000","b":1e999999}}`)}}
	for columns, want := range map[string]string{"raw:STRING kind:STRING": "|object", "raw:STRING kind:STRING doc:JSONB": "doc: jsonb cannot store"} {
		d := newDecoder(t, table(t, columns, transforms("doc", "cast(raw as jsonb)", "kind", "jsonb_typeof(doc)")))
		if got := inBatches(t, d, records, 1)[0]; !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", columns, got, want)
		}
	}
}
