package stmt_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

// Storing an expression takes several times the memory of its syntax tree.
func TestPrintingAnExpressionIsCharged(t *testing.T) {
	testengine.RunScript(t, strings.ReplaceAll(`
		create table t (n int)
		set memory_limit = '16MB'
		create temp table u (n int check (LONG is not null)) => 53200
		alter table t add check (LONG is not null) => 53200
		create unique index on t ((LONG)) => 53200
		insert into t values (1) on conflict (n) where LONG is null do nothing => 53200
		set memory_limit = '1MB'
		create temp table u (n int check (n > 0))
	`, "LONG", "array[n"+strings.Repeat(",n+n", 4000)+"]"))
}

// Expressions are printed one at a time, so many small ones need no more memory than one.
func TestWideTableIsNotChargedForPrinting(t *testing.T) {
	columns := make([]string, 300)
	for i := range columns {
		columns[i] = fmt.Sprintf("c%d varchar(20) not null default 'x'", i)
	}
	testengine.RunScript(t, `
		set memory_limit = '1MB'
		create table t (`+strings.Join(columns, ",")+`)
	`)
}

// The statements are short, but parse the table's whole config.
func TestChangingATableIsChargedForItsConfig(t *testing.T) {
	testengine.RunScript(t, strings.ReplaceAll(`
		create table t (n int) with (config = '{"metadata": {"customConfigs": {"a": [LIST, LIST, LIST, LIST]}}}')
		create table small (n int)
		set memory_limit = '1MB'
		alter table t add m int => 53200
		create index on t (n) => 53200
		alter table small add m int
	`, "LIST", "[{}"+strings.Repeat(",{}", 4000)+"]"))
}

// Listing a table's options parses its config. That memory must count toward the statement's memory_limit.
func TestListingTableOptionsIsChargedForTheConfig(t *testing.T) {
	testengine.RunScript(t, strings.ReplaceAll(`
		create table t (n int) with (config = '{"metadata": {"customConfigs": {"a": [LIST, LIST, LIST, LIST]}}}')
		create table small (n int)
		set memory_limit = '1MB'
		show create table t => 53200
		select count(reloptions) from pg_class => 53200
		select reloptions from pg_class where relname = 't' => 53200
		show create table small
		select relname from pg_class where relkind = 'r'
	`, "LIST", "[{}"+strings.Repeat(",{}", 4000)+"]"))
}
