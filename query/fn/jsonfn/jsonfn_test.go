package jsonfn_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func TestJSONPathLimits(t *testing.T) {
	for _, c := range []struct{ document, path, code string }{
		{"1", "$" + strings.Repeat("+$", textio.MaxJSONPathBytes), sqlerr.StatementTooComplex},
		{"1", "$" + strings.Repeat("+$", 1000), ""},
		{"1", "$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12), sqlerr.OutOfMemory},
		{"1", "$ ? (-$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12) + " == 2)", sqlerr.OutOfMemory},
		{strings.Repeat("[", 50) + "1" + strings.Repeat("]", 50), "$" + strings.Repeat(".**", 12), sqlerr.OutOfMemory},
		{"1", "$ + 1e20000 + 1e20000", sqlerr.StatementTooComplex},
		{"1", "$.decimal(1000,1000)", "22036"},
		{"2147483648", "$.integer()", "22036"},
		{"2147483648", "$.bigint()", ""},
		{"[1]", "$[2147483648]", "22033"},
		{"[1, 2]", "$ ? ($[0,1] == 3" + strings.Repeat(" || $[0,1] == 3", 40) + ")", ""},
	} {
		_, err := fntest.Call(t, jsonfn.Register, "jsonb_path_query_array",
			column.BytesValue(schema.JSONB, []byte(c.document)), column.BytesValue(schema.Type{ID: schema.TypeJSONPath}, []byte(c.path)))
		if (err == nil) != (c.code == "") || err != nil && sqlerr.Code(err) != c.code {
			t.Errorf("%.60s: got %v, want SQLSTATE %q", c.path, err, c.code)
		}
	}
}

func TestJSONPrettyChargesIndentation(t *testing.T) {
	deep := strings.Repeat("[", 3000) + strings.Repeat("1,", 5000) + "1" + strings.Repeat("]", 3000)
	if _, err := fntest.Call(t, jsonfn.Register, "jsonb_pretty", column.BytesValue(schema.JSONB, []byte(deep))); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want out of memory", err)
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, jsonfn.Register, `
		->(jsonb,int4) [1,2]; -1 => 2
		#>>(jsonb,text[]) {"a":["x"]}; {a,0} => x
		->>(json,text) {"a":null}; a => NULL
		@>(jsonb,jsonb) {"a":[1,2]}; {"a":[2.0]} => t
		?&(jsonb,text[]) {"a":1}; {a,b} => f
		||(jsonb,jsonb) {"a":1}; {"a":2} => {"a": 2}
		-(jsonb,text) 1; a => ERROR 22023
		jsonb_set(jsonb,text[],jsonb) {"a":[1]}; {a,5}; 2 => {"a": [1, 2]}
		json_strip_nulls(json) {"a":null,"b":[null]} => {"b":[null]}
		jsonb_build_object(text,int4[]) a; {1} => {"a": [1]}
		to_json(timestamptz) 2024-01-02 03:00Z => "2024-01-02T03:00:00+00:00"
		json_member(json,text,int4) {"a":1}; b; 7 => 7
		jsonb_path_query_array(jsonb,jsonpath) [1,2,3]; $[*] ? (@ > 1) => [2, 3]
	`)
}
