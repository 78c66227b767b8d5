package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

// An untyped literal takes the type of the other operand, but not its length or scale.
func TestLiteralsAreNotTruncatedToColumnTypes(t *testing.T) {
	testengine.RunScript(t, `
		create table t (v varchar(2)[], n numeric(6,2)[], c char(2)[], s varchar(2))
		insert into t values ('{ab}', '{1.25}', '{a}', 'ab')
		delete from t where v @> '{abc}' => DELETE 0
		select v && '{abc}', v = '{abc}', n < '{1.251}', v || '{abc}', array_cat(n, '{1.251}') from t => f|f|t|{ab,abc}|{1.25,1.251}
		select v && '{ab}', n = '{1.250}', c @> '{a}', c @> '{"a x"}' from t => t|t|t|f
		select lag(s, 1, 'abc') over (), lead(n[1], 1, '1.251') over () from t => abc|1.251
		set dialect = pinot
		select count(*) from t where v in ('abc') or v between 'abc' and 'abd' or n in ('1.251') or n between '1.251' and '2' => 0
		select count(*) from t where v in ('ab') and v between 'a' and 'abc' and n in ('1.25') and n between '1.249' and '2' and c between 'a' and 'a' => 1
	`)
}

func TestValuesAreNotTruncatedToOtherTypes(t *testing.T) {
	testengine.RunScript(t, `
		create table t (v varchar(2), n numeric(4,2))
		insert into t values ('ab', 1.25), ('ab', 1.3)
		with recursive r(v, n, i) as (select max(v), min(n), 0 from t union all select v || 'c', n * 1.1, i + 1 from r where i < 2) select v, n from r => ab|1.25 abc|1.375 abcc|1.5125
		prepare q(varchar(2), numeric(4,2)) as select $1, $2
		execute q('abcdef', 1.255) => abcdef|1.255
		insert into t select * from json_populate_record(null::t, '{"v": "abc"}') => 22001
		select * from jsonb_to_record('{"x": "ab  ", "y": "10"}') r(x varchar(2), y bit(2)) => ab|10
		select * from jsonb_to_record('{"y": "101"}') r(y bit(2)) => 22026
		create function rounded() returns setof int language sql as $$ select distinct n from t $$
		select * from rounded() => 1 1
		create function smallest() returns setof text language sql as $$ select 9 union select 10 order by 1 limit 1 $$
		select * from smallest() => 9
	`)
}

func TestCommonTypeOfUsingAndCase(t *testing.T) {
	testengine.RunScript(t, `
		select k / 2 = 0.5 from (select 1.0 k) a right join (select 1 k) b using (k) => t
		select length(case when false then 'a'::char(2) else 'a '::text end), length(case when false then 'a'::text else 'a'::char(2) end) => 2|1
	`)
}

func TestJSONCannotBeForged(t *testing.T) {
	testengine.RunScript(t, `
		select json_agg_items(array['[[{']) => 42883
		select * from json_agg_items(array['[[{']) => 42883
		select json_agg(1) => [1]
		set dialect = pinot
		select jsonAggItems(array['[[{']) => 42883
	`)
}
