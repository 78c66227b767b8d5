package stmt

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

func (env *Env) isDump() bool { return env.Settings.Parsed().Application == "pg_dump" }

// checkDumpable fails if p is a query of pg_dump, and the dump would silently lose data.
func (env *Env) checkDumpable(ex *Execution, p *Prepared) error {
	if !env.isDump() {
		return nil
	}
	return cmp.Or(env.checkNoFrozenGroups(p.Text()), env.checkNoGaps(ex, p))
}

// pg_dump sends refreshOrderQuery unless it dumps only the schema, and then viewQuery for each view in the dump.
const (
	refreshOrderQuery = "WITH RECURSIVE w AS ( SELECT d1.objid"
	viewQuery         = "SELECT pg_catalog.pg_get_viewdef('%d'"
)

// checkNoFrozenGroups fails if a dump with rows includes a view that has frozen groups. pg_dump never reads
// the rows of a materialized view, because it assumes that REFRESH can compute them again.
func (env *Env) checkNoFrozenGroups(query string) error {
	env.dumpsRows = env.dumpsRows || strings.HasPrefix(query, refreshOrderQuery)
	var oid uint32
	if n, _ := fmt.Sscanf(query, viewQuery, &oid); n == 0 || !env.dumpsRows {
		return nil
	}
	view := env.Catalog().ByID(catalog.ObjectID(oid))
	if view == nil || !view.Live || view.Store == nil || env.Txn.CommittedRows(view.Store.ID) == 0 {
		return nil
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "a dump cannot contain the groups that materialized view %q keeps for expired rows", view.Raw).
		WithHint("Leave the view out with --exclude-table. To keep its totals, copy them with CREATE TABLE AS first.")
}

// checkNoGaps fails if p reads the rows of a FORWARD table that has gaps, which are periods in which a key
// has no row. A dump holds only rows, and the restored row before a gap would be valid throughout it.
func (env *Env) checkNoGaps(ex *Execution, p *Prepared) error {
	from := p.Parsed.Node.GetSelectStmt().GetFromClause()
	if len(from) != 1 || from[0].GetRangeVar() == nil {
		return nil
	}
	r := from[0].GetRangeVar()
	rel, err := env.Catalog().Find(ex.Ctx, env.Settings.SearchPath(), r.Schemaname, r.Relname)
	if err != nil || rel == nil || rel.Table == nil || rel.Table.Temporal() == nil || !rel.Table.Temporal().Forward {
		return err
	}
	t := rel.Table
	var key []*pg.Node
	for _, name := range t.Temporal().Key {
		key = append(key, sql.Column(name))
	}
	var b sql.Builder
	end, next, start := b.Alias("end"), b.Alias("next"), t.Temporal().ValidFrom
	periods := sql.Select{
		Columns: []*pg.Node{sql.As(sql.Column("_valid_to"), end), sql.As(sql.Over(sql.Call("lead", sql.Column(start)), key, sql.Column(start)), next)},
		From:    sql.From(env.TableRef(t, "")),
	}
	gap, err := env.FirstRow(ex, b.Statement(sql.Select{
		Columns: []*pg.Node{sql.Column(end)},
		From:    []*pg.Node{periods.As(b.Alias("periods"))},
		Where:   []*pg.Node{sql.Call("isfinite", sql.Column(end)), sql.Distinct(sql.Column(end), sql.Column(next))},
		Limit:   sql.Int(1),
	}.Node()))
	if err != nil || gap == nil {
		return err
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "a dump cannot represent the gaps in the valid time of table %q", catalog.BaseName(t.Name)).
		WithHint("Leave its rows out with --exclude-table-data, and copy the table with \"alluvium backup create\".")
}

// definitionColumns are the result columns from which pg_dump takes definitions, and the kinds of their objects.
var definitionColumns = map[string]string{"viewdef": "view", "prosrc": "function", "polqual": "policy", "polwithcheck": "policy"}

// dumpedDefinitions fails a catalog query of pg_dump that returns a definition which could not be restored. pg_dump
// reads only the definitions that it dumps, so an object does not affect the dumps that leave it out.
type dumpedDefinitions struct {
	rel.Rows
	columns []plan.OutCol
}

// Next implements rel.Rows.
func (d *dumpedDefinitions) Next() (*column.Batch, error) {
	b, err := d.Rows.Next()
	if b == nil || err != nil {
		return b, err
	}
	for i, c := range d.columns {
		kind := definitionColumns[c.Name]
		if kind == "" || c.Type != schema.Text {
			continue
		}
		for row := range b.N {
			if v := b.Cols[i]; !v.IsNull(row) && bytes.Contains(v.Bytes(row), []byte(catalog.OmittedColumns)) {
				return nil, sqlerr.New(sqlerr.FeatureNotSupported, "a dump cannot represent a %s, because the columns of a table that it reads have changed", kind).
					WithHint("Recreate the %s. Its definition in pg_views, pg_matviews, pg_proc or pg_policies contains %s.", kind, catalog.OmittedColumns)
			}
		}
	}
	return b, nil
}
