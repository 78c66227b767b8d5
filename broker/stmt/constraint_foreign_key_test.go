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

func TestDeferredForeignKey(t *testing.T) {
	testengine.RunScript(t, `
		create table u (k int unique deferrable) => 0A000
		create table u (k int, primary key (k) deferrable initially deferred) => 0A000
		create table u (k int not null deferrable) => 42601
		create table p (k int primary key)
		create table c (k int references p deferrable initially deferred, j int, foreign key (j) references p deferrable)
		select conname, condeferrable, condeferred from pg_constraint where conname like 'c\_%' order by 1 => c_j_fkey|t|f c_k_fkey|t|t
		insert into c values (1) => 23503
		begin
		insert into c values (1), (2)
		insert into p values (1)
		delete from c where k = 2
		delete from p
		insert into p values (1)
		commit => COMMIT
		begin
		delete from p
		commit => 23503
		begin
		insert into c values (1, 5) => 23503
		rollback
		begin
		set constraints c_j_fkey deferred
		insert into c values (1, 5)
		savepoint s
		insert into p values (5)
		set constraints all immediate
		rollback to s
		commit => 23503
		begin
		insert into c values (7)
		alter table c rename k to renamed => 23503
		rollback
		set constraints missing deferred => 42704
		set constraints p_pkey deferred => 42809
		select count(*) from c => 1
	`)
}
