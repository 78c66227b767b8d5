package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// constantsAt returns the constants of a long chain of comparisons that the parser collapsed into
// its first comparison, or nil.
func (b *binder) constantsAt(constant *pg.Node) *sql.Constants {
	if len(b.stmt.Extensions) == 0 {
		return nil
	}
	return b.stmt.Extensions[nodeLoc(constant)].Constants
}

// comparisons binds left op c1 AND left op c2 AND …, or the same with OR.
func (tc *checker) comparisons(op string, left Expr, c *sql.Constants, loc int) (Expr, error) {
	t := left.Type()
	oneOf := op == "=" && c.Or || op == "<>" && !c.Or
	switch {
	case oneOf && len(c.Texts) > 0 && isText(t):
		values := make([]column.Value, len(c.Texts))
		for i, s := range c.Texts {
			values[i] = column.BytesValue(schema.Text, []byte(s))
		}
		return newIn(left, values, !c.Or), nil
	case len(c.Texts) > 0:
	case oneOf:
		if in := newIntegerIn(left, c.Integers, !c.Or); in != nil {
			return in, nil
		}
	case t.IsNumeric() && op != "=" && op != "<>":
		return tc.binary(op, left, integerConst(decisiveBound(op, c)), loc)
	}
	return tc.eachComparison(op, left, c, loc)
}

// decisiveBound returns the constant that decides a chain of < or > comparisons: the tightest bound
// for AND and the loosest for OR.
func decisiveBound(op string, c *sql.Constants) int64 {
	if (op[0] == '>') != c.Or {
		return slices.Max(c.Integers)
	}
	return slices.Min(c.Integers)
}

// integerConst returns an integer literal: int4 if it fits, otherwise int8.
func integerConst(v int64) *Const {
	t := schema.Int32
	if v != int64(int32(v)) {
		t = schema.Int64
	}
	return &Const{Value: column.IntValue(t, v)}
}

// eachComparison binds one comparison for each distinct constant.
func (tc *checker) eachComparison(op string, left Expr, c *sql.Constants, loc int) (Expr, error) {
	var parts []Expr
	add := func(k *Const) error {
		if err := tc.checkCanceled(); err != nil {
			return err
		}
		e, err := tc.binary(op, left, k, loc)
		parts = append(parts, e)
		return err
	}
	integers := map[int64]bool{}
	for _, v := range c.Integers {
		if integers[v] {
			continue
		}
		integers[v] = true
		if err := add(integerConst(v)); err != nil {
			return nil, err
		}
	}
	texts := map[string]bool{}
	for _, v := range c.Texts {
		if texts[v] {
			continue
		}
		texts[v] = true
		k := &Const{Value: column.BytesValue(schema.Unknown, []byte(v))}
		tc.literals[k] = loc
		if err := add(k); err != nil {
			return nil, err
		}
	}
	return foldLogic(parts, c.Or), nil
}

// comparableSyntax returns the syntax tree by which repetitions of a subquery are recognized, or
// nil if the tree is incomplete.
func (b *binder) comparableSyntax(s *pg.SubLink) *pg.SubLink {
	if !b.isComplete(&pg.Node{Node: &pg.Node_SubLink{SubLink: s}}) {
		return nil
	}
	return s
}

// isComplete reports whether a syntax tree fully describes its part of the statement. It may not if
// the parser recorded extensions outside the tree. Only QUALIFY can be attributed to a subtree: it
// is recorded at the first output of its SELECT.
func (b *binder) isComplete(n *pg.Node) bool {
	if len(b.stmt.Extensions) == 0 {
		return true
	}
	for _, e := range b.stmt.Extensions {
		if e.Kind != sql.ExtQualify {
			return false
		}
	}
	complete := true
	walkSyntax(n.ProtoReflect(), func(m protoreflect.Message) {
		if output, ok := m.Interface().(*pg.ResTarget); ok {
			_, qualified := b.stmt.Extensions[int(output.Location)]
			complete = complete && !qualified
		}
	})
	return complete
}

// sameExpr reports whether two expressions have the same syntax.
func (b *binder) sameExpr(x, y *pg.Node) bool {
	return x == y || sameSyntax(x, y) && b.isComplete(x) && b.isComplete(y)
}
