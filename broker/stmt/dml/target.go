package dml

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// ResolveTarget resolves the table that a statement modifies, and checks the privileges on columns,
// or on all columns if columns is nil. It records the catalog version in p.
func ResolveTarget(ctx context.Context, env *stmt.Env, p *stmt.Prepared, r *pg.RangeVar, need access.Privileges, columns []*pg.Node) (*schema.Table, error) {
	if env.Txn.Writer == nil {
		return nil, sqlerr.Unsupported("writing to this server").At(int(r.Location))
	}
	env.RecordVersions(p)
	own := *p.Parsed // copy, because sessions share parsed statements
	own.Target, own.TargetFor, p.Parsed = r, uint32(need), &own
	id, schemaName := sql.Ident{Name: r.Relname, Quoted: true}, r.Schemaname
	if ids := p.Parsed.Idents(int(r.Location)); len(ids) > 0 {
		id = ids[len(ids)-1]
	}
	rel, err := env.Catalog().In(env.Settings.SearchPath()).Relation(ctx, schemaName, id.Name, id.Quoted)
	loc := int(r.Location)
	switch {
	case err != nil:
		return nil, err
	case rel == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", r.Relname).At(loc)
	case rel.Virtual != nil && rel.Virtual.Schema == catalog.TempSchema:
		return env.Txn.Temps.Find(rel.Virtual.Name).Table, nil
	case isMaterialized(env.Catalog(), rel), rel.Table != nil && rel.Table.Config.Tasks[schema.TaskMaterializedView] != nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot change materialized view %q", r.Relname).At(loc).
			WithHint("Write to its underlying tables instead.")
	case rel.View != nil:
		return nil, sqlerr.Unsupported("writing to view " + strconv.Quote(r.Relname)).At(loc).WithHint("Write to its underlying table instead.")
	case rel.Virtual != nil && rel.Virtual.Schema == "pg_catalog":
		return nil, sqlerr.Unsupported("writing to the system catalog " + r.Relname).At(loc)
	case rel.Table == nil:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot write to relation %q because it is a virtual table", r.Relname).At(loc)
	}
	if err := AuthorizeWrite(env, p, rel, need, columns); err != nil {
		return nil, err
	}
	if rel.Offline != nil || !rel.Table.Source().AcceptsSQL() {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "cannot write to relation %q because it ingests from a stream",
			r.Relname).At(loc).
			WithHint("%s", streamHint(rel.Table))
	}
	env.KeepTables(rel.Table)
	return rel.Table, nil
}

// rejectSnapshotTarget rejects AS OF SNAPSHOT on the target table.
func rejectSnapshotTarget(parsed *sql.Statement, r *pg.RangeVar, verb string) error {
	if parsed.SnapshotOf(r) == "" && parsed.DefaultSnapshot() == "" {
		return nil
	}
	return sqlerr.New(sqlerr.FeatureNotSupported, "cannot use AS OF SNAPSHOT on the target table of %s", verb).
		WithHint("AS OF SNAPSHOT can be used in subqueries of the statement.")
}

// AuthorizeWrite checks the privileges to write some columns of a table, or all if columns is nil.
func AuthorizeWrite(env *stmt.Env, p *stmt.Prepared, rel *plan.Relation, need access.Privileges, columns []*pg.Node) error {
	privileges := env.Authz.Privileges()
	if p.Parsed.Unguarded || privileges.Key() == "" {
		return nil
	}
	o, ok := env.Catalog().Protected(rel.OID)
	if !ok {
		return env.Authz.Require(access.Administer)
	}
	if err := cmp.Or(env.Authz.CheckNotReadOnly(), authz.CheckSchemaUsage(privileges, o)); err != nil {
		return err
	}
	p.RedactsRows = p.RedactsRows || !privileges.ReadsAll(o)
	if p.Parsed.SkipsUnchanged() && !privileges.ReadsAll(o) {
		return authz.Denied(o).WithHint("SKIP UNCHANGED compares with the stored values, so it requires SELECT on all columns, without masks.")
	}
	hidden := func(id uint32) bool { return !privileges.On(o, id).Has(access.Select) }
	if hasPortion(p.Parsed) && slices.ContainsFunc(plan.PeriodColumnIDs(rel.Table), hidden) {
		return authz.Denied(o).WithHint("FOR PORTION OF compares with the stored periods, so it requires SELECT on their columns.")
	}
	if privileges.Rows(o, access.Select) != nil && !supportsRowSecurity(p.Parsed, rel.Table) {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for table %s: this statement could change rows that its policies hide", o.Name).
			WithHint("With row-level security, the only supported writes are INSERT (without ON CONFLICT DO UPDATE), COPY, UPDATE and DELETE. " +
				"Temporal and upsert tables cannot be written.")
	}
	if privileges.On(o, 0).Has(need) {
		return nil
	}
	if !access.OnColumns.Has(need) || !privileges.OnAnyColumn(o).Has(need) {
		return authz.Denied(o)
	}
	cols, err := syntax.ColumnsOf(p.Parsed, rel.Table, columns)
	for _, i := range cols {
		if !privileges.On(o, rel.Table.Schema.Fields[i].ID).Has(need) {
			return authz.Denied(o)
		}
	}
	return err
}

// hasPortion reports whether a statement is an UPDATE or DELETE with FOR PORTION OF.
func hasPortion(parsed *sql.Statement) bool {
	target := cmp.Or(parsed.Node.GetUpdateStmt().GetRelation(), parsed.Node.GetDeleteStmt().GetRelation())
	return target != nil && parsed.TimesOf(target) != nil
}

// authorizeTombstones checks the DELETE privilege if one of the rows deletes its key from an upsert
// table, which any statement can do by setting the table's deleted_by column.
func authorizeTombstones(env *stmt.Env, t *schema.Table, rows *column.Batch) error {
	name := t.Config.TombstoneColumn()
	if name == "" {
		return nil
	}
	privileges := env.Authz.Privileges()
	o, ok := env.Catalog().Protected(catalog.OID(t.ID))
	if !ok || privileges.Key() == "" || privileges.On(o, 0).Has(access.Delete) {
		return nil
	}
	deleted := rows.Cols[t.Schema.Index(name)]
	for i := range rows.N {
		if v := deleted.Value(i); !v.Null && v.I != 0 {
			return authz.Denied(o).WithHint("Setting column %q to true deletes the row, so it requires DELETE.", name)
		}
	}
	return nil
}

// supportsRowSecurity reports whether row-level security can be enforced for a statement. The
// statement must modify only rows that its own query finds, because only these rows have been
// filtered by the policies.
func supportsRowSecurity(parsed *sql.Statement, t *schema.Table) bool {
	if t.InsertOverwrites() {
		return false
	}
	switch n := parsed.Node.Node.(type) {
	case *pg.Node_InsertStmt:
		return n.InsertStmt.OnConflictClause.GetAction() != pg.OnConflictAction_ONCONFLICT_UPDATE
	case *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_CopyStmt:
		return true
	}
	return false
}

// streamHint returns the error hint that explains how to change the rows of a table that ingests a
// stream.
func streamHint(t *schema.Table) string {
	u := t.Config.Upsert
	if u == nil {
		return "To add rows, send them to the stream. To delete rows, run \"alluvium table purge\"."
	}
	deleted := ""
	if u.Deleted != "" {
		deleted = ", or deletes that row if " + u.Deleted + " is true"
	}
	return "A stream record replaces the row with the same primary key" + deleted + ". Tables created WITH (stream.writable = true) also accept SQL writes."
}

func isMaterialized(c catalog.Reader, rel *plan.Relation) bool {
	resolved := c.ByID(catalog.ObjectID(rel.OID))
	return resolved != nil && resolved.Object != nil && resolved.Object.Kind == catalog.KindMaterialized
}
