package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestLockTable(t *testing.T) {
	s := openSession(t, testengine.New(t).Engine(session.Config{}), session.Options{})
	f := func(text, code string) {
		t.Helper()
		if _, err := ask(s, text); (err != nil || code != "") && sqlerr.Code(err) != code {
			t.Errorf("%s: %v, want %s", text, err, code)
		}
	}
	f("lock table events in access share mode", sqlerr.NoActiveTransaction)
	f("begin", "")
	f("lock table pg_catalog.pg_class in access share mode", "")
	f("lock nowhere in row share mode", sqlerr.UndefinedTable)
	f("rollback", "")
}
