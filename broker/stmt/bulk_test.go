package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCopy(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int primary key, v text, d int default 9)
		copy t (v, k) from stdin (format csv, header) where k < 3 << v,k;"a,b",1;,2;x,3; => COPY 2
		copy t from stdin (delimiter ',') << 3,\x41,\N => COPY 1
		copy t from stdin (format csv) << 4,a,1;1,b,1; => 23505
		copy t from stdin (format csv) << 4,a; => 22P04
		copy t to stdout (format csv) => 1,"a,b",9 2,,9 3,A,
		copy (delete from t where k = 2 returning v) to stdout => \N
		copy t to stdout (quote '"') => 0A000
	`)
}
