package pinotconf

import (
	"reflect"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/bloom"
)

func TestParseBloom(t *testing.T) {
	f := func(indexing, fields string, want schema.IndexOptions, warned, failed string) {
		t.Helper()
		doc := `{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{` + indexing + `},"fieldConfigList":[` + fields + `]}`
		cfg, _, _, warnings, err := ParsePinotTable([]byte(doc))
		if failed != "" {
			if err == nil || !strings.Contains(err.Error(), failed) {
				t.Errorf("error %v does not say %q", err, failed)
			}
			return
		}
		if err != nil || !reflect.DeepEqual(cfg.Indexing.Pruning["bloom"], want) {
			t.Errorf("%s: %v, %v", doc, cfg, err)
		}
		if got := strings.Join(warnings, "\n"); !strings.Contains(got, warned) {
			t.Errorf("warnings %q lack %q", got, warned)
		}
	}
	f(`"bloomFilterColumns":["a","b"]`, ``, schema.IndexOptions{"a": bloom.Options{}, "b": bloom.Options{}}, "", "")
	f(`"bloomFilterColumns":["a"],"bloomFilterConfigs":{"a":{"fpp":0.01,"maxSizeInBytes":1000,"loadOnHeap":true}}`, ``,
		schema.IndexOptions{"a": bloom.Options{FPP: 0.01, MaxBytes: 1000}}, "bloomFilterConfigs.a.loadOnHeap: has no effect", "")
	f(``, `{"name":"a","indexTypes":["BLOOM"]},{"name":"b","indexes":{"bloom":{"fpp":"0.2"}}},{"name":"c","indexes":{"bloom":{"disabled":true}}}`,
		schema.IndexOptions{"a": bloom.Options{}, "b": bloom.Options{FPP: 0.2}}, "", "")
	f(`"bloomFilterConfigs":{"a":{"fpp":1}}`, ``, nil, "", "bloomFilterConfigs.a.fpp: must be a number between 0 and 1")
	f(`"bloomFilterConfigs":{"a":{"fpp":1e-60}}`, ``, nil, "", "bloomFilterConfigs.a.fpp: must be at least 1e-09")
	f(`"bloomFilterConfigs":{"a":{"maxSizeInBytes":-1}}`, ``, nil, "", "must be an integer")
}

func TestValidateBloom(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{
		{ID: 1, Name: "name", Type: schema.Text}, {ID: 2, Name: "doc", Type: schema.JSON}, {ID: 3, Name: "flag", Type: schema.Bool},
		{ID: 4, Name: "tags", Type: schema.Text.AsList()}, {ID: 5, Name: "price", Type: schema.Numeric},
	}}
	f := func(column, want string) {
		t.Helper()
		cfg := &schema.TableConfig{Indexing: schema.IndexingConfig{Pruning: map[string]schema.IndexOptions{"bloom": {column: bloom.Options{}}}}}
		err := Validate(cfg, s)
		if want == "" && err == nil {
			return
		}
		if want == "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", column, err, want)
		}
	}
	f("name", "")
	f("price", "")
	f("nme", "did you mean name?")
	f("doc", `"doc": a bloom filter on JSON is not supported`)
	f("flag", "BOOLEAN")
	f("tags", "multi-value")
}
