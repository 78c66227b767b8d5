package jsonfn

import (
	"encoding/json"

	"github.com/theory/sqljson/path/ast"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The jsonpath library checks for cancellation at every step of a path, but not while a predicate
// compares each item of one sequence with each item of another. Such a predicate is therefore
// rejected in advance if it could run for more than a few seconds. Costs are roughly nanoseconds.
const (
	maxPredicateCost = 4_000_000_000
	comparisonCost   = 50
	// patternByteCost is the cost per byte of compiling a like_regex pattern, which the library
	// repeats for each item.
	patternByteCost = 50
	// minCostlyInputBytes is the input size below which the check is skipped, because no predicate
	// can approach maxPredicateCost.
	minCostlyInputBytes = 16 << 10
)

// predicateCostChecker follows a path through a document to find the lengths of the sequences that
// predicates compare. It assumes that every filter passes, so the lengths are upper bounds.
type predicateCostChecker struct {
	ctx       *fn.Context
	root      any
	vars      map[string]any
	pathBytes int
	steps     int
	err       error
}

// checkPredicateCost fails with 54000 if a predicate of a path is too expensive for a document.
func checkPredicateCost(ctx *fn.Context, node ast.Node, pathBytes int, root any, vars map[string]any) error {
	c := predicateCostChecker{ctx: ctx, root: root, vars: vars, pathBytes: pathBytes}
	c.walk(node, root, root, discardItem)
	return c.err
}

func discardItem(any) {}

// walk applies node and its successors to item, and emits the results. current is the value of @.
func (c *predicateCostChecker) walk(node ast.Node, item, current any, emit func(any)) {
	if c.steps++; c.steps%4096 == 0 && c.err == nil {
		c.err = c.ctx.Canceled()
	}
	if c.err != nil {
		return
	}
	if node == nil {
		emit(item)
		return
	}
	next := func(v any) { c.walk(node.Next(), v, current, emit) }
	switch n := node.(type) {
	case *ast.ConstNode:
		switch n.Const() {
		case ast.ConstRoot:
			next(c.root)
		case ast.ConstCurrent:
			next(current)
		case ast.ConstAnyArray:
			unwrapItem(item, next)
		case ast.ConstAnyKey:
			unwrapItem(item, func(v any) { eachPlainMember(v, func(_ string, member any) { next(member) }) })
		default:
			next(nil)
		}
	case *ast.VariableNode:
		next(c.vars[n.Text()])
	case *ast.StringNode:
		next(n.Text())
	case *ast.KeyNode:
		unwrapItem(item, func(v any) {
			object, _ := v.(map[string]any)
			if member, ok := object[n.Text()]; ok {
				next(member)
			}
		})
	case *ast.ArrayIndexNode:
		for _, subscript := range n.Subscripts() {
			c.walk(subscript, item, current, discardItem)
			c.eachSubscripted(item, subscript, next)
		}
	case *ast.AnyNode:
		eachDescendant(item, next)
	case *ast.MethodNode:
		switch n.Name() {
		case ast.MethodSize, ast.MethodType:
			next(nil)
		case ast.MethodKeyValue:
			unwrapItem(item, func(v any) {
				eachPlainMember(v, func(key string, member any) { next(map[string]any{"id": nil, "key": key, "value": member}) })
			})
		default:
			next(item)
		}
	case *ast.UnaryNode:
		switch n.Operator() {
		case ast.UnaryFilter:
			unwrapItem(item, func(v any) {
				c.walk(n.Operand(), v, v, discardItem)
				next(v)
			})
		case ast.UnaryPlus, ast.UnaryMinus:
			c.walk(n.Operand(), item, current, next)
		case ast.UnaryNot, ast.UnaryExists, ast.UnaryIsUnknown:
			c.walk(n.Operand(), item, current, discardItem)
			next(nil)
		default: // a method with an argument
			next(item)
		}
	case *ast.RegexNode:
		items, bytes := c.measure(n.Operand(), item, current)
		c.check(fn.MulSize(c.pathBytes, items*patternByteCost+bytes))
		next(nil)
	case *ast.BinaryNode:
		if n.Operator() == ast.BinaryDecimal {
			next(item)
			return
		}
		left, leftBytes := c.measure(n.Left(), item, current)
		right, rightBytes := c.measure(n.Right(), item, current)
		c.check(fn.MulSize(left, right*comparisonCost+rightBytes) + fn.MulSize(right, leftBytes))
		next(nil)
	default:
		next(nil)
	}
}

// measure returns the number of items of an operand, and the bytes of its strings and numbers.
func (c *predicateCostChecker) measure(operand ast.Node, item, current any) (items, bytes int) {
	if operand == nil {
		return 0, 0
	}
	c.walk(operand, item, current, func(v any) {
		unwrapItem(v, func(v any) {
			items++
			switch v := v.(type) {
			case string:
				bytes += len(v)
			case json.Number:
				bytes += len(v)
			}
		})
	})
	return items, bytes
}

func (c *predicateCostChecker) check(cost int) {
	if cost > maxPredicateCost && c.err == nil {
		c.err = sqlerr.New("54000", "jsonpath predicate compares too many items").
			WithHint("Expand the arrays with jsonb_array_elements() and join them instead.")
	}
}

// unwrapItem calls f for each element of an array, or for any other item itself.
func unwrapItem(item any, f func(any)) {
	elements, ok := item.([]any)
	if !ok {
		f(item)
	}
	for _, e := range elements {
		f(e)
	}
}

func eachPlainMember(item any, f func(key string, member any)) {
	object, _ := item.(map[string]any)
	for key, member := range object {
		f(key, member)
	}
}

func eachDescendant(item any, f func(any)) {
	f(item)
	eachPlainMember(item, func(_ string, member any) { eachDescendant(member, f) })
	elements, _ := item.([]any)
	for _, e := range elements {
		eachDescendant(e, f)
	}
}

// eachSubscripted calls f for the elements that a constant subscript or range selects, and otherwise
// for all elements.
func (c *predicateCostChecker) eachSubscripted(item any, subscript ast.Node, f func(any)) {
	elements, isArray := item.([]any)
	if bounds, ok := subscript.(*ast.BinaryNode); ok && isArray {
		last := int64(len(elements)) - 1
		from, known := c.constantIndex(bounds.Left(), last)
		to := from
		if known && bounds.Right() != nil {
			to, known = c.constantIndex(bounds.Right(), last)
		}
		if known {
			for i := max(from, 0); i <= min(to, last); i++ {
				f(elements[i])
			}
			return
		}
	}
	unwrapItem(item, f)
}

// constantIndex evaluates an array subscript that consists of sums and differences of integers,
// integer variables and the keyword "last".
func (c *predicateCostChecker) constantIndex(node ast.Node, last int64) (index int64, ok bool) {
	if node == nil || node.Next() != nil {
		return 0, false
	}
	switch n := node.(type) {
	case *ast.IntegerNode:
		return n.Int(), true
	case *ast.ConstNode:
		return last, n.Const() == ast.ConstLast
	case *ast.VariableNode:
		number, _ := c.vars[n.Text()].(json.Number)
		i, err := number.Int64()
		return i, err == nil
	case *ast.BinaryNode:
		if op := n.Operator(); op == ast.BinaryAdd || op == ast.BinarySub {
			left, leftOK := c.constantIndex(n.Left(), last)
			right, rightOK := c.constantIndex(n.Right(), last)
			if op == ast.BinarySub {
				right = -right
			}
			return left + right, leftOK && rightOK
		}
	}
	return 0, false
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
			sequence = fn.MulSize(sequence, len(n.Subscripts()))
			for _, subscript := range n.Subscripts() {
				operands = max(operands, jsonPathFanOut(subscript, depth))
			}
		case *ast.AnyNode:
			// Each recursive wildcard (.**) after the first can reach an item once from each of the
			// item's ancestors.
			if descents++; descents > 1 {
				sequence = fn.MulSize(sequence, depth+1)
			}
		case *ast.BinaryNode:
			operands = max(operands, jsonPathFanOut(n.Left(), depth), jsonPathFanOut(n.Right(), depth))
		case *ast.RegexNode:
			operands = max(operands, jsonPathFanOut(n.Operand(), depth))
		case *ast.UnaryNode:
			if inner := jsonPathFanOut(n.Operand(), depth); n.Operator() == ast.UnaryPlus || n.Operator() == ast.UnaryMinus {
				sequence = fn.MulSize(sequence, inner) // a sign applies to each item of its operand
			} else {
				operands = max(operands, inner)
			}
		}
	}
	return max(sequence, operands)
}

// plainJSONDepth returns the nesting depth of a value from plainJSONValue. A scalar has depth 0.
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
