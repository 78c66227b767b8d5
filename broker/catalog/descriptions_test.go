package catalog

import (
	"slices"
	"testing"
)

func TestSystemColumnsHaveDescriptions(t *testing.T) {
	rows := mustQuery(t, New(newFakeSource()), `select c.relname || '.' || a.attname
		from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0
		left join pg_description d on d.objoid = c.oid and d.objsubid = a.attnum
		where c.relnamespace = 'system'::regnamespace and d.description is null`)
	for _, column := range rows {
		t.Errorf("system.%s has no description: add a :column line in internal/reference/data/system-tables/*.txt", column)
	}
}

func TestBuiltinDescriptions(t *testing.T) {
	c := New(newFakeSource())
	for query, want := range map[string][]string{
		"select obj_description('system.masks'::regclass), col_description('system.masks'::regclass, 1)": {"Column masks.|Name of the mask."},
		"select col_description('system.masks'::regclass, 99), obj_description('pg_class'::regclass)":    {"|"},
		"select obj_description('pi'::regproc, 'pg_proc')":                                               {"Returns the constant π."},
		"select description from pg_description where objoid = 'pi'::regproc::oid":                       {"Returns the constant π."},
		`select proname, prokind, pg_get_function_arguments(oid), pg_get_function_result(oid) from pg_proc
			where proname in ('array_agg', 'median', 'ntile', 'percentile') order by 1`: {
			`array_agg|a|"any"|anyarray`, "median|a|double precision|double precision", "ntile|w|integer|integer",
		},
	} {
		if got := mustQuery(t, c, query); !slices.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", query, got, want)
		}
	}
}
