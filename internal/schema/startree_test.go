package schema

import (
	"testing"
)

// A star-tree over truncated times implies a timestamp index.
func TestStarTreeOfTruncatedTimes(t *testing.T) {
	const doc = `{"tableName":"t","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},"tableIndexConfig":{"starTreeIndexConfigs":[
		{"dimensionsSplitOrder":["shop","$at$HOUR"],"aggregationConfigs":[{"aggregationFunction":"SUM","expression":"\"price\" * lower('price') + price(at)"}]}]}}`
	s := &Schema{Name: "t", Fields: []Field{{Name: "at", Type: Timestamp}, {Name: "shop", Type: Text}, {Name: "price", Type: Int64}}}
	cfg, _, _, _, err := ParsePinotTable([]byte(doc))
	if err == nil {
		err = Validate(cfg, s)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := cfg.Indexing.Timestamps["at"]; len(got) != 1 || got[0] != GranularityHour {
		t.Errorf("granularities of the column are %v", got)
	}
	if n := len(cfg.Indexing.For(s).StarTrees); n != 1 {
		t.Errorf("the schema has all columns, and %d trees", n)
	}
	s.Fields[0].Type = Text
	if err := Validate(cfg, s); err == nil {
		t.Error("texts are truncated")
	}
}
