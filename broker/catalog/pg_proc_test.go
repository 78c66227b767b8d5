package catalog

import (
	"encoding/json"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestFunctionsAreParsedOnlyForTheirSource(t *testing.T) {
	src := newFakeSource()
	body, _ := json.Marshal(Definition{SQL: "SELECT 1", Returns: "integer"})
	src.objects = []*pb.SQLObject{{Id: 10, Kind: KindFunction, Name: "one()", Definition: body}}
	c, d := New(src), defsBySchema()["pg_catalog"]["pg_proc"]
	for _, name := range []string{"proname", "prosrc"} {
		rows, err := c.builtin(d).Scan(&fn.Context{Context: t.Context()}, []int{d.Index[name]})
		if err != nil {
			t.Fatal(err)
		}
		got := string(rows.Cols[d.Index[name]].Bytes(rows.N - 1))
		if parsed := c.snapshot().objects[10].trees.byText != nil; parsed != (name == "prosrc") || got != map[string]string{"proname": "one", "prosrc": "SELECT 1"}[name] {
			t.Errorf("%s is %q; the body was parsed: %t", name, got, parsed)
		}
	}
}

// pg_dump reads prosrc with one query per function.
func TestFunctionSourcesArePrintedOnce(t *testing.T) {
	c, d := New(newFakeSource()), defsBySchema()["pg_catalog"]["pg_proc"]
	at := d.Index["prosrc"]
	first, err := c.builtin(d).Scan(&fn.Context{Context: t.Context()}, []int{at})
	if err != nil {
		t.Fatal(err)
	}
	second, err := c.builtin(d).Scan(&fn.Context{Context: t.Context()}, []int{at})
	if err != nil || first.Cols[at] != second.Cols[at] {
		t.Errorf("the second scan built prosrc again, or failed: %v", err)
	}
}
