package testengine

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// repeated lists n copies of item, in which # stands for the number of the copy.
func repeated(n int, item, separator string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", fmt.Sprint(i))
	}
	return strings.Join(items, separator)
}

// overloads returns statements that create 125 functions with the name f.
func overloads() string {
	var list []string
	types := []string{"int", "text", "bool", "date", "uuid"}
	for i := range 125 {
		list = append(list, fmt.Sprintf("create function f(%s, %s, %s) returns int language sql as 'select 1'", types[i%5], types[i/5%5], types[i/25]))
	}
	return strings.Join(list, ";")
}

func TestDDLDoesNotPayForStoredDefinitions(t *testing.T) {
	list := repeated(5000, "#", ",")
	c := newCancelingCluster(t, "create table small (id serial); create table big (a int check (a in ("+list+")), b int);"+
		"create view v as select greatest("+list+"); set memory_limit = '1MB'")
	runtime.GC() // discards the view's syntax tree
	for _, text := range []string{"drop table small", "alter table big rename b to c", "drop view v"} {
		if err := c.run(t.Context(), text, 0); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// Nothing charges or interrupts this work, so it must not grow with the number of overloads.
func TestOverloadsDoNotMultiplyWorkOfDDL(t *testing.T) {
	for name, s := range map[string]struct{ setup, text string }{
		"arguments": {"select", "drop function if exists f(" + repeated(2000, "int", ",") + ")"},
		"callers":   {"create sequence q; create table t (" + repeated(200, "c# int default f(1, 1, 1)", ",") + ")", "drop sequence q"},
	} {
		allocated := func(functions string) uint64 {
			c := newCancelingCluster(t, functions+";"+s.setup)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if err := c.run(t.Context(), s.text, 0); err != nil {
				t.Fatal(err)
			}
			runtime.ReadMemStats(&after)
			return after.Mallocs - before.Mallocs
		}
		first, _, _ := strings.Cut(overloads(), ";")
		if one, all := allocated(first), allocated(overloads()); all > 5*one {
			t.Errorf("%s: %d allocations with one overload, and %d with all", name, one, all)
		}
	}
}

// Choosing the name of a constraint takes time quadratic in their number.
func TestConstraintsAreCountedAsTheyAreAdded(t *testing.T) {
	err := newCancelingCluster(t, "select").run(t.Context(), "create table t (a int, "+repeated(300, "check (true)", ",")+", unique (missing))", 0)
	if sqlerr.Code(err) != sqlerr.InvalidParameter {
		t.Errorf("got %v, want too many constraints", err)
	}
}

func TestRestartIdentityObeysStatementTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCancelingCluster(t, "create table t ("+repeated(100, "c# serial", ",")+"); set statement_timeout = '1s'")
		if err := c.stall(t.Context(), "truncate t restart identity", 100); sqlerr.Code(err) != sqlerr.QueryCanceled || c.steps < -20 {
			t.Errorf("got %v, %d steps after the timeout", err, -c.steps)
		}
	})
}

// Each drop copies the list of temporary tables, and cannot be interrupted.
func TestRepeatedTemporaryTableIsDroppedOnce(t *testing.T) {
	allocated := func(tables int) uint64 {
		c := newCancelingCluster(t, repeated(tables, "create temp table t# (a int)", ";"))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := c.run(t.Context(), "drop table "+repeated(5000, "t0", ","), 0); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	const tables = 200
	if few, many := allocated(2), allocated(tables); many > few+5000*tables*8/2 {
		t.Errorf("allocated %d bytes with 2 tables, and %d with %d", few, many, tables)
	}
}
