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

func TestJSONPathIsChargedForItsStack(t *testing.T) {
	testengine.RunScript(t, `
		set memory_limit = '8MB'
		select jsonb_path_exists(to_jsonb(n), ('$' || repeat('[*]', 5000))::jsonpath) from generate_series(1, 2) n => t t
		select jsonb_path_exists(to_jsonb(n), ('$' || repeat('[*]', 10000))::jsonpath) from generate_series(1, 2) n => 53200
	`)
}
