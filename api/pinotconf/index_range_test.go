package pinotconf

import (
	"slices"
	"testing"
)

func TestParseRange(t *testing.T) {
	doc := `{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"rangeIndexColumns":["a"],"rangeIndexVersion":2},
		"fieldConfigList":[{"name":"b","indexTypes":["RANGE"]},{"name":"c","indexes":{"range":{"version":2}}},{"name":"d","indexes":{"range":{"disabled":true}}}]}`
	cfg, _, _, _, err := ParsePinotTable([]byte(doc))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(cfg.Indexing.Range, []string{"a", "b", "c"}) {
		t.Errorf("range columns %v", cfg.Indexing.Range)
	}
}
