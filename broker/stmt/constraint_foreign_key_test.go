package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCompositeForeignKey(t *testing.T) {
	testengine.RunScript(t, `
		create table p (a int, b text, primary key (a, b))
		create table c (x text, y bigint, foreign key (x, y) references p (b, a))
		insert into p values (1, 'a'), (2, 'b')
		insert into c values ('a', 1), ('a', 1), ('z', null), (null, 9) => INSERT 0 4
		insert into c values ('b', 2), ('a', 2) => 23503
		insert into c values ('a', 4294967297) => 23503
		update c set y = 1 where x = 'z' => 23503
		update c set x = 'b', y = 2 where y = 1 => UPDATE 2
		begin
		insert into p values (3, 'c')
		insert into c values ('c', 3)
		delete from p where a = 1
		insert into c values ('a', 1) => 23503
		rollback
	`)
}

func TestSelfReferenceSeesRowsOfStatement(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, parent int references t)
		insert into t values (1, 2), (2, 2), (3, null) => INSERT 0 3
		insert into t values (4, 5) => 23503
		update t set k = 4, parent = 3 where k = 3 => 23503
		update t set parent = k where k = 3 => UPDATE 1
		update t set k = k, parent = parent => UPDATE 3
		update t set k = k + 10, parent = parent + 10 => UPDATE 3
		delete from t => DELETE 3
	`)
}

func TestNarrowReferencedColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table p (v varchar(2) unique, n numeric(3,1) unique, c char(3) unique)
		create table c (v text references p (v), n numeric references p (n), c char(5) references p (c))
		insert into p values ('ab', 1.5, 'a')
		insert into c values ('ab', 1.500, 'a') => INSERT 0 1
		insert into c (v) values ('ab'), ('abc') => 23503
		insert into c (n) values (1.51) => 23503
	`)
}
