package rls

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// RulePrefix precedes the expression in the text of a rule's statement.
const RulePrefix = "SELECT ("

// ReadRule parses a policy or mask expression over table t. simple is true if it has no subquery.
func ReadRule(text string, t *schema.Table) (rule *plan.RowRule, simple bool, err error) {
	list, err := plan.ParseStored(RulePrefix+text+"\n)", false)
	if err != nil {
		return nil, false, err
	}
	if len(list) != 1 || list[0].Node.GetSelectStmt() == nil || !sql.Balanced(text) {
		return nil, false, sqlerr.New(sqlerr.SyntaxError, "expected a single expression: %s", text)
	}
	rule, simple = &plan.RowRule{Stmt: &list[0], Reads: map[uint32]string{}}, true
	find := t.Schema.Finder()
	sqltree.Walk(list[0].Node.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.SubLink:
			simple = false
		case *pg.ParamRef:
			err = sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n.Number)
		case *pg.ColumnRef:
			name := n.Fields[len(n.Fields)-1].GetString_().GetSval()
			if i := find(name, name != strings.ToLower(name)); i >= 0 {
				rule.Reads[t.Schema.Fields[i].ID] = t.Schema.Fields[i].Name
			}
		}
	})
	return rule, simple, err
}
