package arrayfn

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func TestNestedRowsAreBounded(t *testing.T) {
	names := column.New(schema.Text, 1)
	names.AppendString("f1")
	v := column.BytesValue(schema.Text, []byte(`"`))
	for depth := 1; depth <= 40; depth++ {
		var err error
		if v, err = fntest.Call(t, Register, "row", column.Value{Type: schema.Text.AsList(), List: names}, v); err != nil {
			if sqlerr.Code(err) != sqlerr.OutOfMemory || depth < 15 {
				t.Errorf("depth %d: %v", depth, err)
			}
			return
		}
	}
	t.Error("a row whose text has 2^40 bytes was accepted")
}

func TestArrayReplaceChargesItsResult(t *testing.T) {
	a := column.TextValue("a")
	list := hostile.List(schema.Text.AsList(), slices.Repeat([]column.Value{a}, 1000)...)
	_, err := fntest.Call(t, Register, "array_replace", list, a, column.TextValue(strings.Repeat("b", 50_000)))
	if err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}

func TestArraysOfWideNumericsAreCharged(t *testing.T) {
	tiny, err := textio.ParseText(nil, []byte("1e-16000"), schema.Numeric)
	if err != nil {
		t.Fatal(err)
	}
	list := hostile.List(schema.Numeric.AsList(), slices.Repeat([]column.Value{tiny}, 2000)...)
	if _, err := fntest.Call(t, Register, "array_to_string", list, column.TextValue(",")); err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("array_to_string: got %v, want SQLSTATE 53200", err)
	}
	for _, to := range []schema.Type{schema.Text, schema.Text.AsList()} {
		ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(16 << 20)}
		if _, err := castfn.CastValue(ctx, list, to); err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("the cast to %v: got %v, want SQLSTATE 53200", to, err)
		}
	}
}

func TestWideNumericSeries(t *testing.T) {
	for arguments, want := range map[string]int{
		"1e40 3e40 1e40": 3, "1e40 3.5e40 1e40": 3, "3e40 1e40 -1e40": 3, "1e40 1e40 -1": 1, "1e40 0.5e40 1e40": 0, "1 1e40 -1": 0,
		"-2 1e-16000 1": 3, "-2 -1e-16000 1": 2, "5e37 9e37 2e37": 3,
	} {
		var args []column.Value
		for text := range strings.FieldsSeq(arguments) {
			v, err := textio.ParseText(nil, []byte(text), schema.Numeric)
			if err != nil {
				t.Fatal(err)
			}
			args = append(args, v)
		}
		if b, err := seriesNumeric(&fn.Context{Context: t.Context()}, args); err != nil || b.N != want {
			t.Errorf("%s: got %v, %v, want %d rows", arguments, b, err, want)
		}
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		array_length(int4[],int4) {}; 1 => NULL
		array_dims(int4[]) {4,5} => [1:2]
		array_position(int4[],int4) {1,NULL}; NULL => 2
		array_positions(int4[],int4) {1,2,1}; 1 => {1,3}
		array_append(int4[],int4) NULL; 1 => {1}
		array_remove(int4[],int4) {1,2,1}; 1 => {2}
		trim_array(int4[],int4) {1}; 2 => ERROR 2202E
		@>(int4[],int4[]) {1,NULL}; {NULL} => f
		&&(int4[],int4[]) {1,2}; {2,3} => t
		array_to_string(int4[],text,text) {1,NULL}; ,; * => 1,*
		string_to_array(text,text,text) a,b; ,; b => {a,NULL}
		parse_ident(text) "A".B => {A,b}
		row(text[],int4,text) {a,b}; 1; x y => (1,"x y")
		record_field(text,int4,int4) (1,"x y"); 1; 2 => x y
	`)
}
