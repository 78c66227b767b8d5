package pinotconf

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestPartitionConfig(t *testing.T) {
	f := func(partition, want string) {
		t.Helper()
		cfg, _, _, _, err := ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"segmentPartitionConfig":{"columnPartitionMap":` +
			partition + `}}}`))
		if err == nil {
			err = Validate(cfg, &schema.Schema{Fields: []schema.Field{
				{Name: "id", Type: schema.Int64}, {Name: "x", Type: schema.Float64}, {Name: "s", Type: schema.Text},
			}})
		}
		if got := errorText(err); got != want {
			t.Errorf("%s: %s\nwant %s", partition, got, want)
		}
	}
	const path = "tableIndexConfig.segmentPartitionConfig"
	f(`{"id":{"functionName":"Modulo","numPartitions":4},"s":{"functionName":"Murmur","numPartitions":4}}`, "")
	f(`{"id":{"functionName":"Murmur3","numPartitions":4}}`,
		path+`.columnPartitionMap.id.functionName: "Murmur3" is not supported; use Murmur, Modulo or HashCode`)
	f(`{"id":{"functionName":"Murmur","numPartitions":1000000}}`, path+".columnPartitionMap.id.numPartitions: must be from 1 to 100000")
	f(`{"x":{"functionName":"Murmur","numPartitions":4}}`, path+`: the partition function does not support column "x" of type DOUBLE`)
	f(`{"s":{"functionName":"Modulo","numPartitions":4}}`, path+`: the partition function does not support column "s" of type STRING`)
	f(`{"nix":{"functionName":"Modulo","numPartitions":4}}`, path+`: column "nix" does not exist in the schema`)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
