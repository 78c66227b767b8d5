package stmt_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestIndexNamesBeyondNine(t *testing.T) {
	testengine.RunScript(t, "create table t (a int)\n"+strings.Repeat("create index on t (a)\n", 12)+
		"select indexname from pg_indexes where indexname like 't_a_idx__' order by 1 => t_a_idx10 t_a_idx11")
}
