package plan

import (
	"math"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// integersAt returns the long integer IN list that the parser collapsed into its first element, or
// nil.
func (b *binder) integersAt(nodes []*pg.Node) *sql.Extension {
	if len(b.stmt.Extensions) == 0 || len(nodes) != 1 {
		return nil
	}
	ext, ok := b.stmt.Extensions[nodeLoc(nodes[0])]
	if !ok || ext.Kind != sql.ExtIntegers {
		return nil
	}
	return &ext
}

// newIntegerIn builds an IN list of integers. It returns nil unless left is an integer that can
// equal one of the values.
func newIntegerIn(left Expr, values []int64, negated bool) Expr {
	t := left.Type()
	if t != schema.Int16 && t != schema.Int32 && t != schema.Int64 {
		return nil
	}
	in := &In{Arg: left, List: column.New(t, len(values)), Negated: negated}
	least, most := int64(math.MinInt32), int64(math.MaxInt32)
	if t == schema.Int16 {
		least, most = math.MinInt16, math.MaxInt16
	}
	seen := make(map[int64]struct{}, len(values))
	for _, v := range values {
		if t != schema.Int64 && (v < least || v > most) {
			continue // out of range for the left operand
		}
		if _, dup := seen[v]; !dup {
			seen[v] = struct{}{}
			in.List.Append(column.IntValue(t, v))
		}
	}
	if in.List.N == 0 {
		return nil
	}
	return in
}

// integerNodes expands a collapsed integer list to the nodes that the grammar would have produced.
func integerNodes(ext *sql.Extension) []*pg.Node {
	values := ext.Integers()
	out := make([]*pg.Node, len(values))
	for i, v := range values {
		c := &pg.A_Const{Location: int32(ext.Start)}
		if v <= math.MaxInt32 {
			c.Val = &pg.A_Const_Ival{Ival: &pg.Integer{Ival: int32(v)}}
		} else {
			c.Val = &pg.A_Const_Fval{Fval: &pg.Float{Fval: strconv.FormatInt(v, 10)}}
		}
		out[i] = &pg.Node{Node: &pg.Node_AConst{AConst: c}}
	}
	return out
}
