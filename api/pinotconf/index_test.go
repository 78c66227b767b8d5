package pinotconf

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var indexedSchema = &schema.Schema{Fields: []schema.Field{
	{ID: 1, Name: "place", Type: schema.Bytea}, {ID: 2, Name: "note", Type: schema.Text}, {ID: 3, Name: "doc", Type: schema.JSON},
	{ID: 4, Name: "n", Type: schema.Int32}, {ID: 5, Name: "tags", Type: schema.Text.AsList()}, {ID: 6, Name: "v", Type: schema.Float32.AsList()},
}}

// readIndexed reads and validates a table config with the given sections.
func readIndexed(tableIndex, fields string) (ix schema.IndexingConfig, warnings, fault string) {
	doc := fmt.Sprintf(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{%s},"fieldConfigList":[%s]}`, tableIndex, fields)
	cfg, _, _, warned, err := ParsePinotTable([]byte(doc))
	if err == nil {
		err = Validate(cfg, indexedSchema)
		ix = cfg.Indexing
	}
	if err != nil {
		fault = err.Error()
	}
	return ix, strings.Join(warned, "\n"), fault
}

func TestGeoIndexConfig(t *testing.T) {
	f := func(field string, want []int, warned, failed string) {
		t.Helper()
		ix, warnings, fault := readIndexed("", field)
		if !strings.Contains(fault, failed) || failed == "" && fault != "" {
			t.Errorf("%s: error %q, want %q", field, fault, failed)
		}
		if failed == "" && !slices.Equal(ix.Geo["place"].Resolutions, want) {
			t.Errorf("%s: %v, want %v", field, ix.Geo, want)
		}
		if !strings.Contains(warnings, warned) || warned == "" && warnings != "" && failed == "" {
			t.Errorf("%s: warnings %q, want %q", field, warnings, warned)
		}
		if strings.Contains(warnings, "resolutions: has no effect") {
			t.Errorf("%s: warnings %q are of a key that is used", field, warnings)
		}
	}
	const cells = "properties.resolutions: the geo index of \"place\" uses S2 cells of about the size of H3 resolution 6"
	f(`{"name":"place","encodingType":"RAW","indexTypes":["H3"],"properties":{"resolutions":"6, 5"}}`, []int{5, 6}, cells, "")
	f(`{"name":"place","indexType":"h3","properties":{"resolutions":"6","x":"y"}}`, []int{6}, "properties.x: has no effect", "")
	f(`{"name":"place","indexes":{"h3":{"resolutions":[5,5,6]}}}`, []int{5, 6}, "resolution 6", "")
	f(`{"name":"place","indexes":{"h3":{"resolution":7}}}`, []int{7}, "resolution 7", "")
	f(`{"name":"place","indexes":{"h3":{"disabled":true,"resolutions":[5]}}}`, nil, "", "")
	f(`{"name":"n","properties":{"a":"b"}}`, nil, "properties: has no effect", "")
	f(`{"name":"place","indexTypes":["H3"]}`, nil, "", "resolutions is missing")
	f(`{"name":"place","indexTypes":["H3"],"properties":{}}`, nil, "", "resolutions: is missing")
	f(`{"name":"place","indexTypes":["H3"],"properties":{"resolutions":"16"}}`, nil, "", `"16" is not a valid H3 resolution`)
	f(`{"name":"place","indexTypes":["H3"],"properties":{"resolutions":"x"}}`, nil, "", `"x" is not a valid H3 resolution`)
	f(`{"name":"note","indexTypes":["H3"],"properties":{"resolutions":"5"}}`, nil, "", "an H3 index is not supported on type STRING")
	f(`{"name":"plce","indexTypes":["H3"],"properties":{"resolutions":"5"}}`, nil, "", "did you mean place?")
}

func TestTextIndexConfigs(t *testing.T) {
	f := func(tableIndex, fields string, text, fst []string, warned, failed string) {
		t.Helper()
		ix, warnings, fault := readIndexed(tableIndex, fields)
		if !strings.Contains(fault, failed) || failed == "" && fault != "" {
			t.Errorf("%s %s: error %q, want %q", tableIndex, fields, fault, failed)
		}
		if failed == "" && (!slices.Equal(ix.Text, text) || !slices.Equal(ix.FST, fst)) {
			t.Errorf("%s %s: %v %v", tableIndex, fields, ix.Text, ix.FST)
		}
		if !strings.Contains(warnings, warned) {
			t.Errorf("%s %s: warnings %q, want %q", tableIndex, fields, warnings, warned)
		}
	}
	note := []string{"note"}
	f(`"textIndexColumns":["note"]`, "", note, nil, "", "")
	f("", `{"name":"note","indexTypes":["TEXT"]}`, note, nil, "", "")
	f("", `{"name":"note","indexes":{"text":{"luceneAnalyzerClass":"x"}}}`, note, nil, "luceneAnalyzerClass: has no effect", "")
	f("", `{"name":"note","indexes":{"text":{"disabled":true}}}`, nil, nil, "", "")
	f("", `{"name":"note","indexes":{"fst":{}}}`, nil, note,
		`no separate FST index is built for column "note", because its sorted dictionary supports the same queries`, "")
	f(`"fstIndexColumns":["note"]`, "", nil, note, "sorted dictionary", "")
	f("", `{"name":"n","indexTypes":["TEXT"]}`, nil, nil, "", "a text index is not supported on type INT")
	f(`"fstIndexColumns":["n"]`, "", nil, nil, "", `"n" has type INT, but an FST index requires STRING`)
	f(`"fstIndexColumns":["note"],"noDictionaryColumns":["note"]`, "", nil, nil, "", `"note" has no dictionary`)
}

func TestJSONIndexConfigs(t *testing.T) {
	f := func(tableIndex, fields string, want *schema.JSONIndexConfig, failed string) {
		t.Helper()
		ix, _, fault := readIndexed(tableIndex, fields)
		if !strings.Contains(fault, failed) || failed == "" && fault != "" {
			t.Errorf("%s %s: error %q, want %q", tableIndex, fields, fault, failed)
		}
		c, has := ix.JSON["doc"]
		if failed == "" && (has != (want != nil) || has && fmt.Sprint(c) != fmt.Sprint(*want)) {
			t.Errorf("%s %s: %v, want %v", tableIndex, fields, ix.JSON, want)
		}
	}
	f(`"jsonIndexColumns":["doc"]`, "", &schema.JSONIndexConfig{}, "")
	f("", `{"name":"doc","indexTypes":["JSON"]}`, &schema.JSONIndexConfig{}, "")
	f(`"jsonIndexConfigs":{"doc":{"maxLevels":2,"excludeArray":true,"excludePaths":["$.a"]}}`, "",
		&schema.JSONIndexConfig{MaxLevels: 2, ExcludeArrays: true, ExcludePaths: []string{"$.a"}}, "")
	f("", `{"name":"doc","indexes":{"json":{"maxLevels":-1,"excludeFields":["x"]}}}`, &schema.JSONIndexConfig{ExcludeFields: []string{"x"}}, "")
	f("", `{"name":"doc","indexes":{"json":{"disabled":true}}}`, nil, "")
	f(`"jsonIndexConfigs":{"doc":{"includePaths":["$.a"],"excludePaths":["$.b"]}}`, "", nil, "cannot be combined with includePaths")
	paths := `"$.a"`
	for i := range 256 {
		paths += `,"$.b` + strings.Repeat("b", i) + `"`
	}
	f(`"jsonIndexConfigs":{"doc":{"includePaths":[`+paths+`]}}`, "", nil, "has 257 entries")
	f(`"jsonIndexConfigs":{"doc":{"maxValueLength":5}}`, "", nil, "values are always indexed in full")
	f(`"jsonIndexColumns":["n"]`, "", nil, `"n"`)
}

func TestInvertedIndexOnIntervals(t *testing.T) {
	for _, typ := range []schema.Type{schema.Interval, schema.Interval.AsList()} {
		s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "a", Type: typ}, {Name: "b", Type: schema.Text}}}
		cfg := &schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"a", "b"}}}
		if Validate(cfg, s) == nil {
			t.Errorf("%s: the index was accepted", typ)
		}
		if got := cfg.Indexing.For(s).Inverted; len(got) != 1 || got[0] != "b" {
			t.Errorf("%s: a stored config yields inverted indexes on %v, want only b", typ, got)
		}
	}
}
