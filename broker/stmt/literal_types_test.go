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
