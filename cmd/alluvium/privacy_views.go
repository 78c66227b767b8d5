package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A materialized view that keeps rows is purged like a table where it has one of the columns. Of one that has
// none, nobody can tell what it has made of the person's rows: it has to be computed anew.

// viewsQuery lists what each view reads, by the raw names of tables, and whether it has been given rows.
const viewsQuery = `SELECT CASE vn.nspname WHEN 'public' THEN '' ELSE vn.nspname || '.' END || v.relname,
	CASE sn.nspname WHEN 'public' THEN '' ELSE sn.nspname || '.' END || s.relname, CAST(v.relispopulated AS text)
FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_rewrite r ON r.oid = d.objid
	JOIN pg_catalog.pg_class v ON v.oid = r.ev_class JOIN pg_catalog.pg_namespace vn ON vn.oid = v.relnamespace
	JOIN pg_catalog.pg_class s ON s.oid = d.refobjid JOIN pg_catalog.pg_namespace sn ON sn.oid = s.relnamespace
WHERE d.deptype = 'n' ORDER BY 1, 2 LIMIT 2000000000`

// madeView is a view that reads erased tables, by itself or through others.
type madeView struct {
	name      string
	populated bool
}

// viewsOver returns the views that the rows of viewsQuery make of some tables, each behind those that it reads.
func viewsOver(rows [][3]string, tables []string) (views []madeView) {
	reads, seen, made := map[string][][3]string{}, map[string]bool{}, map[string]bool{}
	for _, row := range rows {
		reads[row[0]] = append(reads[row[0]], row)
	}
	var visit func(name string) bool
	visit = func(name string) bool {
		if !seen[name] {
			seen[name] = true
			for _, row := range reads[name] {
				made[name] = visit(row[1]) || made[name]
			}
			if made[name] {
				views = append(views, madeView{name, reads[name][0][2] == "true"})
			}
		}
		return made[name] || slices.Contains(tables, name)
	}
	for _, row := range rows {
		visit(row[0])
	}
	return views
}

// seeToViews refreshes the views with rows of their own that were not purged, or names them.
func (r *receipt) seeToViews(cmd *cobra.Command, c *client, traces []*trace, tables []string, refreshes bool) error {
	rows, err := querySQL[[3]string](cmd, c, viewsQuery)
	if err != nil {
		return fmt.Errorf("could not list materialized views: %w", err)
	}
	var purged []string
	for _, t := range traces {
		name, _, _ := strings.Cut(t.def.Name, "~")
		purged = append(purged, name)
	}
	for _, v := range viewsOver(rows, purged) {
		store := slices.IndexFunc(tables, func(table string) bool { return strings.HasPrefix(table, v.name+"~") })
		switch {
		case store < 0 || slices.Contains(purged, v.name):
		case !refreshes:
			r.Left = append(r.Left, fmt.Sprintf("materialized view %q may still contain data derived from the erased rows: use --refresh-views to refresh it", v.name))
		default:
			if err := v.refresh(cmd, c, tables[store]); err != nil {
				return fmt.Errorf("materialized view %s: %w", v.name, err) // those behind it may read it
			}
			r.RefreshedViews = append(r.RefreshedViews, v.name)
		}
	}
	return nil
}

// refresh computes a view anew. A purge of no rows then deletes the files that the table of its rows had before.
func (v madeView) refresh(cmd *cobra.Command, c *client, store string) error {
	if v.populated {
		if _, err := querySQL[any](cmd, c, "REFRESH MATERIALIZED VIEW "+sqlName(v.name)); err != nil {
			return err
		}
	}
	id, err := beginPurge(cmd, c, store+"_"+string(schema.Offline), "false", false)
	if err != nil {
		return err
	}
	return waitForJob(cmd, c, id)
}
