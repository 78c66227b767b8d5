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
		alter table c add x int => 55006
		rollback
		set constraints missing deferred => 42704
		set constraints p_pkey deferred => 42809
		select count(*) from c => 1
	`)
}

func TestDeferredForeignKeySurvivesDDL(t *testing.T) {
	const changes = `
		begin
		insert into c values (7)
		create table unrelated (k int)
		alter table p add v int
		alter table p rename k to id
		alter table p rename to parent
		alter table c rename k to parent_id
		alter table c rename constraint c_k_fkey to renamed
		alter table c rename to child`
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (k int references p deferrable initially deferred)`+changes+`
		commit => 23503
		begin
		insert into c values (7)
		drop table p cascade
		set constraints all immediate
		rollback`+changes+`
		insert into parent values (7)
		commit => COMMIT
	`)
}

func TestForeignKeyIsCheckedAfterAllCTEs(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (k int references p)
		with x as (insert into c values (1)) insert into p values (1) => INSERT 0 1
		with x as (insert into c values (2)) insert into p values (3) => 23503
		with x as (delete from p) select 1 => 23503
		with x as (delete from p returning k) insert into p select k from x => INSERT 0 1
		begin
		with x as (update p set k = 4) update c set k = 4 => UPDATE 1
		with x as (insert into c values (5)) select 1 => 23503
		rollback
		with x as (delete from p) delete from c => DELETE 1
		select (select count(*) from p), count(*) from c => 0|0
	`)
}

func TestUpdateKeepsKeyThatViolatesNotValid(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (id int primary key, k bigint default 1, v int)
		insert into p values (1)
		insert into c values (1, 1, 0), (2, 8, 0), (3, 9, 0), (4, 5000000000, 0), (5, 6000000000, 0)
		alter table c add foreign key (k) references p on delete set default not valid
		update c set id = id, k = k, v = 1 => UPDATE 5
		update c set k = 8, v = 2 where id = 2 => UPDATE 1
		update c set k = 8 where id in (2, 3) => 23503
		update c set k = 8 where id = 1 => 23503
		insert into c values (2, 8, 3) on conflict (id) do update set k = excluded.k, v = excluded.v => INSERT 0 1
		insert into c values (2, 8, 3), (6, 8, 3) on conflict (id) do update set v = 4 => 23503
		merge into c using (values (3)) s (n) on id = n when matched then update set v = 5 => MERGE 1
		update c set k = 17 - k where id in (2, 3) => 23503
		insert into c values (2, 9, 0), (3, 8, 0) on conflict (id) do update set k = excluded.k => 23503
		merge into c using (values (2), (3)) s (n) on id = n when matched then update set k = 17 - k => 23503
		merge into c using (values (2), (7)) s (n) on id = n when matched then delete when not matched then insert values (n, 8, 0) => 23503
		create table latest (id int primary key, k int, v int) with (mode = upsert)
		insert into latest values (1, 8, 0), (2, 9, 0)
		alter table latest add foreign key (k) references p not valid
		insert into latest values (1, 8, 1) => INSERT 0 1
		insert into latest values (1, 9, 1), (2, 8, 1) => 23503
		delete from p => 23503
		create table tree (k int primary key, parent int)
		insert into tree values (1, 1), (2, 9)
		alter table tree add foreign key (parent) references tree not valid
		update tree set k = k, parent = parent => UPDATE 2
		update tree set k = k + 10, parent = parent => 23503
	`)
}
