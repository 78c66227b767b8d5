// Package syntax inspects and builds the pieces of PostgreSQL syntax trees that several kinds of
// statements share. It has no access to a session or a catalog.
package syntax

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// EndsFailedBlock reports whether a statement is allowed in a failed transaction.
func EndsFailedBlock(n *pg.Node) bool {
	t := n.GetTransactionStmt()
	if t == nil {
		return false
	}
	switch t.Kind {
	case pg.TransactionStmtKind_TRANS_STMT_COMMIT, pg.TransactionStmtKind_TRANS_STMT_ROLLBACK,
		pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:
		return true
	}
	return false
}

// statementNames maps node types to their SQL names in "not supported" errors.
var statementNames = map[string]string{
	"CreateStmt": "CREATE TABLE over SQL (create the table with POST /tables or alluvium table create)",
	"DropStmt":   "DROP over SQL (use DELETE /tables/{name} or alluvium table delete)",
	"InsertStmt": "INSERT", "UpdateStmt": "UPDATE", "DeleteStmt": "DELETE",
	"CopyStmt": "COPY FROM", "DeclareCursorStmt": "DECLARE CURSOR", "FetchStmt": "FETCH",
	"PrepareStmt": "PREPARE", "ExecuteStmt": "EXECUTE", "AlterTableStmt": "ALTER TABLE",
	"IndexStmt": "CREATE INDEX", "ViewStmt": "CREATE VIEW", "TruncateStmt": "TRUNCATE",
	"CreateTableAsStmt": "CREATE TABLE AS", "CreateFunctionStmt": "CREATE FUNCTION",
	"CommentStmt": "COMMENT", "LockStmt": "LOCK TABLE", "DoStmt": "DO",
	"CallStmt": "CALL", "CreateSchemaStmt": "CREATE SCHEMA",
}

// WrittenName is like StatementName, but falls back to the statement's first keywords, such as
// CREATE TRIGGER.
func WrittenName(parsed *sql.Statement) string {
	name := StatementName(parsed.Node)
	words := strings.FieldsFunc(ClipTo(parsed.Text[parsed.Offset:parsed.End], maxFingerprintBytes), func(r rune) bool { return !unicode.IsLetter(r) && r != '_' })
	if slices.Contains(slices.Collect(maps.Values(statementNames)), name) || len(words) == 0 {
		return name
	}
	switch first := strings.ToUpper(words[0]); first {
	case "CREATE", "ALTER", "DROP", "SECURITY", "IMPORT", "REASSIGN":
		if rest := words[1:]; len(rest) > 2 && strings.EqualFold(rest[0], "or") {
			words = words[2:]
		}
		if len(words) > 1 {
			return first + " " + strings.ToUpper(words[1])
		}
	}
	return strings.ToUpper(words[0])
}

// StatementName returns the name of a kind of statement, for error messages.
func StatementName(n *pg.Node) string {
	f := n.ProtoReflect().WhichOneof(n.ProtoReflect().Descriptor().Oneofs().Get(0))
	if f == nil {
		return "this statement"
	}
	kind := string(f.Message().Name())
	if name, ok := statementNames[kind]; ok {
		return name
	}
	return strings.TrimSuffix(kind, "Stmt")
}

// ColumnsOf resolves the column list of INSERT, UPDATE or COPY to field indexes. An empty list
// means all fields.
func ColumnsOf(parsed *sql.Statement, t *schema.Table, list []*pg.Node) ([]int, error) {
	var out []int
	if len(list) == 0 {
		for i := range t.Schema.Fields {
			out = append(out, i)
		}
		return out, nil
	}
	for _, n := range list {
		id, loc := sql.Ident{Name: n.GetString_().GetSval()}, -1
		if c := n.GetResTarget(); c != nil {
			id.Name, loc = c.Name, int(c.Location)
			if len(c.Indirection) > 0 {
				return nil, sqlerr.Unsupported("assigning to an element or field of a column").At(loc)
			}
			if ids := parsed.Idents(loc); len(ids) > 0 {
				id = ids[0]
			}
		}
		i, err := t.Schema.Lookup(id.Name, id.Quoted)
		switch {
		case err != nil:
			return nil, sqlerr.New(sqlerr.AmbiguousColumn, "%w", err).At(loc)
		case i < 0:
			return nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", id.Name, t.Name).At(loc)
		case slices.Contains(out, i):
			return nil, sqlerr.New(sqlerr.DuplicateColumn, "column %q specified more than once", id.Name).At(loc)
		}
		out = append(out, i)
	}
	return out, nil
}

// WithOf returns the address of a statement's WITH clause, or nil if this kind of statement cannot
// have one.
func WithOf(n *pg.Node) **pg.WithClause {
	switch n := n.Node.(type) {
	case *pg.Node_SelectStmt:
		return &n.SelectStmt.WithClause
	case *pg.Node_InsertStmt:
		return &n.InsertStmt.WithClause
	case *pg.Node_UpdateStmt:
		return &n.UpdateStmt.WithClause
	case *pg.Node_DeleteStmt:
		return &n.DeleteStmt.WithClause
	case *pg.Node_MergeStmt:
		return &n.MergeStmt.WithClause
	}
	return nil
}

// WritesInWith reports whether a statement has a data-modifying CTE.
func WritesInWith(n *pg.Node) bool {
	with := WithOf(n)
	return with != nil && slices.ContainsFunc((*with).GetCtes(), func(c *pg.Node) bool {
		return c.GetCommonTableExpr().Ctequery.GetSelectStmt() == nil
	})
}

// HasLockingClause reports whether n is a SELECT with FOR UPDATE or FOR SHARE.
func HasLockingClause(n *pg.Node) bool { return len(n.GetSelectStmt().GetLockingClause()) > 0 }

// DefValue returns a string, integer or Boolean option as text, and "" for any other.
func DefValue(d *pg.DefElem) string {
	switch v := d.GetArg().GetNode().(type) {
	case *pg.Node_String_:
		return v.String_.Sval
	case *pg.Node_Integer:
		return fmt.Sprint(v.Integer.Ival)
	case *pg.Node_Boolean:
		return settings.OnOff(v.Boolean.Boolval)
	}
	return ""
}
