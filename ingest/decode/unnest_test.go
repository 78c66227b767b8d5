package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestJSONUnnest(t *testing.T) {
	field := func(name, path string) schema.Field { return schema.Field{Name: name, Path: path, Type: schema.Text} }
	one := newJSON(t, Options{}, field("id", ""), field("px", "$.quotes[*].px"), field("src", "meta.src"), field("at", "quotes[*].at"))
	f := func(in string, want ...string) {
		t.Helper()
		expect(t, decodeAll(one, strings.Split(in, "\n")...), want...)
	}
	// Top-level fields may appear before or after the unnested array.
	f(`{"id":"a","quotes":[{"px":1,"at":"x"},{"at":"y","px":2}],"meta":{"src":"s"}}`, "a,1,s,x", "a,2,s,y")
	f(`{"id":"a","quotes":[]}`+"\n"+`{"id":"b"}`+"\n"+`{"id":"c","quotes":null}`+"\n"+`{"quotes":{"px":3}}`, "NULL,3,NULL,NULL")
	f(`{"id":"a","quotes":[{"px":1}],"quotes":[{"px":2},{"px":3}]}`, "a,2,NULL,NULL", "a,3,NULL,NULL")
	f(`[{"id":"a","quotes":[{"px":1}]},{"id":"b","quotes":[{"px":2}]}]`, "a,1,NULL,NULL", "b,2,NULL,NULL")
	// A record yields either all of its rows or none.
	f(`{"id":"a","quotes":[{"px":1}]}`+"\n"+`{"id":"b","quotes":[{"px":2},{"px":3]}`+"\n"+`{"id":"c","quotes":[{"px":4}]}`,
		"a,1,NULL,NULL", "c,4,NULL,NULL", "#1 malformed JSON at byte 36: unexpected character ']', expected ',' or '}'")

	deep := newJSON(t, Options{}, field("a", ""), field("b", "x[*].b"), field("c", "x[*].y[*].c"), field("d", "x[*].y[*].z[*]"))
	f = func(in string, want ...string) {
		t.Helper()
		expect(t, decodeAll(deep, strings.Split(in, "\n")...), want...)
	}
	f(`{"x":[{"y":[{"c":1,"z":[1,2]},{"c":2,"z":[3]}],"b":"p"},{"b":"q"},{"b":"r","y":[{"z":[4],"c":3}]}],"a":"A"}`+"\n"+`{"a":"B","x":{"y":{"z":5}}}`,
		"A,p,1,1", "A,p,1,2", "A,p,2,3", "A,r,3,4", "B,NULL,NULL,5")
	f(`{"a":"A","x":[{"y":[{"z":[1,2]}]}],"x":[{"y":[{"z":[9]},{"z":[1,2]}],"y":[{"z":[3]}]}]}`, "A,NULL,NULL,3")

	// A record that expands too much is rejected.
	wide := fmt.Sprintf(`{"id":%q,"quotes":[{"px":1}%s]}`, strings.Repeat("x", 1<<20), strings.Repeat(`,{"px":2}`, 40))
	out := decodeAll(one, `{"id":"a","quotes":[{"px":1},{"px":2}]}`, wide, `{"id":"b","quotes":[{"px":3}]}`)
	if out.Rows.N != 3 || len(out.Rejected) != 1 || !strings.Contains(out.Rejected[0].Reason, "41 rows") {
		t.Errorf("%d rows, refused %v", out.Rows.N, out.Rejected)
	}

	for path, want := range map[string]string{
		"other[*].px": "cannot unnest two independent arrays",
		"[*].px":      "a top-level array is already split into one row per element",
		"quotes[*].":  "empty key",
	} {
		_, err := NewJSON(&schema.Schema{Fields: []schema.Field{field("a", "quotes[*].a"), field("b", path)}}, Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("path %s: %v, want %s", path, err, want)
		}
	}
}
