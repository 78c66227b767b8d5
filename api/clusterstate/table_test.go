package clusterstate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

func TestDecodeTable(t *testing.T) {
	first := MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"old","dataType":"INT"}],"primaryKeyColumns":["old"],
		"dateTimeFieldSpecs":[{"name":"ts","dataType":"TIMESTAMP","format":"TIMESTAMP"}]}`)
	first.Version = 1
	second := proto.CloneOf(first)
	second.Columns[0].Name = "a"
	second.Columns, second.NextColumnId = slices.Insert(second.Columns, 1, &pb.Column{Id: 3, Name: "b", Type: uint32(schema.TypeInt64)}), 4
	tab := &pb.Table{Id: 3, Version: 2, Name: "t", SchemaVersion: 2, Schema: second, SchemaHistory: []*pb.Schema{first},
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
	if err != nil || len(old.Schema.Fields) != 2 || old.Schema.Fields[1].ID != 2 || old.Schema.Version != 1 || old.Schema.PrimaryKey[0] != "a" {
		t.Errorf("version 1: %+v, %v", old, err)
	}
	if then, err := DecodeTableAsOf(tab, 1); err != nil || then.Schema.Fields[0].Name != "old" || then.Schema.PrimaryKey[0] != "old" {
		t.Errorf("version 1 with its own names: %+v, %v", then, err)
	}
	if _, err := DecodeTableAt(tab, 9); err == nil {
		t.Error("an unknown version is decoded")
	}
	second.Columns[1].Id = 0
	if _, err := DecodeTable(tab); err == nil {
		t.Error("a column without id is decoded")
	}
}

// Controllers decode a table while they apply the Raft log, and every process does so for each change of it.
// Its owner therefore must not be able to make that slow.
func BenchmarkDecodeTable(b *testing.B) {
	wide := &pb.Schema{NextColumnId: 1601}
	var names []string
	for id := uint32(1600); id > 0; id-- {
		names = append(names, fmt.Sprintf("%024d", id))
		wide.Columns = append(wide.Columns, &pb.Column{Id: id, Name: names[len(names)-1], Type: uint32(schema.TypeText)})
	}
	list := `["` + strings.Join(names, `","`) + `"]`
	for _, c := range []struct{ name, config string }{
		{"plain", `"tableIndexConfig":{}`},
		{"indexes", `"tableIndexConfig":{"fstIndexColumns":` + list + `,"textIndexColumns":` + list + `,"invertedIndexColumns":` + list + `}`},
		{"note", `"metadata":{"customConfigs":{"password":"abc","note":"` + strings.Repeat("x", 800_000) + `"}}`},
	} {
		tab := &pb.Table{Id: 1, Name: "t", Schema: wide}
		var err error
		if tab.ConfigJson, tab.Secrets, err = redact.HideSecrets([]byte(`{"tableName":"t","tableType":"OFFLINE",` + c.config + `}`)); err != nil {
			b.Fatal(err)
		}
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				if _, err := DecodeTable(tab); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
