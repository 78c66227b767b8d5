package status

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
)

func TestTableQuota(t *testing.T) {
	a := &Accountant{Cluster: &proposer.Proposer{}}
	tab := &pb.Table{
		Id: 1, Name: "t", Type: "OFFLINE", SchemaVersion: 1,
		Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`),
		ConfigJson: []byte(`{"tableName":"t","tableType":"OFFLINE","quota":{"storage":"1K"}}`),
	}
	if err := a.CheckQuota(tab, 1024); err != nil {
		t.Fatal(err)
	}
	if err := a.CheckQuota(tab, 1025); err == nil || !strings.Contains(err.Error(), "storage quota exceeded") {
		t.Errorf("one byte over the quota: %v", err)
	}
}
