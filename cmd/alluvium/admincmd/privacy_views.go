package admincmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A materialized view that has a column identifying the person is purged like a table. In a view
// without such a column, or one that computes values from it, the data derived from the person's
// rows cannot be located, so the view must be refreshed.

// viewsQuery returns a row (view, relation that it reads, whether the view is populated) for each
// view dependency. Names have no type suffix.
const viewsQuery = `SELECT CASE vn.nspname WHEN 'public' THEN '' ELSE vn.nspname || '.' END || v.relname,
	CASE sn.nspname WHEN 'public' THEN '' ELSE sn.nspname || '.' END || s.relname, CAST(v.relispopulated AS text)
FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_rewrite r ON r.oid = d.objid
	JOIN pg_catalog.pg_class v ON v.oid = r.ev_class JOIN pg_catalog.pg_namespace vn ON vn.oid = v.relnamespace
	JOIN pg_catalog.pg_class s ON s.oid = d.refobjid JOIN pg_catalog.pg_namespace sn ON sn.oid = s.relnamespace
WHERE d.deptype = 'n' ORDER BY 1, 2 LIMIT 2000000000`

// dependentView is a view that reads an erased table, directly or through other views.
type dependentView struct {
	name      string
	populated bool
}

// dependentViews returns the views that depend on tables, given the rows of viewsQuery. Each view
// comes after the views that it reads.
func dependentViews(rows [][3]string, tables []string) (views []dependentView) {
	reads, seen, depends := map[string][][3]string{}, map[string]bool{}, map[string]bool{}
	for _, row := range rows {
		reads[row[0]] = append(reads[row[0]], row)
	}
	var visit func(name string) bool
	visit = func(name string) bool {
		if !seen[name] {
			seen[name] = true
			for _, row := range reads[name] {
				depends[name] = visit(row[1]) || depends[name]
			}
			if depends[name] {
				views = append(views, dependentView{name, reads[name][0][2] == "true"})
			}
		}
		return depends[name] || slices.Contains(tables, name)
	}
	for _, row := range rows {
		visit(row[0])
	}
	return views
}

// handleViews deals with the materialized views that could not be purged. If refreshes is true, it
// refreshes them; otherwise it lists them in the receipt.
func (r *receipt) handleViews(cmd *cobra.Command, c *rest.Client, targets []*target, tables []string, refreshes bool) error {
	rows, err := rest.Query[[3]string](cmd.Context(), c, viewsQuery)
	if err != nil {
		return fmt.Errorf("could not list materialized views: %w", err)
	}
	live, err := rest.Query[[1]string](cmd.Context(), c, "SELECT view_name FROM system.materialized_views WHERE refresh = 'live' LIMIT 2000000000")
	if err != nil {
		return fmt.Errorf("could not list materialized views: %w", err)
	}
	var purged []string
	for _, t := range targets {
		if t.where != "" {
			purged = append(purged, t.def.Name)
		}
	}
	views := dependentViews(rows, purged)
	transforming, err := transformingViews(cmd, c, views, rows, targets)
	if err != nil {
		return err
	}
	for _, v := range views {
		switch {
		case !slices.Contains(tables, v.name) || slices.Contains(purged, v.name) && !transforming[v.name]:
		case slices.Contains(live, [1]string{v.name}):
			r.Left = append(r.Left, fmt.Sprintf("materialized view %q does not group by the unchanged values of the given columns, so it may still include "+
				"the person's expired rows: they cannot be recomputed, and remain until they expire or the view is dropped", v.name))
		case !refreshes:
			r.Left = append(r.Left, fmt.Sprintf(
				"materialized view %q may still contain data derived from the erased rows: use --refresh-views to refresh it", v.name))
		default:
			if err := v.refresh(cmd, c); err != nil {
				return fmt.Errorf("could not refresh materialized view %s: %w", v.name, err) // stop, because later views may read this one
			}
			r.RefreshedViews = append(r.RefreshedViews, v.name)
		}
	}
	return nil
}

// transformingViews returns those of views in which a purge can miss the person's data, because they or a
// view that they read transform an identifying column. rows are those of viewsQuery.
func transformingViews(cmd *cobra.Command, c *rest.Client, views []dependentView, rows [][3]string, targets []*target) (map[string]bool, error) {
	identifying, found := map[string]bool{}, map[string]bool{}
	for _, t := range targets {
		for name := range t.digests {
			identifying[strings.ToLower(name)] = true
		}
	}
	for _, v := range views {
		query, err := rest.Query[[1]string](cmd.Context(), c, "SELECT pg_get_viewdef(CAST("+sqlquote.Literal(sqlName(v.name))+" AS regclass))")
		if err != nil {
			return nil, fmt.Errorf("could not read the definition of view %s: %w", v.name, err)
		}
		found[v.name] = transformsColumns(query[0][0], identifying) ||
			slices.ContainsFunc(rows, func(row [3]string) bool { return row[0] == v.name && found[row[1]] })
	}
	return found, nil
}

// transformsColumns reports whether a select list in query uses one of columns without also returning it
// unchanged, as lower(email) AS email does. It assumes so if it cannot parse the query.
func transformsColumns(query string, columns map[string]bool) (transforms bool) {
	parsed, err := sql.Parse(query, false)
	if err != nil || len(parsed) != 1 {
		return true
	}
	var check func(*pg.SelectStmt)
	check = func(s *pg.SelectStmt) {
		if s == nil {
			return
		}
		check(s.Larg)
		check(s.Rarg)
		unchanged := map[string]bool{}
		for _, n := range s.TargetList {
			if t := n.GetResTarget(); t.Name == "" || strings.ToLower(t.Name) == columnName(t.Val) {
				unchanged[columnName(t.Val)] = true
			}
		}
		for _, n := range s.TargetList {
			sql.Walk(n, func(n *pg.Node) { transforms = transforms || columns[columnName(n)] && !unchanged[columnName(n)] })
		}
	}
	sql.Walk(parsed[0].Node, func(n *pg.Node) { check(n.GetSelectStmt()) })
	return transforms
}

// columnName returns the lowercase name of the column that n refers to, or "" if n is no column.
func columnName(n *pg.Node) string {
	fields := n.GetColumnRef().GetFields()
	if len(fields) == 0 {
		return ""
	}
	return strings.ToLower(fields[len(fields)-1].GetString_().GetSval())
}

// refresh recomputes a view. It then runs a purge that matches no rows, which deletes the old files
// of the view's backing table.
func (v dependentView) refresh(cmd *cobra.Command, c *rest.Client) error {
	if v.populated {
		if _, err := rest.Query[any](cmd.Context(), c, "REFRESH MATERIALIZED VIEW "+sqlName(v.name)); err != nil {
			return err
		}
	}
	id, err := c.PurgeForErasure(cmd.Context(), v.name+"_"+string(schema.Offline), "false", false)
	if err != nil {
		return err
	}
	return cli.WaitForJob(cmd, c, id)
}
