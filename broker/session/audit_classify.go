package session

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/audit"
)

// commandKinds gives the audit kind of Alluvium's own commands, which PostgreSQL's grammar lacks.
// Commands that are not listed count as DDL.
var commandKinds = map[string]audit.Kind{
	"ERASE": audit.Erasure, "EXPIRE": audit.Erasure, "CREATE MASK": audit.Privileges, "DROP MASK": audit.Privileges,
	"VERIFY": audit.Query, "RECEIPT": audit.Query, "SHOW SNAPSHOT": "", "REPEAT AUDIT": "", "SHOW TABLES": "", "SHOW CREATE TABLE": "", "DESCRIBE": "",
}

// auditKind returns the audit kind of a statement, or "" if it affects only the session. Unknown
// statements count as DDL, so that a new kind of statement is audited by default.
func auditKind(parsed *sql.Statement) audit.Kind {
	if parsed.Command == nil {
		return kindOfNode(parsed.Node)
	}
	if kind, ok := commandKinds[parsed.Command.Name]; ok {
		return kind
	}
	return audit.DDL
}

func kindOfNode(n *pg.Node) audit.Kind {
	if syntax.WritesInWith(n) {
		return audit.Write
	}
	switch v := n.Node.(type) {
	case *pg.Node_SelectStmt:
		if v.SelectStmt.IntoClause == nil {
			return audit.Query
		}
	case *pg.Node_ExplainStmt:
		if v.ExplainStmt.Query.GetExecuteStmt() != nil {
			// EXPLAIN EXECUTE names a prepared statement whose kind is unknown here, so assume that
			// it writes.
			return audit.Write
		}
		return kindOfNode(v.ExplainStmt.Query)
	case *pg.Node_CopyStmt:
		switch c := v.CopyStmt; {
		case c.IsFrom:
			return audit.Write
		case c.Query != nil:
			return kindOfNode(c.Query)
		}
		return audit.Query
	case *pg.Node_InsertStmt, *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_MergeStmt, *pg.Node_TruncateStmt:
		return audit.Write
	case *pg.Node_GrantStmt, *pg.Node_GrantRoleStmt, *pg.Node_CreateRoleStmt, *pg.Node_AlterRoleStmt, *pg.Node_AlterRoleSetStmt, *pg.Node_DropRoleStmt,
		*pg.Node_CreatePolicyStmt, *pg.Node_AlterPolicyStmt, *pg.Node_AlterDefaultPrivilegesStmt, *pg.Node_AlterOwnerStmt,
		*pg.Node_ReassignOwnedStmt, *pg.Node_DropOwnedStmt, *pg.Node_SecLabelStmt:
		return audit.Privileges
	case *pg.Node_DropStmt:
		return privilegesIf(v.DropStmt.RemoveType == pg.ObjectType_OBJECT_POLICY)
	case *pg.Node_RenameStmt:
		return privilegesIf(v.RenameStmt.RenameType == pg.ObjectType_OBJECT_POLICY || v.RenameStmt.RenameType == pg.ObjectType_OBJECT_ROLE)
	case *pg.Node_AlterTableStmt:
		return privilegesIf(slices.ContainsFunc(v.AlterTableStmt.Cmds, func(c *pg.Node) bool {
			return slices.Contains(accessActions, c.GetAlterTableCmd().GetSubtype())
		}))
	case *pg.Node_VariableSetStmt:
		if name := v.VariableSetStmt.Name; name == "role" || name == "session_authorization" {
			return audit.Login
		}
		return ""
	case *pg.Node_VariableShowStmt, *pg.Node_TransactionStmt, *pg.Node_DiscardStmt, *pg.Node_PrepareStmt, *pg.Node_DeallocateStmt,
		// The underlying prepared statement or cursor query gets its own audit entry.
		*pg.Node_ExecuteStmt, *pg.Node_DeclareCursorStmt, *pg.Node_FetchStmt, *pg.Node_ClosePortalStmt,
		*pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt, *pg.Node_LockStmt, *pg.Node_ConstraintsSetStmt,
		*pg.Node_VacuumStmt, *pg.Node_ReindexStmt, *pg.Node_ClusterStmt, *pg.Node_CheckPointStmt:
		return ""
	}
	return audit.DDL
}

// accessActions are the ALTER TABLE actions that change access to a table.
var accessActions = []pg.AlterTableType{pg.AlterTableType_AT_ChangeOwner, pg.AlterTableType_AT_EnableRowSecurity, pg.AlterTableType_AT_DisableRowSecurity,
	pg.AlterTableType_AT_ForceRowSecurity, pg.AlterTableType_AT_NoForceRowSecurity}

func privilegesIf(privileges bool) audit.Kind {
	if privileges {
		return audit.Privileges
	}
	return audit.DDL
}

// rollsBack reports whether n is a ROLLBACK, which a failing audit log must not block.
func rollsBack(n *pg.Node) bool {
	return syntax.EndsFailedBlock(n) && n.GetTransactionStmt().Kind != pg.TransactionStmtKind_TRANS_STMT_COMMIT
}

// actionOf names a statement by its first words: SELECT, CREATE TABLE.
func actionOf(parsed *sql.Statement) string {
	switch {
	case parsed.Command != nil:
		return parsed.Command.Name
	case parsed.Node.GetSelectStmt() != nil:
		return "SELECT"
	}
	text := parsed.Text[parsed.Offset:parsed.End]
	words := strings.Fields(strings.ToUpper(syntax.ShapeOf(text)))
	if len(words) == 0 {
		return ""
	}
	words = slices.DeleteFunc(words, func(w string) bool {
		return slices.Contains([]string{"OR", "REPLACE", "UNIQUE", "TEMP", "TEMPORARY"}, w)
	})
	if len(words) > 1 && slices.Contains([]string{"CREATE", "ALTER", "DROP", "SET", "RESET"}, words[0]) {
		return words[0] + " " + words[1]
	}
	first, _, _ := strings.Cut(words[0], "(")
	return first
}

// maxTableNames limits the number of table names that are copied from a statement into its audit entry.
const maxTableNames = 100

// tablesNamed returns the relation names in a statement, without resolving them.
func tablesNamed(parsed *sql.Statement) (names []string) {
	if parsed == nil {
		return nil
	}
	add := func(space, name string) {
		if space != "" && space != "public" {
			name = space + "." + name
		}
		if len(names) < maxTableNames && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	var visit func(m protoreflect.Message)
	visit = func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.RangeVar:
			add(n.Schemaname, n.Relname)
		case *pg.SelectStmt:
			if len(n.ValuesLists) > 0 {
				// Do not search VALUES lists, which can be huge. Tables that their subqueries read
				// are still reported by the query's execution statistics.
				return
			}
		case *pg.DropStmt:
			for _, o := range n.Objects {
				if parts := o.GetList().GetItems(); n.RemoveType == pg.ObjectType_OBJECT_TABLE && len(parts) > 1 {
					add(parts[len(parts)-2].GetString_().GetSval(), parts[len(parts)-1].GetString_().GetSval())
				} else if n.RemoveType == pg.ObjectType_OBJECT_TABLE && len(parts) == 1 {
					add("", parts[0].GetString_().GetSval())
				}
			}
		}
		sql.EachChild(m, visit)
	}
	if c := parsed.Command; c != nil && c.Table != nil {
		add(c.Table.Schemaname, c.Table.Relname)
	}
	visit(parsed.Node.ProtoReflect())
	return names
}
