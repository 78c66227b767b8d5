package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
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

// A statement returns what PostgreSQL's row-by-row evaluation would, or is rejected.
func TestSequenceCallOrder(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s
		create sequence other
		select nextval('s'), currval('s'), lastval(), currval('s') => 1|1|1|1
		select currval('s'), nextval('s') => 1|2
		select setval('s', nextval('s') + 7) => 10
		select max(a), min(b), max(b) from (select nextval('other') a, currval('s') b from generate_series(1, 5)) x => 5|10|10
		select min(currval('s')) from (select nextval('s')) x, generate_series(1, 5) => 11
		select sum(setval(q, nextval(q))) from unnest('{s,other}'::regclass[]) q => 18
		select nextval('s'), currval('s') from generate_series(1, 5) => 0A000
		select currval('s'), nextval('s') from generate_series(1, 5) => 0A000
		select nextval('s'), lastval() from generate_series(1, 5) => 0A000
		select lastval(), nextval('other') from generate_series(1, 5) => 0A000
		select setval('s', g), nextval('s') from generate_series(1, 5) g => 0A000
		select setval('s', g), currval('s') from generate_series(1, 5) g => 0A000
		select currval('s') from generate_series(1, 5) where nextval('s') > 0 => 0A000
		select case when g = 3 then nextval('s') end, currval('s') from generate_series(1, 5) g => 0A000
		select (select nextval('s') where g > 0), (select currval('s') where g > 0) from generate_series(1, 5) g => 0A000
		create table t (id serial, v int)
		insert into t (v) values (1), (2) returning currval('t_id_seq') => 0A000
	`)
}

func TestCurrentValueBelongsToSequence(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s
		create sequence other
		select setval('other', 50) => 50
		select lastval() => 55000
		select nextval('s'), setval('other', 70), lastval() => 1|70|1
		alter sequence s rename to renamed
		select currval('renamed') => 1
		drop sequence renamed
		select lastval() => 55000
		begin
		create sequence s start 7
		select currval('s') => 55000
		rollback
		begin
		create sequence s start 7
		select nextval('s') => 7
		commit
		select currval('s') => 7
	`)
}

func TestNextValueFollowsOrderAndLimit(t *testing.T) {
	testengine.RunScript(t, `
		create sequence s
		create table t (k int, v text)
		insert into t values (1, 'c'), (2, 'a'), (3, 'b')
		select nextval('s') from generate_series(1, 10000) limit 2 => 1 2
		select currval('s') => 2
		select k, nextval('s') from t order by v => 2|3 3|4 1|5
		select nextval('s'), v from t order by 2 desc, k + 1 limit 1 => 6|c
		select nextval('s') from t limit 1 => 7
		select nextval('s'), currval('s') from t order by k limit 1 => 8|8
		select nextval('s') from t order by 1 desc limit 1 => 11
		select k, count(*), (select nextval('s') + k) from t group by k order by k desc limit 2 => 3|1|15 2|1|15
		select setval('s', k) from t order by k desc limit 1 => 3
		select currval('s') => 3
	`)
}

func TestRangesOfDroppedSequencesAreDeleted(t *testing.T) {
	e := testengine.NewWritable(t, session.Config{})
	s := openSession(t, e, session.Options{})
	mustAsk(t, s, "create sequence kept")
	mustAsk(t, s, "select nextval('kept')")
	for range 50 {
		for _, text := range []string{"create sequence s", "select nextval('s')", "drop sequence s"} {
			mustAsk(t, s, text)
		}
	}
	if n := session.CachedSequences(e); n > 10 {
		t.Errorf("the broker keeps %d ranges", n)
	}
	if got := mustAsk(t, s, "select nextval('kept')"); got != "2" {
		t.Errorf("the remaining sequence has skipped to %s", got)
	}
}
