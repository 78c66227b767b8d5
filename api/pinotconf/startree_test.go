package pinotconf

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A star-tree over truncated times implies a timestamp index.
func TestStarTreeOfTruncatedTimes(t *testing.T) {
	const doc = `{"tableName":"t","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},"tableIndexConfig":{"starTreeIndexConfigs":[
		{"dimensionsSplitOrder":["shop","$at$HOUR"],"aggregationConfigs":[{"aggregationFunction":"SUM","expression":"\"price\" * lower('price') + price(at)"}]}]}}`
	s := &schema.Schema{Name: "t", Fields: []schema.Field{
		{Name: "at", Type: schema.Timestamp}, {Name: "shop", Type: schema.Text}, {Name: "price", Type: schema.Int64},
	}}
	cfg, _, _, _, err := ParsePinotTable([]byte(doc))
	if err == nil {
		err = Validate(cfg, s)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.Indexing.Timestamps["at"]; len(got) != 1 || got[0] != schema.GranularityHour {
		t.Errorf("granularities of the column are %v", got)
	}
	if n := len(cfg.Indexing.For(s).StarTrees); n != 1 {
		t.Errorf("the schema has all columns, and %d trees", n)
	}
	s.Fields[0].Type = schema.Text
	if err := Validate(cfg, s); err == nil {
		t.Error("a timestamp index on a text column was accepted")
	}
}
