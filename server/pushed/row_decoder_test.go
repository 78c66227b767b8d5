package pushed

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// No request may observe the state of a decoder that an earlier request used.
func TestRequestsAreIndependent(t *testing.T) {
	both := &schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Int32}, {Name: "b", Type: schema.Int32}}}
	table := &schema.Table{Schema: both, Config: &schema.TableConfig{}}
	filtered := &schema.Table{Schema: both, Config: &schema.TableConfig{Ingestion: schema.Ingestion{Filter: "a = 1"}}}
	requests := []struct {
		table              *schema.Table
		input              *schema.Schema
		format, body, want string
	}{
		{table, both, "ndjson", `{"a":1,"b":2}`, "[1] []"},
		{table, both, "ndjson", `{"a":3,"secret":2}`, "[3] [secret]"},
		{table, &schema.Schema{Fields: both.Fields[1:]}, "ndjson", `{"b":2}`, "[2] []"},
		{filtered, both, "ndjson", `{"a":1}{"a":5}`, "[5] []"},
		{table, both, "csv", "a,b\n1,2", "[1] []"},
		{table, both, "csv", "b,a\n1,2", "[2] []"},
	}
	for first := range requests {
		for second := range requests {
			for _, i := range []int{first, second} {
				var values []int32
				r := requests[i]
				ignored, err := Decode(t.Context(), nil, r.table, r.input, nil, r.format, []byte(r.body),
					func(rows *column.Batch, _ []*column.Vector, _ []int32, _ func(int32) []byte) error {
						values = append(values, rows.Cols[0].Int32s...)
						return nil
					}, func(_ int32, reason string, _ []byte) { t.Error(reason) })
				if got := fmt.Sprint(values, ignored); err != nil || got != r.want {
					t.Errorf("requests %d and %d: got %s, %v; want %s", first, second, got, err, r.want)
				}
			}
		}
	}
}

func TestWholeRecordColumnRejectsCSV(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSONB, Path: schema.WholeRecordPath}}}
	table := &schema.Table{Schema: s, Config: &schema.TableConfig{}}
	if _, err := newRowDecoder(decoderSpec{table: table, input: s, format: "csv", header: "a,b\n"}); err == nil {
		t.Error("the decoder accepts CSV, whose values it would drop")
	}
	if _, err := newRowDecoder(decoderSpec{table: table, input: s, format: "ndjson"}); err != nil {
		t.Error(err)
	}
}

func TestJSONColumnKeepsItsText(t *testing.T) {
	const value = `{"b": 1,  "a": [ 2 ]}`
	for path, body := range map[string]string{schema.WholeRecordPath: value, "": `{"doc": ` + value + ` }`} {
		s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSON, Path: path}}}
		var got string
		_, err := Decode(t.Context(), nil, &schema.Table{Schema: s, Config: &schema.TableConfig{}}, s, nil,
			"ndjson", []byte(body), func(rows *column.Batch, _ []*column.Vector, _ []int32, _ func(int32) []byte) error {
				got += string(rows.Cols[0].Data)
				return nil
			}, func(_ int32, reason string, _ []byte) { t.Error(reason) })
		if err != nil || got != value {
			t.Errorf("path %q: got %s, %v", path, got, err)
		}
	}
}

func TestDecodingIsCharged(t *testing.T) {
	for body, typ := range map[string]schema.Type{
		`{"a":"x"}`: {ID: schema.TypeChar, Length: 1 << 20},
		`{"a":[` + strings.Repeat("1,", 50_000) + `1]}`:   schema.Numeric.AsList(),
		`{"a":[` + strings.Repeat("1e999,", 2000) + `1]}`: schema.JSONB,
	} {
		s, memory := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "a", Type: typ}}}, resource.NewAccount(1<<20)
		_, err := Decode(t.Context(), memory, &schema.Table{Schema: s, Config: &schema.TableConfig{}}, s, nil, "ndjson", []byte(body),
			func(*column.Batch, []*column.Vector, []int32, func(int32) []byte) error { return nil },
			func(_ int32, reason string, _ []byte) { t.Error(reason) })
		if sqlerr.Code(err) != sqlerr.OutOfMemory || memory.Used() != 0 {
			t.Errorf("%v: got %v, and %d bytes are still reserved", typ, err, memory.Used())
		}
	}
}

func TestCSVHeaderIsCharged(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{
		{ID: 1, Name: "n", Type: schema.Int32}, {ID: 2, Name: "rest", Type: schema.JSONB, Path: schema.UnknownFieldsPath},
	}}
	for name, body := range map[string]string{
		"a long name in every row": "n," + strings.Repeat("x", 10_000) + strings.Repeat("\n1,1", 1000),
		"many fields":              "n" + strings.Repeat(",", 60_000) + "\n",
	} {
		_, err := Decode(t.Context(), resource.NewAccount(1<<20), &schema.Table{Schema: s, Config: &schema.TableConfig{}}, s, nil, "csv", []byte(body),
			func(*column.Batch, []*column.Vector, []int32, func(int32) []byte) error { return nil },
			func(_ int32, reason string, _ []byte) { t.Error(reason) })
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %v, want SQLSTATE 53200", name, err)
		}
	}
}

func TestDecoderFitsItsEstimate(t *testing.T) {
	for name, define := range map[string]func(*schema.Field){
		"plain":     func(*schema.Field) {},
		"deep path": func(f *schema.Field) { f.Path = "$." + f.Name + strings.Repeat(".a", 62) },
		"long keys": func(f *schema.Field) { f.Path = "$." + f.Name + strings.Repeat("."+strings.Repeat("K", 60), 15) },
		"time pattern": func(f *schema.Field) {
			f.Format = schema.TimeFormat{Kind: schema.FormatSimpleDate, Pattern: strings.Repeat("Hm", 495)}
		},
	} {
		table := &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}
		var probed []int
		for i := range 200 {
			f := schema.Field{ID: uint32(i + 1), Name: fmt.Sprint("c", i), Type: schema.Timestamp}
			define(&f)
			table.Schema.Fields, probed = append(table.Schema.Fields, f), append(probed, i)
		}
		before := testutil.LiveBytes()
		d, err := newRowDecoder(decoderSpec{table: table, input: table.Schema, probed: probed, format: "ndjson"})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if held, estimate := testutil.LiveBytes()-before, decoderBytes(table, table.Schema, "ndjson", nil); held > estimate {
			t.Errorf("%s: the decoder holds %d bytes, but is charged %d", name, held, estimate)
		}
		runtime.KeepAlive(d)
	}
}
