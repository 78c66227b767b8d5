package fn

import (
	"strconv"

	"github.com/theory/sqljson/path"
	"github.com/theory/sqljson/path/ast"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// maxJSONPathBytes bounds the text of a jsonpath. The library prints and evaluates a path
// recursively and has no depth limit of its own; a path is never deeper than it is long.
const maxJSONPathBytes = 32 << 10

// compileJSONPath parses a jsonpath. It fails with 54001 if the path is too long and with 42601
// if the path is malformed.
func compileJSONPath(s string) (_ *path.Path, err error) {
	defer recoverNumberRange(&err)
	if len(s) > maxJSONPathBytes {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "jsonpath expression is too long").
			WithDetail("A jsonpath expression can have at most %d bytes.", maxJSONPathBytes)
	}
	p, err := path.Parse(s)
	if err != nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "invalid input syntax for type jsonpath: %q", s).WithDetail("%v", err)
	}
	return p, nil
}

func errPathNumberRange() error {
	return sqlerr.Unsupported("a number in a jsonpath that exceeds the range of bigint or double precision")
}

// recoverNumberRange turns the library's panic for a number beyond int64 or float64 into an error.
// It must be deferred.
func recoverNumberRange(err *error) {
	switch p := recover().(type) {
	case nil:
	case *strconv.NumError:
		*err = errPathNumberRange()
	default:
		panic(p)
	}
}

// jsonPathFanOut returns an upper bound on how often one item of a document can occur in a
// sequence that the evaluation of node builds. For example, $[0,0][0,0] returns one item four
// times. depth is the nesting depth of the document.
func jsonPathFanOut(node ast.Node, depth int) int {
	sequence, operands := 1, 1
	descents := 0
	for ; node != nil; node = node.Next() {
		switch n := node.(type) {
		case *ast.ArrayIndexNode:
			sequence = MulSize(sequence, len(n.Subscripts()))
			for _, subscript := range n.Subscripts() {
				operands = max(operands, jsonPathFanOut(subscript, depth))
			}
		case *ast.AnyNode:
			// A second .** reaches an item once from each of the item's ancestors.
			if descents++; descents > 1 {
				sequence = MulSize(sequence, depth+1)
			}
		case *ast.BinaryNode:
			operands = max(operands, jsonPathFanOut(n.Left(), depth), jsonPathFanOut(n.Right(), depth))
		case *ast.RegexNode:
			operands = max(operands, jsonPathFanOut(n.Operand(), depth))
		case *ast.UnaryNode:
			if inner := jsonPathFanOut(n.Operand(), depth); n.Operator() == ast.UnaryPlus || n.Operator() == ast.UnaryMinus {
				sequence = MulSize(sequence, inner) // a sign applies to each item of its operand
			} else {
				operands = max(operands, inner)
			}
		}
	}
	return max(sequence, operands)
}

// plainJSONDepth returns the nesting depth of a value from plainJSON; a scalar has depth 0.
func plainJSONDepth(v any) int {
	depth := 0
	switch v := v.(type) {
	case map[string]any:
		for _, x := range v {
			depth = max(depth, 1+plainJSONDepth(x))
		}
	case []any:
		for _, x := range v {
			depth = max(depth, 1+plainJSONDepth(x))
		}
	}
	return depth
}
