package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/security/keyring/keyfake"
)

const visitsTable = `{"tableName":"visits",
 "schema":{"schemaName":"visits","dimensionFieldSpecs":[{"name":"who","dataType":"STRING"}]},
 "offline":{"tableName":"visits","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},
  "tableIndexConfig":{"segmentPartitionConfig":{"columnPartitionMap":{"who":{"functionName":"Murmur","numPartitions":4}}}}}}`

// A loaded file is split by partition, so a key lookup reads one segment.
func TestLoadedPartitionsArePruned(t *testing.T) {
	t.Parallel()
	t.Run("clear", func(t *testing.T) { checkPruned(t, newBatchCluster(t)) })
	t.Run("encrypted", func(t *testing.T) {
		kms := keyfake.Start(t, "cluster")
		checkPruned(t, newBatchClusterWith(t, func(cfg *Config) {
			cfg.Encryption.Config = keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: kms.URL}
		}))
	})
}

func checkPruned(t *testing.T, c *batchCluster) {
	c.do("POST", "/tableConfigs", []byte(visitsTable), nil)
	var csv strings.Builder
	csv.WriteString("who\n")
	for i := range 400 {
		fmt.Fprintf(&csv, "user%d\n", 100+i%200)
	}
	uploadCSV(t, c.Addr("controller-addr"), "visits_OFFLINE", csv.String())
	c.eventually("SELECT count(*) FROM visits", 400)
	for i := 200; i < 210; i++ { // keys that min/max statistics cannot prune
		var res struct {
			Pruned int64 `json:"numSegmentsPrunedByBroker"`
			Table  struct {
				Rows [][]int64 `json:"rows"`
			} `json:"resultTable"`
		}
		c.do("POST", "/sql", fmt.Appendf(nil, `{"sql":"SELECT count(*) FROM visits WHERE who = 'user%d'"}`, i), &res)
		if res.Pruned != 3 || fmt.Sprint(res.Table.Rows) != "[[2]]" {
			t.Errorf("user%d: %+v", i, res)
		}
	}
}
