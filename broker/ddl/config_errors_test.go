package ddl_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/ddl"
)

func TestInSQLTerms(t *testing.T) {
	f := func(fault, want string) {
		t.Helper()
		if got := ddl.InSQLTerms("table config: " + fault); got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
	f(`tableIndexConfig.streamConfigs["stream.kafka.topic.name"]: is missing`, "stream.topic: is missing")
	f(`tableIndexConfig.streamConfigs["stream.s3.topic.name"]: is missing`, "stream.path: is missing")
	f(`upsertConfig.deleteRecordColumn: column "STRING" is STRING`, `deleted_by: column "STRING" is TEXT`)
	f("tableIndexConfig.starTreeIndexConfigs[1].dimensionsSplitOrder: x", "keys of a live materialized view or star-tree: x")
	f("upsertConfig.metadataTTL: is negative", "upsertConfig.metadataTTL: is negative")
}
