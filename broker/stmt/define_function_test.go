package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestFunctionDefinitions(t *testing.T) {
	testengine.RunScript(t, `
		create function f(a int, b int default 10) returns int language sql as 'select a + $2'
		create function f(a text) returns table (x text) language sql as 'select a union all select a'
		select f(1), f(1, 2) => 11|3
		select x from f('a'::text) => a a
		create function f(a int, b int) returns int language sql as 'select 1' => 42723
		create function g() returns int language sql as 'select missing' => 42703
		create function g(a int default 1, b int) returns int language sql as 'select 1' => 42P13
		create function g() returns int language plpgsql as 'begin end' => 0A000
		create or replace function f(a int, b int default 10) returns date language sql as 'select current_date' => 42P13
		create or replace function f(a text) returns table (x text) language sql as 'select a'
		create function g() returns int language sql as 'select' => 42P13
		create function g() returns int language sql as 'select 1, 2' => 42P13
		create function g(a int, a int) returns int language sql as 'select 1' => 42P13
		drop function f => 42725
		drop function f(date) => 42883
		drop function f(text)
		drop function f
		select f(1) => 42883
	`)
}
