package pushed

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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

// The stream has a few hundred bytes, and its row takes 5 MB as JSON.
func TestArrowConversionObeysLimits(t *testing.T) {
	fields := arrow.NewSchema([]arrow.Field{{Name: "a", Type: arrow.ListOf(arrow.Null)}}, nil)
	record := array.NewRecordBuilder(memory.DefaultAllocator, fields)
	list := record.Field(0).(*array.ListBuilder)
	list.Append(true)
	list.ValueBuilder().AppendNulls(1_000_000)
	var stream bytes.Buffer
	w := ipc.NewWriter(&stream, ipc.WithSchema(fields))
	w.Write(record.NewRecord())
	w.Close()
	body := append(stream.Bytes(), make([]byte, 8<<10)...)

	b := &batcher{ctx: t.Context(), held: resource.Reservation{Account: resource.NewAccount(1 << 20)}}
	if err := b.addArrow(body); sqlerr.Code(err) != sqlerr.OutOfMemory || len(b.records) > 0 {
		t.Errorf("%d records wait for the decoder, error %v", len(b.records), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	rows, items := arrowRows{ctx: ctx}, 0
	defer cancel()
	if rows.writeItems("[]", 0, 100, func(int) { items++; cancel() }); items != 1 {
		t.Errorf("%d items of a canceled request were converted", items)
	}
}
