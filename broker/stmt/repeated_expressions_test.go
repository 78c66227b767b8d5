package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestVolatileSubqueriesAreNotMerged(t *testing.T) {
	testengine.RunScript(t, `
		create table one as select 1 n
		select sum((select random())) = sum((select random())) from one => f
		select max((select random())) over () = max((select random())) over () from one => f
		select distinct on ((select random() + n)) n from one order by (select random() + n) => 1
		select array_agg(distinct (select random() < n) order by (select random() < n)) from one => {t}
		select count(*) from (select distinct (select random()) from one order by (select random())) s => 1
		select count(*) from (select (select random() + n) from one group by (select random() + n)) s => 1
	`)
}

const volatileOperandTables = `
	create sequence s
	create table t (a int, b int)
	insert into t values (1, 1), (2, 2), (3, 3)
`

func TestVolatileOperandsAreEvaluatedOnce(t *testing.T) {
	testengine.RunScript(t, volatileOperandTables+`
		select nextval('s') in ((select 2), (select 3)) => f
		select to_jsonb(nextval('s')) in ('"a"', '3') => f
		select (date '2020-01-01' + nextval('s')::int, interval '1 day') overlaps (date '2020-01-05', date '2020-02-01') => f
		select (json_populate_record(null::t, json_build_object('a', nextval('s')))).a => 4
		select * from json_populate_record(null::t, json_build_object('a', nextval('s'))) => 5|
		select row(nextval('s'), a) from t where a = 1 order by 1 => (6,1)
		select row(nextval('s'), 0) from t order by row(nextval('s'), 0) desc => (9,0) (8,0) (7,0)
		select to_jsonb(nextval('s')) from t order by 1 desc => 12 11 10
		select distinct on (1) row(nextval('s'), 0) from t order by 1 => (13,0) (14,0) (15,0)
		select (json_populate_record(null::t, json_build_object('b', nextval('s')))).* => |17
		set dialect = pinot
		select array[nextval('s')] in (0.5, 19) => f
		select currval('s') => 18
	`)
}

func TestVolatileOperandsThatWouldBeRepeatedAreRejected(t *testing.T) {
	testengine.RunScript(t, volatileOperandTables+`
		select json_populate_record(null::t, json_build_object('a', nextval('s'))) => 0A000
		select (row(jsonb_populate_record(null::t, to_jsonb(row(random()))))).f1 => 0A000
		select ('(' || nextval('s') || ',1)')::t => 0A000
		select rank(0.5) within group (order by random()) from t => 0A000
		select cume_dist(2) within group (order by a) filter (where random() < 0.5) from t => 0A000
		select avg(nextval('s') * interval '1s') from t => 0A000
		select avg(a * interval '1s'), sum(random()) >= 0 from t => 00:00:02|t
		select count(*) from t l asof join t r on l.b = r.b and l.a + random() >= r.a tolerance 1 => 0A000
		set dialect = pinot
		select minmaxrange(random()) from t => 0A000
		select funnelcount(steps(random() < 0.5), correlate_by(a)) from t => 0A000
		select lookup('t', 'b', 'a', nextval('s')) => 0A000
	`)
}
