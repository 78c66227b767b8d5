package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestSequenceOptions(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s increment 0 => 22023
		create sequence s minvalue 5 maxvalue 4 => 22023
		create sequence s start 0 => 22023
		create sequence s as smallint maxvalue 40000 => 22023
		create sequence s as text => 22023
		create sequence s cache 0 => 22023
		create sequence s start 1 start 2 => 42601
		create sequence s start 3 increment 2 maxvalue 5
		select nextval('s'), nextval('s') => 3|5
		select nextval('s') => 2200H
		alter sequence s cycle
		select nextval('s') => 1
		alter sequence s restart with 4
		select nextval('s') => 4
		alter sequence s restart with 6 => 22023
		create sequence down increment -1
		select nextval('down') => -1
	`)
}

func TestSequenceDependencies(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s
		create table t (a bigint default nextval('s'), b serial)
		drop sequence s => 2BP01
		alter table t drop b
		select nextval('t_b_seq') => 42P01
		alter sequence s owned by t.missing => 42703
		alter sequence s owned by t.a
		drop table t
		select nextval('s') => 42P01
	`)
}
