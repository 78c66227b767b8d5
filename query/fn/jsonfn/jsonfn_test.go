package jsonfn_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// nestedFilters returns a path that evaluates the given one n times, each time in a filter of the previous one.
func nestedFilters(path string, n int) string {
	return strings.Repeat(path+" ? (exists(", n) + "$" + strings.Repeat("))", n)
}

func TestJSONPathSplitsContainersOnce(t *testing.T) {
	members := make([]string, 2000)
	for i := range members {
		members[i] = fmt.Sprintf(`"%04d": [1]`, i)
	}
	document := column.BytesValue(schema.JSONB, []byte(`{"a": {`+strings.Join(members, ", ")+"}}"))
	for _, path := range []string{"$.a[0]", "$.keyvalue().value"} {
		nested := column.BytesValue(schema.Type{ID: schema.TypeJSONPath}, []byte(nestedFilters(path+".*", 200)))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := fntest.Call(t, jsonfn.Register, "jsonb_path_exists", document, nested)
		if runtime.ReadMemStats(&after); err != nil || after.TotalAlloc-before.TotalAlloc > 30<<20 {
			t.Errorf("%s: allocated %d bytes: %v", path, after.TotalAlloc-before.TotalAlloc, err)
		}
	}
}

func TestJSONPathLimits(t *testing.T) {
	deep, long := strings.Repeat("[", 1000)+strings.Repeat("]", 1000), `{"a": "`+strings.Repeat("x", 100_000)+`"}`
	for _, c := range []struct{ document, path, code string }{
		{deep, nestedFilters("$.**{990}", 30), sqlerr.StatementTooComplex},
		{deep, "$.**{0 to 30} ? (exists($.**{990})).size()", ""},
		{long, nestedFilters("$.keyvalue()", 1000), sqlerr.OutOfMemory},
		{long, nestedFilters("$.a.string()", 1000), sqlerr.OutOfMemory},
		{long, "$" + strings.Repeat("[0,0]", 10) + ".keyvalue().size()", ""},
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
