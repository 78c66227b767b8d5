package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCascade(t *testing.T) {
	testengine.RunScript(t, `
		create table a (k int primary key)
		create table b (k int primary key references a on delete cascade on update cascade)
		create table c (k int references b on delete cascade on update cascade)
		insert into a values (1), (2)
		insert into b values (1), (2)
		insert into c values (1), (1), (2), (null)
		update a set k = k * 10 => UPDATE 2
		select coalesce(k, 0) from c order by 1 => 0 10 10 20
		delete from a where k = 10 => DELETE 1
		insert into a values (20) on conflict (k) do update set k = 30 => 0A000
		merge into a using (values (20)) s (n) on k = n when matched then delete => 0A000
		select count(*), count(k) from c => 2|1
	`)
}

func TestCascadeWithinTable(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, parent int references t on delete cascade)
		insert into t values (1, 3), (2, 1), (3, 2), (4, 4)
		delete from t where k = 1 => DELETE 1
		select k from t => 4
		begin
		insert into t values (5, 6), (6, 5)
		delete from t where k = 5 => DELETE 1
		commit
		select k from t => 4
	`)
}

func TestSetNullAndSetDefault(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (id int, k int default 0 references p on delete set default on update set null)
		insert into p values (0), (1), (2)
		insert into c values (1, 1), (2, 2)
		update p set k = k
		select * from c order by id => 1|1 2|2
		delete from p where k = 1
		update p set k = 3 where k = 2
		delete from p where k = 0 => 23503
		select * from c order by id => 1|0 2|
	`)
}

func TestRestrictAndNoAction(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key, v int)
		create table c (lax int references p, strict int references p on update restrict)
		insert into p values (1), (2)
		insert into c values (2, null)
		delete from p => 23503
		update p set k = k + 10 => 23503
		-- NO ACTION lets another row take over the key.
		update p set k = 3 - k => UPDATE 2
		update c set lax = null, strict = 2
		update p set k = 5 where k = 2 => 23503
		update p set k = 3 - k => 23503
		update p set k = k, v = 1 => UPDATE 2
		delete from p where k = 1 => DELETE 1
	`)
}

func TestRestrictIsNeverDeferred(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table c (k int references p on delete restrict deferrable initially deferred)
		select confdeltype, confupdtype from pg_constraint where conname = 'c_k_fkey' => r|a
		select pg_get_constraintdef(oid) like '% ON DELETE RESTRICT DEFERRABLE%' from pg_constraint where conname = 'c_k_fkey' => t
		select delete_rule from information_schema.referential_constraints where constraint_name = 'c_k_fkey' => RESTRICT
		begin
		insert into c values (1)
		insert into p values (1)
		update p set k = 2
		update p set k = 1
		commit => COMMIT
		begin
		delete from p => 23503
		rollback
		create table tree (k int primary key, parent int references tree on delete restrict on update restrict)
		insert into tree values (1, null), (2, 1)
		update tree set k = k + 10 => 23503
		delete from tree where k = 1 => 23503
		delete from tree => DELETE 2
	`)
}

func TestCascadeCycleAcrossTables(t *testing.T) {
	testengine.RunScript(t, `
		create table a (k int primary key)
		create table b (k int primary key references a on delete cascade)
		insert into a values (1), (2)
		insert into b values (1), (2)
		alter table a add foreign key (k) references b on delete cascade
		delete from a where k = 1 => DELETE 1
		select * from a, b => 2|2
	`)
}

func TestNarrowReferencingColumn(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k bigint primary key)
		create table c (k int references p)
		insert into p values (1), (4294967296)
		insert into c values (1)
		delete from p => 23503
		create table names (k text primary key)
		create table uses (k varchar(2) references names on delete cascade on update cascade)
		insert into names values ('ab'), ('abc')
		insert into uses values ('ab')
		delete from names where k = 'abc' => DELETE 1
		select k from uses => ab
		update names set k = 'xyz' => 22001
	`)
}

func TestUpdateCascadesToItsOwnRows(t *testing.T) {
	testengine.RunScript(t, `
		create table t (k int primary key, parent int references t on update cascade)
		insert into t values (1, 1), (2, 1), (3, null)
		update t set k = 10, parent = 1 where k = 1 => UPDATE 1
		update t set k = 30, parent = 3 where k = 3 => UPDATE 1
		update t set k = k + 100, parent = parent => UPDATE 3
		update t set k = 5, parent = 6 where k = 130 => 23503
		insert into t values (130) on conflict (k) do update set k = 5, parent = 130 => 0A000
		select * from t order by k => 102|110 110|110 130|130
	`)
}

func TestReferenceToCharIgnoresTrailingSpaces(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k char(3) primary key)
		create table c (k text references p on update cascade)
		insert into p values ('a')
		insert into c values ('a '), ('a     ') => INSERT 0 2
		insert into c values ('a  b') => 23503
		delete from p => 23503
		update p set k = 'b'
		select k from c => b b
	`)
}

func TestCascadeIgnoresReferencesFromDeletedRows(t *testing.T) {
	testengine.RunScript(t, `
		create table teams (k int primary key, captain int)
		create table players (k int primary key, team int references teams on delete cascade)
		insert into teams values (1, 1), (2, 2), (3, 2)
		insert into players values (1, 1), (2, 2)
		alter table teams add foreign key (captain) references players
		delete from teams where k = 1 => DELETE 1
		delete from teams where k = 2 => 23503
		select k from players => 2
	`)
}

func TestUpsertModeKeepsReferencedKeys(t *testing.T) {
	testengine.RunScript(t, `
		create table p (id int primary key, u text unique, w text unique, n int) with (mode = upsert)
		create table c (id int references p, u text references p (u), w text references p (w) on update cascade)
		insert into p values (1, 'a', 'x', 1), (2, 'b', 'y', 1)
		insert into c values (1, 'a', 'x')
		insert into p values (1, 'a', 'x', 2), (2, 'c', 'z', 2) => INSERT 0 2
		insert into p values (1, 'd', 'x', 3) => 23503
		insert into p values (1, 'a', 'w', 3) => 0A000
		select * from p order by id => 1|a|x|2 2|c|z|2
	`)
}
