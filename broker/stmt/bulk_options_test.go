package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestInvalidOptions(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (a int, b text)
		copy t to stdout (other) => 42601
		copy t to stdout (format csv, format csv) => 42601
		copy t to stdout (format xml) => 22023
		copy t to stdout (format parquet) => 0A000
		copy t to stdout (format binary, delimiter ',') => 42601
		copy t to stdout (delimiter 'ab') => 0A000
		copy t to stdout (delimiter 'a') => 22023
		copy t to stdout (delimiter e'\n') => 22023
		copy t to stdout (null e'\r') => 22023
		copy t to stdout (format csv, quote ',') => 22023
		-- PostgreSQL 15 rejects the next six with other SQLSTATEs.
		copy t to stdout (format binary, header) => 42601
		copy t to stdout (format csv, null 'a,b') => 22023
		copy t to stdout (format csv, force_null (b)) => 22023
		copy t to stdout (header match) => 22023
		copy t (a) to stdout (format csv, force_quote (b)) => 42703
		copy t from stdin (format csv, force_quote *) => 22023

		copy t (c) from stdin => 42703
		copy t (a, a) from stdin => 42701
		copy t to '/file' => 42501
	`)
}
