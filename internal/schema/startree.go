package schema

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// StarTreeConfig configures one star-tree index, which stores metrics pre-aggregated by a list of
// dimensions.
type StarTreeConfig struct {
	// Dimensions are the columns that the tree splits by, in that order. $ts$DAY is the
	// column ts truncated to days, and $(expression) is an expression on one column.
	Dimensions []string
	// SkipStar lists the dimensions that get no star node (the child that aggregates over all
	// values of a dimension).
	SkipStar []string
	// Metrics are the aggregations that the tree holds; count(*) is always
	// among them.
	Metrics []StarTreeMetric
	// MaxLeaf is the number of records up to which a node is not split; 0
	// means DefaultMaxLeaf.
	MaxLeaf int
}

// StarTreeMetric is an aggregation of a star-tree.
type StarTreeMetric struct {
	// Function is the aggregation's name in upper case, as in SQL.
	Function string
	// Column is what is aggregated; "" for COUNT of all rows or when Expression
	// is set.
	Column string
	// Expression is an SQL expression over columns of the table.
	Expression string
	// Params are constant arguments after the column, as SQL literals.
	Params []string
}

// The bounds of star-trees.
const (
	DefaultMaxLeaf = 10_000
	// MaxStarTreeDimensions is the most dimensions of one tree.
	MaxStarTreeDimensions = 32
)

// String returns the aggregate call in SQL syntax, such as COUNT(*).
func (m *StarTreeMetric) String() string {
	arg := m.Expression
	switch {
	case m.Column != "":
		arg = sqlquote.Ident(m.Column)
	case arg == "":
		arg = "*"
	}
	return m.Function + "(" + strings.Join(append([]string{arg}, m.Params...), ", ") + ")"
}

// ExpressionDimension returns the name of the star-tree dimension that a SQL expression computes.
// No column can have such a name.
func ExpressionDimension(expression string) string { return "$(" + expression + ")" }

// ParseExpressionDimension is the inverse of ExpressionDimension.
func ParseExpressionDimension(name string) (expression string, ok bool) {
	if expression, ok = strings.CutPrefix(name, "$("); !ok {
		return "", false
	}
	return strings.CutSuffix(expression, ")")
}

// CanSplitStarTree reports whether a column of the type can be a star-tree dimension: it must be
// single-valued and support dictionary encoding.
func CanSplitStarTree(t Type) bool {
	return !t.List && t.Kind() != KindInterval && t.Kind() != KindInvalid && t.ID != TypeJSON && t.ID != TypeJSONB
}
