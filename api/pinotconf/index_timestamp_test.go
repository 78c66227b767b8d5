package pinotconf

import (
	"reflect"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestParseTimestampConfig(t *testing.T) {
	f := func(fields, failed string, want map[string][]schema.Granularity) {
		t.Helper()
		cfg, _, _, _, err := ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE","fieldConfigList":[` + fields + `]}`))
		switch {
		case failed != "" && (err == nil || !strings.Contains(err.Error(), failed)):
			t.Errorf("error %v does not say %q", err, failed)
		case failed == "" && (err != nil || !reflect.DeepEqual(cfg.Indexing.Timestamps, want)):
			t.Errorf("%s: %v, %v", fields, cfg, err)
		}
	}
	f(`{"name":"ts","encodingType":"DICTIONARY","indexTypes":["TIMESTAMP"],"timestampConfig":{"granularities":["MONTH","DAY","WEEK"]}}`, "",
		map[string][]schema.Granularity{"ts": {schema.GranularityDay, schema.GranularityWeek, schema.GranularityMonth}})
	f(`{"name":"ts","timestampConfig":{"granularities":["FORTNIGHT"]}}`, `granularities: unknown granularity "FORTNIGHT"`, nil)
}

func TestValidateTimestamps(t *testing.T) {
	s := &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}, {ID: 2, Name: "ts", Type: schema.Timestamp}}}
	cfg := func(n string) *schema.TableConfig {
		return &schema.TableConfig{Indexing: schema.IndexingConfig{Timestamps: map[string][]schema.Granularity{n: {schema.GranularityDay}}}}
	}
	if err := Validate(cfg("ts"), s); err != nil {
		t.Error(err)
	}
	if err := Validate(cfg("n"), s); err == nil || !strings.Contains(err.Error(), "needs a TIMESTAMP column, not LONG") {
		t.Errorf("error %v", err)
	}
}
