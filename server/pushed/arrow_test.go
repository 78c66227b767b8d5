package pushed

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func TestArrow(t *testing.T) {
	table := &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}
	var fields []arrow.Field
	var members, want []string
	add := func(from arrow.DataType, value string, to schema.Type, text string) {
		name := string(rune('a' + len(fields)))
		fields = append(fields, arrow.Field{Name: name, Type: from, Nullable: true})
		table.Schema.Fields = append(table.Schema.Fields, schema.Field{Name: name, Type: to})
		members, want = append(members, `"`+name+`":`+value), append(want, text)
	}
	add(arrow.PrimitiveTypes.Int64, "-7", schema.Int32, "-7")
	add(arrow.PrimitiveTypes.Float64, `"+Inf"`, schema.Float64, "Infinity")
	add(arrow.BinaryTypes.LargeString, `"a\"b"`, schema.Text, `a"b`)
	add(arrow.BinaryTypes.Binary, `"/w=="`, schema.Bytea, `\xff`)
	add(&arrow.Decimal128Type{Precision: 9, Scale: 2}, `"-1.50"`, schema.Numeric, "-1.50")
	add(arrow.FixedWidthTypes.Date32, `"2024-02-29"`, schema.Date, "2024-02-29")
	add(arrow.FixedWidthTypes.Time64us, `"01:02:03.5"`, schema.Time, "01:02:03.5")
	add(arrow.FixedWidthTypes.Timestamp_us, `"1969-01-01T01:02:03.000004Z"`, schema.Timestamp, "1969-01-01 01:02:03.000004")
	add(arrow.ListOf(arrow.PrimitiveTypes.Uint8), "[1,null]", schema.Int32.AsList(), "{1,NULL}")
	add(arrow.MapOf(arrow.BinaryTypes.String, arrow.FixedWidthTypes.Boolean), `[{"key":"k","value":true}]`, schema.JSONB, `{"k": true}`)
	add(arrow.ListOf(arrow.Null), "[null]", schema.JSONB, "[null]")
	record, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil),
		strings.NewReader(`[{"a":3000000000},{`+strings.Join(members, ",")+"}]"))
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	w := ipc.NewWriter(&stream, ipc.WithSchema(record.Schema()))
	w.Write(record)
	w.Write(record)
	w.Close()

	var accepted, rejected []int32
	_, err = Decode(t.Context(), nil, table, table.Schema, nil, "arrow", stream.Bytes(), func(rows *column.Batch, _ []*column.Vector, lines []int32, _ func(int32) []byte) error {
		accepted = append(accepted, lines...)
		for i := 0; i < len(want) && rows.N > 0; i++ {
			if got := string(textio.FormatText(nil, nil, rows.Cols[i], 0)); got != want[i] {
				t.Errorf("%s: got %s, want %s", fields[i].Type, got, want[i])
			}
		}
		return nil
	}, func(line int32, _ string, _ []byte) { rejected = append(rejected, line) })
	if err != nil || len(accepted) != 2 || accepted[1] != 4 || len(rejected) != 2 || rejected[1] != 3 {
		t.Fatalf("accepted %v, rejected %v, error %v", accepted, rejected, err)
	}

	decode := func(body []byte) error {
		_, err := Decode(t.Context(), nil, table, table.Schema, nil, "arrow", body, func(*column.Batch, []*column.Vector, []int32, func(int32) []byte) error { return nil },
			func(int32, string, []byte) {})
		return err
	}
	if decode(stream.Bytes()[:stream.Len()-20]) == nil {
		t.Error("a truncated stream was accepted")
	}
	for i := range stream.Len() { // Damage must not cause a panic or a huge allocation.
		body := bytes.Clone(stream.Bytes())
		body[i] ^= 0x7f
		_ = decode(body)
	}
}

func TestArrowExpansionIsLimited(t *testing.T) {
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Text}}}, Config: &schema.TableConfig{}}
	f := func(a arrow.Array, metadata int, want string) {
		t.Helper()
		keys := make([]string, metadata)
		s := arrow.NewSchema([]arrow.Field{{Name: "a", Type: a.DataType(), Metadata: arrow.NewMetadata(keys, keys)}}, nil)
		var stream bytes.Buffer
		if err := ipc.NewWriter(&stream, ipc.WithSchema(s)).Write(array.NewRecord(s, []arrow.Array{a}, 1)); err != nil {
			t.Fatal(err)
		}
		before := testutil.AllocatedBytes()
		_, err := Decode(t.Context(), resource.NewAccount(int64(stream.Len())+1<<20), table, table.Schema, nil, "arrow", stream.Bytes(),
			func(*column.Batch, []*column.Vector, []int32, func(int32) []byte) error { return nil }, func(int32, string, []byte) {})
		if allocated := testutil.AllocatedBytes() - before; err == nil || !strings.Contains(err.Error(), want) || allocated > 16<<20 {
			t.Errorf("got %v after allocating %d MiB, want %q", err, allocated>>20, want)
		}
	}
	text := func(s string, n int) arrow.Array {
		b := array.NewStringBuilder(memory.DefaultAllocator)
		b.Append(strings.Repeat(s, n))
		return b.NewArray()
	}
	f(text("a", 1), maxFieldMetadata+1, "metadata entries")
	f(text("\x01", maxRecordBytes+1), 0, "a row is larger")
	f(text("\xff", maxRecordBytes+1), 0, "a row is larger")
	f(text("\x01", 1<<20), 0, "out of memory")
	nulls := array.NewListBuilder(memory.DefaultAllocator, arrow.Null)
	nulls.Append(true)
	nulls.ValueBuilder().AppendNulls(2_000_000)
	f(nulls.NewArray(), 0, "out of memory")
}

func TestArrowBatchesAreChargedAndCancelable(t *testing.T) {
	open := func(values int) *arrowRows {
		b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{{Name: "a", Type: arrow.PrimitiveTypes.Int64}}, nil))
		b.Field(0).AppendEmptyValues(values)
		var stream bytes.Buffer
		if w := ipc.NewWriter(&stream, ipc.WithSchema(b.Schema())); errors.Join(w.Write(b.NewRecord()), w.Close()) != nil {
			t.Fatal("could not write the stream")
		}
		return &arrowRows{body: stream.Bytes()}
	}
	rows := open(1000)
	if _, err := rows.next(t.Context()); err != nil || rows.held.Held() < 8000 {
		t.Errorf("a batch of 8000 bytes is charged %d: %v", rows.held.Held(), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := open(0).next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("an empty batch of a canceled request: %v", err)
	}
}
