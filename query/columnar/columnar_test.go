package columnar

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/ipc"
	"github.com/apache/arrow/go/v17/parquet/file"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func TestArrowTypesAndValues(t *testing.T) {
	for _, tc := range []struct {
		typ                       schema.Type
		text, wantType, wantValue string
	}{
		{schema.Bool, "t", "bool", "true"},
		{schema.Int16, "-7", "int16", "-7"},
		{schema.Int64, "9007199254740993", "int64", "9007199254740993"},
		{schema.Float32, "1.5", "float32", "1.5"},
		{schema.Float64, "0.1", "float64", "0.1"},
		{schema.Date, "2024-02-29", "date32", "2024-02-29"},
		{schema.TimestampTZ, "2024-02-29 12:00:00.000001+02", "timestamp", "2024-02-29 10:00:00.000001Z"},
		{schema.Type{ID: schema.TypeNumeric, Precision: 10, Scale: 2}, "-12.25", "decimal", "-12.25"},
		{schema.Numeric, "123456789012345678901234.5", "utf8", "123456789012345678901234.5"},
		{schema.Bytea, `\x00ff`, "binary", "AP8="},
		{schema.Int32.AsList(), "{1,NULL,3}", "list", "[1,null,3]"},
	} {
		t.Run(tc.typ.String(), func(t *testing.T) {
			value, err := textio.ParseText(&fn.Context{Context: t.Context()}, []byte(tc.text), tc.typ)
			if err != nil {
				t.Fatal(err)
			}
			v := column.New(tc.typ, 2)
			v.Append(column.NullValue(tc.typ))
			v.Append(value)
			var stream bytes.Buffer
			w := NewArrow(&stream, []Column{{Name: "c", Type: tc.typ}})
			if err := errors.Join(w.Add([]*column.Vector{v}, v.N), w.Close()); err != nil {
				t.Fatal(err)
			}
			r, err := ipc.NewReader(&stream)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Release()
			record, err := r.Read()
			if err != nil {
				t.Fatal(err)
			}
			if c := record.Column(0); c.DataType().Name() != tc.wantType || !c.IsNull(0) || c.ValueStr(1) != tc.wantValue {
				t.Errorf("got %s [%s %s], want %s [(null) %s]", c.DataType().Name(), c.ValueStr(0), c.ValueStr(1), tc.wantType, tc.wantValue)
			}
		})
	}
}

func TestParquetTypes(t *testing.T) {
	for _, tc := range []struct {
		col               Column
		text              string
		physical, logical string
		bound             string // the encoded minimum, in hexadecimal
	}{
		{Column{Type: schema.Bool}, "t", "BOOLEAN", "None", "01"},
		{Column{Type: schema.Int16}, "-7", "INT32", "Int(bitWidth=16, isSigned=true)", "f9ffffff"},
		{Column{Type: schema.Int64, NotNull: true}, "2", "INT64", "Int(bitWidth=64, isSigned=true)", "0200000000000000"},
		{Column{Type: schema.Float32}, "1.5", "FLOAT", "None", "0000c03f"},
		{Column{Type: schema.Date}, "1970-01-03", "INT32", "Date", "02000000"},
		{Column{Type: schema.TimestampTZ}, "1970-01-01 00:00:00.000001Z", "INT64", "Timestamp(isAdjustedToUTC=true", "0100000000000000"},
		{Column{Type: schema.NumericOf(5, 2)}, "-2.56", "FIXED_LEN_BYTE_ARRAY", "Decimal(precision=5, scale=2)", "ffff00"},
		{Column{Type: schema.NumericOf(1, 2)}, "0.01", "BYTE_ARRAY", "String", "302e3031"},
		{Column{Type: schema.Bytea}, `\x00ff`, "BYTE_ARRAY", "None", "00ff"},
		{Column{Type: schema.Text.AsList()}, "{b,NULL,a}", "BYTE_ARRAY", "String", "61"},
	} {
		t.Run(tc.col.Type.String(), func(t *testing.T) {
			value, err := textio.ParseText(&fn.Context{Context: t.Context()}, []byte(tc.text), tc.col.Type)
			if err != nil {
				t.Fatal(err)
			}
			v := column.New(tc.col.Type, 2)
			v.Append(value)
			if !tc.col.NotNull {
				v.Append(column.NullValue(tc.col.Type))
			}
			var out bytes.Buffer
			w, err := NewParquet(&out, []Column{tc.col}, 10)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(w.Add([]*column.Vector{v}, v.N), w.Close()); err != nil {
				t.Fatal(err)
			}
			r, err := file.NewParquetReader(bytes.NewReader(out.Bytes()))
			if err != nil {
				t.Fatal(err)
			}
			c := r.MetaData().Schema.Column(0)
			if c.PhysicalType().String() != tc.physical || !strings.HasPrefix(c.LogicalType().String(), tc.logical) {
				t.Errorf("type is %v %v, want %s %s", c.PhysicalType(), c.LogicalType(), tc.physical, tc.logical)
			}
			if required := c.MaxDefinitionLevel() == 0; required != tc.col.NotNull || r.NumRows() != int64(v.N) {
				t.Errorf("required is %v, with %d rows", required, r.NumRows())
			}
			chunk, err := r.MetaData().RowGroup(0).ColumnChunk(0)
			if err != nil {
				t.Fatal(err)
			}
			stats, err := chunk.Statistics()
			if err != nil {
				t.Fatal(err)
			}
			if got := hex.EncodeToString(stats.EncodeMin()); got != tc.bound {
				t.Errorf("the minimum is %s, want %s", got, tc.bound)
			}
		})
	}
}

// writeParquet passes two batches of three rows to write, with at most four rows per row group.
func writeParquet(out io.Writer, write func(*ParquetWriter, []*column.Vector, int) error) error {
	w, err := NewParquet(out, []Column{{Name: "n", Type: schema.Int64}}, 4)
	if err != nil {
		return err
	}
	cols := []*column.Vector{column.New(schema.Int64, 3)}
	cols[0].Resize(3)
	return errors.Join(write(w, cols, 3), write(w, cols, 3), w.Close())
}

func TestParquetRowGroups(t *testing.T) {
	for name, tc := range map[string]struct {
		write func(*ParquetWriter, []*column.Vector, int) error
		want  []int64
	}{"Add": {(*ParquetWriter).Add, []int64{4, 2}}, "Group": {(*ParquetWriter).Group, []int64{3, 3}}} {
		var out bytes.Buffer
		if err := writeParquet(&out, tc.write); err != nil {
			t.Fatal(err)
		}
		r, err := file.NewParquetReader(bytes.NewReader(out.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		var got []int64
		for i := range r.NumRowGroups() {
			got = append(got, r.RowGroup(i).NumRows())
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: row groups have %v rows, want %v", name, got, tc.want)
		}
	}
}

type brokenWriter struct{}

func (brokenWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestParquetReturnsWriteErrors(t *testing.T) {
	if err := writeParquet(brokenWriter{}, (*ParquetWriter).Add); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the writer's error", err)
	}
}
