package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestExplainWrites(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key)
		explain (costs off) insert into t values (1) on conflict do nothing => Insert on t Conflict Resolution: NOTHING -> Result
		select count(*) from t => 0
		prepare p as insert into t values ($1)
		explain analyze execute p(5)
		select k from t => 5
	`)
}
