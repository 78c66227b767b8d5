package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestSequenceFunctions(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s increment 2 maxvalue 1000
		select currval('s') => 55000
		select nextval('s') => 1
		select count(distinct v), max(v) from (select nextval('s') v from generate_series(1, 100)) x => 100|201
		select currval('s'), lastval() => 201|201
		select setval('s', 999) => 999
		select nextval('s') => 2200H
		alter sequence s restart
		select nextval('s') => 1
		discard sequences
		select lastval() => 55000
		begin read only
		select nextval('s') => 25006
	`)
}
