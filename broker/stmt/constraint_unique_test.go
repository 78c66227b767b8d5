package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestKeysCompareByValue(t *testing.T) {
	testengine.RunScript(t, `
		create table t (f float8 unique, n numeric unique, c char(3) unique, a text, b text, unique (a, b))
		insert into t (f, n, c) values (0, 1.0, 'a'), ('NaN', 2, 'A')
		insert into t (f) values ('-0') => 23505
		insert into t (f) values ('NaN') => 23505
		insert into t (n) values (1.00) => 23505
		insert into t (n) values (3.0), (3.00) => 23505
		insert into t (c) values ('a ') => 23505
		insert into t (a, b) values ('ab', 'c'), ('a', 'bc'), ('', 'abc') => INSERT 0 3
	`)
}

func TestKeysInTransaction(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key)
		insert into t values (1)
		begin
		delete from t
		insert into t values (1), (2)
		savepoint s
		insert into t values (3)
		insert into t values (2) => 23505
		rollback to s
		insert into t values (3)
		commit
		select k from t order by k => 1 2 3
	`)
}

func TestPartialUniqueIndex(t *testing.T) {
	testengine.RunScript(t, `
		create table t (name text, active bool)
		insert into t values ('a', true), ('A', false)
		create unique index i on t (lower(name)) => 23505
		create unique index i on t (lower(name)) where active
		insert into t values ('A', true) => 23505
		insert into t values ('b', true), ('B', true) => 23505
		insert into t values ('a', null), (null, true), (null, true) => INSERT 0 3
		update t set active = true where name = 'A' => 23505
		update t set name = upper(name) where active => UPDATE 3
		drop index i
		insert into t values ('A', true) => INSERT 0 1
	`)
}
