package file

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// avroFile returns a file with one block of n objects, whose record type has the given fields.
func avroFile(fields string, n int64, block string) []byte {
	sized := func(b []byte, s string) []byte { return append(binary.AppendVarint(b, int64(len(s))), s...) }
	const mark = "0123456789abcdef"
	out := sized(sized([]byte("Obj\x01\x02"), "avro.schema"), `{"type":"record","name":"r","fields":[`+fields+`]}`)
	return append(sized(binary.AppendVarint(append(out, "\x00"+mark...), n), block), mark...)
}

func TestAvroObjects(t *testing.T) {
	const id = `{"name":"id","type":"int"}`
	column := schema.Field{Name: "id", Type: schema.Int32}
	if got, err := readEveryWay(t, "a.avro", avroFile(`{"name":"id","type":"null"}`, 2, ""), column); got != "NULL NULL" || err != nil {
		t.Errorf("objects of zero bytes: %q, %v", got, err)
	}
	if _, err := readEveryWay(t, "a.avro", avroFile(id, 1, "\x02\x04"), column); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a block with more objects than it declares: %v", err)
	}

	// A file that cannot fit the table fails even if rows may be skipped.
	path := writeTemp(t, "a.avro", avroFile(id, 1, "\x02"))
	other := schema.Field{Name: "other", Type: schema.Int32, NotNull: true}
	for want, fields := range map[string][]schema.Field{"no column in the file matches": {other}, "the file has no such column": {column, other}} {
		_, err := readAll(path, &schema.Schema{Fields: fields}, Options{Rejected: func(*Error) {}})
		if !errors.Is(err, ErrMismatch) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A path below a null record has no value, so its column gets the DEFAULT.
func TestDefaultBelowNullRecord(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{{Name: "x", Path: "$.a.x", Type: schema.Int32, HasDefault: true, Default: "7"}}}
	opt := Options{Decode: decode.Options{DefaultsOmitted: func(*schema.Field) bool { return true }}}
	for name, data := range map[string][]byte{
		"a.json": []byte(`{"a":null}`),
		"a.avro": avroFile(`{"name":"a","type":["null",{"type":"record","name":"a","fields":[{"name":"x","type":"int"}]}]}`, 1, "\x00"),
	} {
		if b, err := readAll(writeTemp(t, name, data), s, opt); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := formatRows(b); got != "7" {
			t.Errorf("%s: got %s, want 7", name, got)
		}
	}
}
