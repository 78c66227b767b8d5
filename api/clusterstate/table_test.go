package clusterstate

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestDecodeTable(t *testing.T) {
	const schemaV1 = `{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}],"dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP"}]}`
	const schemaV2 = `{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"},{"name":"b","dataType":"LONG"}],"dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP"}]}`
	tab := &pb.Table{Id: 3, Version: 2, Name: "t", SchemaVersion: 2, SchemaJson: []byte(schemaV2), NextColumnId: 4,
		SchemaHistory: []*pb.Schema{{Version: 1, Json: []byte(schemaV1)}},
		ColumnIds:     []*pb.ColumnID{{Name: "a", Id: 1}, {Name: "ts", Id: 2}, {Name: "b", Id: 3}},
		ConfigJson: []byte(`{"tableName":"t_OFFLINE","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts"},
 "ingestionConfig":{"transformConfigs":[{"columnName":"ts","transformFunction":"__metadata$recordTimestamp"}]}}`)}
	def, err := DecodeTable(tab)
	if err != nil {
		t.Fatal(err)
	}
	s := def.Schema
	if def.ID != 3 || def.NameWithType() != "t_OFFLINE" || s.Version != 2 || s.Fields[1].ID != 3 || s.NextColumnID != 4 || !s.Fields[2].FromArrival {
		t.Errorf("table %+v, schema %+v", def, s)
	}
	old, err := DecodeTableAt(tab, 1)
	if err != nil || len(old.Schema.Fields) != 2 || old.Schema.Fields[1].ID != 2 || old.Schema.Version != 1 {
		t.Errorf("version 1: %+v, %v", old, err)
	}
	if _, err := DecodeTableAt(tab, 9); err == nil {
		t.Error("an unknown version is decoded")
	}
	tab.ColumnIds = tab.ColumnIds[:1]
	if _, err := DecodeTable(tab); err == nil {
		t.Error("a column without id is decoded")
	}
}
