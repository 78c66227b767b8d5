package ddl

import (
	"crypto/sha256"
	"fmt"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// ReserveForText reserves the memory with which ExpressionText can print any one expression in the given parts of a
// statement. Printing cannot be interrupted, and holds several copies of the expression's syntax tree.
func ReserveForText(memory *resource.Account, parts ...*pg.Node) error {
	const copies, nodeBytes = 4, 256
	const freeBytes = 1 << 20 // ordinary DDL must succeed whatever memory_limit is
	var most int64
	for _, part := range parts {
		var nodes int64
		sql.Walk(part, func(*pg.Node) { nodes++ })
		most = max(most, nodes)
	}
	return memory.Reserve(max(copies*nodeBytes*most-freeBytes, 0))
}

// ExpressionText writes an expression as SQL. See ReserveForText for its memory.
//
// The deparser omits some necessary parentheses: it prints (p OR q) IS NULL as p OR q IS NULL. Its text is
// therefore used only if it means the same as one in which every operation has parentheses.
func ExpressionText(n *pg.Node) (string, error) {
	plain, err := deparse(n)
	if err != nil {
		return "", err
	}
	parsed, plainErr := sql.ParseExpression(plain, false)
	if plainErr == nil && sqltree.SameSyntax(parsed.Root().GetSelectStmt().GetTargetList()[0].GetResTarget().GetVal(), n) {
		return plain, nil
	}
	// A syntax tree cannot express parentheses, so print calls of a function and then remove its name.
	// A text does not contain its own hash, so no literal is affected.
	marker := fmt.Sprintf("f%.16x", sha256.Sum256([]byte(plain)))
	explicit, err := deparse(wrapOperations(n, marker))
	if err != nil {
		return "", err
	}
	explicit = strings.ReplaceAll(explicit, marker, "")
	intended, err := sql.ParseExpression(explicit, false)
	switch {
	case err != nil:
		return "", sqlerr.New(sqlerr.FeatureNotSupported, "could not store expression: %v", err)
	case plainErr == nil && sqltree.SameSyntax(parsed.Root(), intended.Root()):
		return plain, nil // the deparser has only chosen another spelling than n has
	}
	return explicit, nil
}

// wrapOperations returns a copy of root in which each operation below the root is the argument of a function.
func wrapOperations(root *pg.Node, function string) *pg.Node {
	root = proto.CloneOf(root)
	var operations []*pg.Node
	exempt := map[*pg.Node]bool{root: true}
	sql.Walk(root, func(n *pg.Node) {
		for _, modifier := range n.GetTypeCast().GetTypeName().GetTypmods() {
			exempt[modifier] = true // the deparser prints only constants here
		}
		if !exempt[n] && hasPrecedence(n) {
			operations = append(operations, n)
		}
		if subscripted := n.GetAIndirection().GetArg(); subscripted != nil && !hasPrecedence(subscripted) {
			operations = append(operations, subscripted)
		}
	})
	for _, n := range operations {
		n.Node = sqltree.CallNode(sqltree.ScalarCall(function, -1, &pg.Node{Node: n.Node})).Node
	}
	return root
}

// hasPrecedence reports whether an operator next to the text of n could take only a part of it as its operand.
func hasPrecedence(n *pg.Node) bool {
	switch e := n.Node.(type) {
	case *pg.Node_AExpr, *pg.Node_BoolExpr, *pg.Node_NullTest, *pg.Node_BooleanTest, *pg.Node_CollateClause, *pg.Node_JsonIsPredicate,
		*pg.Node_SubLink, *pg.Node_TypeCast:
		return true
	case *pg.Node_FuncCall: // such as AT TIME ZONE
		return e.FuncCall.Funcformat == pg.CoercionForm_COERCE_SQL_SYNTAX
	case *pg.Node_AConst:
		return e.AConst.GetIval().GetIval() < 0 || strings.HasPrefix(e.AConst.GetFval().GetFval(), "-")
	}
	return false
}

func deparse(n *pg.Node) (string, error) {
	sel := &pg.SelectStmt{
		TargetList:  []*pg.Node{{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Val: n}}}},
		LimitOption: pg.LimitOption_LIMIT_OPTION_DEFAULT, Op: pg.SetOperation_SETOP_NONE,
	}
	out, err := pg.Deparse(&pg.ParseResult{Stmts: []*pg.RawStmt{{Stmt: &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}}}})
	text, ok := strings.CutPrefix(out, "SELECT ")
	if err != nil || !ok {
		return "", sqlerr.New(sqlerr.FeatureNotSupported, "could not store expression: %v", err)
	}
	return text, nil
}
