package sqlcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// describe implements \d NAME. It prints the columns of a relation, followed by the footers.
func (s *shell) describe(ctx context.Context, arg string) error {
	schema, table, qualified := strings.Cut(arg, ".")
	where := "lower(c.relname) = lower(" + sqlquote.Literal(strings.Trim(arg, `"`)) + ") and pg_catalog.pg_table_is_visible(c.oid)"
	if qualified {
		where = "n.nspname = " + sqlquote.Literal(strings.Trim(schema, `"`)) + " and lower(c.relname) = lower(" +
			sqlquote.Literal(strings.Trim(table, `"`)) + ")"
	}
	found, err := s.queryCatalog(ctx, `select c.oid::text, n.nspname || '.' || c.relname, c.relkind::text from pg_catalog.pg_class c
		join pg_catalog.pg_namespace n on n.oid = c.relnamespace where `+where)
	switch {
	case err != nil:
		return s.fail(err.Error())
	case len(found) == 0:
		return s.fail("relation does not exist: " + arg)
	}
	for _, r := range found {
		if s.Format == "table" {
			fmt.Fprintln(s.out, r[1])
		}
		if err := s.query(ctx, `select a.attname as "Column", pg_catalog.format_type(a.atttypid, a.atttypmod) as "Type",
			case when a.attnotnull then 'not null' else '' end as "Nullable",
			coalesce(pg_catalog.pg_get_expr(d.adbin, d.adrelid), '') as "Default"
			from pg_catalog.pg_attribute a left join pg_catalog.pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
			where a.attrelid = `+r[0]+` and a.attnum > 0 and not a.attisdropped order by a.attnum`); err != nil || s.failed {
			return err
		}
		if s.Format == "table" {
			if err := s.footers(ctx, r[0]); err != nil {
				return s.fail(err.Error())
			}
		}
	}
	return nil
}

// footers are the sections that \d prints below the columns. Each query takes the relation's OID.
var footers = []struct{ title, query string }{
	{"Comment", `select pg_catalog.obj_description(%s, 'pg_class')`},
	{"Definition", `select pg_catalog.pg_get_viewdef(oid, true) from pg_catalog.pg_class where oid = %s and relkind in ('v', 'm')`},
	{"Indexes", `select pg_catalog.pg_get_indexdef(indexrelid) from pg_catalog.pg_index where indrelid = %s order by indexrelid`},
	{"Constraints", `select conname || ' ' || pg_catalog.pg_get_constraintdef(oid) from pg_catalog.pg_constraint where conrelid = %s order by 1`},
	{"Options", `select unnest(reloptions) from pg_catalog.pg_class where oid = %s`},
}

func (s *shell) footers(ctx context.Context, oid string) error {
	for _, f := range footers {
		lines, err := s.queryCatalog(ctx, fmt.Sprintf(f.query, oid))
		if err != nil {
			return err
		}
		for i, l := range lines {
			if l[0] == "" {
				continue
			}
			if i == 0 {
				fmt.Fprintln(s.out, f.title+":")
			}
			fmt.Fprintln(s.out, "    "+strings.TrimSpace(l[0]))
		}
	}
	fmt.Fprintln(s.out)
	return nil
}

// queryCatalog runs an internal query and returns its rows without printing them. NULL becomes "".
func (s *shell) queryCatalog(ctx context.Context, text string) (out [][]string, err error) {
	results, err := s.conn.Exec(ctx, text).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, row := range results[0].Rows {
		cells := make([]string, len(row))
		for i, v := range row {
			cells[i] = string(v)
		}
		out = append(out, cells)
	}
	return out, nil
}
