package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestJSONKeysHaveTheFormatOfValues(t *testing.T) {
	testengine.RunScript(t, `
		set datestyle = german
		select json_build_object(date '2020-01-02', 1, true, 2) => {"2020-01-02" : 1, "true" : 2}
		select jsonb_object_agg(timestamp '2020-01-02', 1) => {"2020-01-02T00:00:00": 1}
	`)
}
