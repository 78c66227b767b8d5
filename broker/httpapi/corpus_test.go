package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// shopHandler serves the tables that testdata/pinot/README.md describes.
func shopHandler(t testing.TB) *Handler {
	t.Helper()
	var file struct {
		Schema   json.RawMessage
		Segments [][][]*string
	}
	raw, err := os.ReadFile("testdata/pinot/shop.json")
	if err == nil {
		err = json.Unmarshal(raw, &file)
	}
	if err != nil {
		t.Fatal(err)
	}
	s, _, err := pinotconf.ParsePinotSchema(file.Schema)
	if err != nil {
		t.Fatal(err)
	}
	for i := range s.Fields {
		s.Fields[i].ID = uint32(i + 1)
	}
	all, whole := make([][][]string, len(file.Segments)), make([][][]string, len(file.Segments))
	for i, rows := range file.Segments {
		for _, values := range rows {
			row := slices.Repeat([]string{testengine.Null}, len(values))
			for k, v := range values {
				if v != nil {
					row[k] = *v
				}
			}
			if all[i] = append(all[i], row); !slices.Contains(values, nil) {
				whole[i] = append(whole[i], row)
			}
		}
	}
	c := testengine.New(t)
	c.PutParts(t, "shop", schema.TableConfig{Indexing: schema.IndexingConfig{KeepNulls: true}}, s.Fields, all...)
	c.PutParts(t, "plain", schema.TableConfig{}, s.Fields, all...)
	c.PutParts(t, "hollow", schema.TableConfig{}, s.Fields, withEmptyLists(s.Fields, all)...)
	c.PutParts(t, "whole", schema.TableConfig{}, s.Fields, slices.DeleteFunc(whole, func(rows [][]string) bool { return rows == nil })...)
	return newHandler(t, c, nil)
}

// withEmptyLists returns a copy of segments in which NULL lists are empty.
func withEmptyLists(fields []schema.Field, segments [][][]string) [][][]string {
	out := make([][][]string, len(segments))
	for i, rows := range segments {
		for _, row := range rows {
			row = slices.Clone(row)
			for k := range row {
				if fields[k].Type.List && row[k] == testengine.Null {
					row[k] = "{}"
				}
			}
			out[i] = append(out[i], row)
		}
	}
	return out
}

// Pinot does not distinguish an empty list from a missing value.
func TestEmptyListsAreMissing(t *testing.T) {
	h := shopHandler(t)
	for _, query := range []string{
		"SELECT id, tags, nums, arrayLength(temps) FROM %s ORDER BY id",
		"SELECT id FROM %s ORDER BY arrayLength(tags), id LIMIT 1",
		"SELECT tags, count(*) FROM %s GROUP BY tags ORDER BY tags",
		"SELECT tags, nums, sum(id) FROM %s WHERE id > 2 GROUP BY tags, nums ORDER BY 1, 2",
		"SELECT DISTINCT tags FROM %s ORDER BY tags",
		"SELECT arrayLength(tags), count(*) FROM %s GROUP BY 1 ORDER BY 1",
		"SELECT countMV(tags), distinctCountMV(tags), minMV(nums) FROM %s",
		"SELECT id FROM %s WHERE tags = 'null'",
		"SELECT id, tags FROM %s WHERE tags <> 'null' ORDER BY id",
		"SELECT id FROM %s WHERE tags NOT IN ('a', 'null') OR id = 1 ORDER BY id",
		"SELECT tags, count(*) FROM %s WHERE nums < 2 GROUP BY tags ORDER BY tags",
		"SELECT id FROM %s WHERE arrayLength(tags) = 1 ORDER BY id",
	} {
		want, got := post(t, h, sqlBody{"sql": fmt.Sprintf(query, "plain")}), post(t, h, sqlBody{"sql": fmt.Sprintf(query, "hollow")})
		if len(want.Exceptions) > 0 || !reflect.DeepEqual(got.ResultTable, want.ResultTable) {
			t.Errorf("%s:\n got %v %v\nwant %v %v", query, got.ResultTable, got.Exceptions, want.ResultTable, want.Exceptions)
		}
	}
}

var (
	beginsStatement = regexp.MustCompile(`^(SELECT|SET|EXPLAIN) `)
	typesAndRows    = regexp.MustCompile(`^((?:(?:\S+:)?[A-Z_]+ )+)(.*)$`)
)

func TestPinotCorpus(t *testing.T) {
	h := shopHandler(t)
	files, err := filepath.Glob("testdata/pinot/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no corpus", err)
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for n, line := range strings.Split(string(raw), "\n") {
			if line == "" || line[0] == '#' {
				continue
			}
			query, want, _ := strings.Cut(line, " => ")
			want, _, _ = strings.Cut(want, " <= ")
			if why := differs(t, h, query, want); why != "" {
				t.Errorf("%s:%d: %s\n got %s\nwant %s", file, n+1, query, why, want)
			}
		}
	}
}

// differs runs a query from the test corpus. It returns "" if the result is want, and otherwise the
// actual result.
func differs(t *testing.T, h *Handler, query, want string) string {
	t.Helper()
	single := !beginsStatement.MatchString(query)
	if single {
		query = "SELECT " + query
	}
	r := post(t, h, sqlBody{"sql": query})
	part, fails := strings.CutPrefix(want, "ERROR ")
	switch {
	case len(r.Exceptions) > 0 && fails && strings.Contains(r.Exceptions[0].Message, part):
		return ""
	case len(r.Exceptions) > 0:
		return "ERROR " + r.Exceptions[0].Message
	}
	header := r.ResultTable.DataSchema
	got := fmt.Sprintf("%v %v %s", header.ColumnNames, header.ColumnDataTypes, r.ResultTable.Rows)
	m := typesAndRows.FindStringSubmatch(want)
	if fails || m == nil || len(strings.Fields(m[1])) != len(header.ColumnNames) {
		return got
	}
	for i, typ := range strings.Fields(m[1]) {
		if typ != header.ColumnDataTypes[i] && typ != header.ColumnNames[i]+":"+header.ColumnDataTypes[i] {
			return got
		}
	}
	rows := m[2]
	if single {
		rows = "[[" + rows + "]]"
	}
	if !approxEqual(readJSON(t, r.ResultTable.Rows), readJSON(t, []byte(rows))) {
		return got
	}
	return ""
}

func readJSON(t *testing.T, raw []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return v
}

// approxEqual compares integers exactly and other numbers to 9 digits.
func approxEqual(got, want any) bool {
	switch w := want.(type) {
	case []any:
		g, ok := got.([]any)
		return ok && slices.EqualFunc(g, w, approxEqual)
	case json.Number:
		g, ok := got.(json.Number)
		if !ok || !strings.ContainsAny(string(g), ".e") {
			return got == want
		}
		x, _ := g.Float64()
		y, _ := w.Float64()
		return x == y || strings.ContainsAny(string(w), ".e") && math.Abs(x-y) <= 1e-9*math.Abs(y)
	}
	return got == want
}

// The Pinot dialect replaces NULLs with each column's default null value. That rewrite must leave
// predicates and group keys in a form that indexes and segment pruning can use.
func TestDefaultsKeepConditionsPlain(t *testing.T) {
	h := shopHandler(t)
	f := func(query string, want ...string) {
		t.Helper()
		r := post(t, h, sqlBody{"sql": "EXPLAIN PLAN FOR " + query})
		if len(r.Exceptions) > 0 {
			t.Fatalf("%s: %v", query, r.Exceptions)
		}
		plan := fmt.Sprint(readJSON(t, r.ResultTable.Rows))
		for _, w := range want {
			if !strings.Contains(plan, w+"]") {
				t.Errorf("%s: no %q in %s", query, w, plan)
			}
		}
	}
	f("SELECT count(*) FROM shop WHERE pts < 50", "Filter: ((pts < 50) OR (pts IS NULL))")
	f("SELECT city, count(*) FROM shop WHERE city IN ('Oslo', 'Rome') GROUP BY city", "Group Key: city")
	f("SELECT count(*) FROM shop WHERE ms BETWEEN 1 AND 3000000000", "Filter: ((ms >= 1) AND (ms <= 3000000000))")
	f("SELECT tags, count(*) FROM shop GROUP BY tags", "ELSE tags END), #1")
}

// Pinot's ADD(a, b, c, …) expands to a chain of binary additions. The depth limit must apply to the
// expanded expression, which can be much deeper than the SQL text.
func TestChainsAreBounded(t *testing.T) {
	h := shopHandler(t)
	ones := strings.Repeat(", 1", 600) + ")"
	if why := differs(t, h, "add(add(1"+ones+ones, "ERROR levels deep"); why != "" {
		t.Error(why)
	}
	if why := differs(t, h, "add(1"+ones+" + add(1"+ones, "LONG 1202"); why != "" {
		t.Error(why)
	}
}

// Aggregates such as minMaxRange bind their arguments several times, so planning time is
// exponential in their nesting depth. Deep nesting must be rejected.
func TestRepeatedBindingIsBounded(t *testing.T) {
	h := shopHandler(t)
	for _, around := range []string{
		"(SELECT minMaxRange(id + %s) FROM shop)",
		"(SELECT arraySum(funnelCount(STEPS(id > 1, id > 2), CORRELATE_BY(id + %s))) FROM shop)",
		"(SELECT funnelMaxStep(ms, 10, 1, id > %s) FROM shop)",
	} {
		query := "1"
		for depth := 1; depth <= 60; depth++ {
			query = fmt.Sprintf(around, query)
			if depth == 3 && len(post(t, h, sqlBody{"sql": "SELECT " + query}).Exceptions) > 0 {
				t.Errorf("%s fails", query)
			}
		}
		if why := differs(t, h, query, "ERROR are nested too deeply"); why != "" {
			t.Error(why)
		}
	}
}
