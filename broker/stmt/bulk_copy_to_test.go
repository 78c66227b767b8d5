package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestOutputQuoting(t *testing.T) {
	testengine.RunScript(t, `
		copy (select null, '', 'a"b', 'a,b') to stdout (format csv) => ,"","a""b","a,b"
		copy (select null, 'NA') to stdout (format csv, null 'NA') => NA,"NA"
		copy (select 1 a, 2 b, null c) to stdout (format csv, force_quote (a, c)) => "1",2,
		copy (select '"\') to stdout (format csv, escape '\') => "\"\\"
		copy (select '\.') to stdout (format csv) => "\."
		copy (select null, '\N', e'a\n\t', 'a,b') to stdout (delimiter ',') => \N,\\N,a\n\t,a\,b
		copy (select e'a\tb') to stdout => a\tb
		create temp table t (a int)
		copy (delete from t) to stdout => 0A000
	`)
}
