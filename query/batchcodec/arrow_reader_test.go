package batchcodec

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/ipc"
)

func TestArrowSchemaLimits(t *testing.T) {
	long := strings.Repeat("x", maxTextBytes/2)
	for name, c := range map[string]struct {
		field arrow.Field
		count int
		want  error
	}{
		"widest table": {arrow.Field{Name: "a", Type: arrow.ListOf(arrow.FixedWidthTypes.Timestamp_us)}, 1600, nil},
		"many fields":  {arrow.Field{Name: "a", Type: arrow.Null}, maxTables, ErrMalformed},
		"long names":   {arrow.Field{Name: long, Type: arrow.Null}, 3, ErrMalformed},
		"long zones":   {arrow.Field{Name: "a", Type: &arrow.TimestampType{TimeZone: long}}, 3, ErrMalformed},
	} {
		var stream bytes.Buffer
		if err := ipc.NewWriter(&stream, ipc.WithSchema(arrow.NewSchema(slices.Repeat([]arrow.Field{c.field}, c.count), nil))).Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := NewReader(stream.Bytes(), nil); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
