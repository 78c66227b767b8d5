package decode

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// The round trips of exports are in package node. These are the rows that do not fit the table.
func TestAnnotatedRows(t *testing.T) {
	d := newJSON(t, Options{Exported: true}, schema.Field{Name: "v", Type: schema.Int32, Path: "a.b"},
		schema.Field{Name: "extra", Type: schema.JSONB, Path: schema.UnknownFieldsPath})
	expect(t, decodeAll(d,
		`{"$alluvium":{"v":"1","w":true},"v":2,"w":3}`,
		`{"$alluvium":{"extra":true},"extra":{},"w":3}`,
		`{"$alluvium":{"v":"x"},"v":2}`,
	), `1,{"w": 3}`, "#1 extra: the exported row has both a value for this column and fields that match no column",
		`#2 v: invalid input syntax for type integer: "x"`)

	d = newJSON(t, Options{Exported: true}, schema.Field{Name: "v", Type: schema.Int32, Path: "a[*]"})
	expect(t, decodeAll(d, `{"$alluvium":{"v":true},"v":2}`), "#0 v: an exported row cannot be loaded into a column that unnests an array; use COPY")
}

// A forwarder has set meta.tenant in a record whose other fields come from the tenant.
func TestAnnotationsNeedAnExport(t *testing.T) {
	d := newJSON(t, Options{}, schema.Field{Name: "tenant", Type: schema.Text, Path: "meta.tenant"})
	expect(t, decodeAll(d, `{"$alluvium":{"tenant":true},"tenant":"other","meta":{"tenant":"own"}}`),
		"#0 the record is a row of an export; load it with alluvium ingest, or over HTTP with exported=true")
}

func TestDuplicateKeysDoNotCopyTheAnnotation(t *testing.T) {
	d := newJSON(t, Options{Exported: true}, schema.Field{Name: "v", Type: schema.Int32},
		schema.Field{Name: "extra", Type: schema.JSONB, Path: schema.UnknownFieldsPath})
	expect(t, decodeAll(d, `{"$alluvium":{"v":"1","w":"2"},"v":3,"w":4,"v":5,"w":6}`), `1,{"w": 6}`)
	if n := len(d.(*jsonDecoder).assigned); n != 1 {
		t.Errorf("got %d copies", n)
	}
}
