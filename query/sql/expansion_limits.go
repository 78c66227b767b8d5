package sql

import (
	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// INVARIANT: the size of a syntax tree, with a shared node counted once per reference, is within
// TreeBytes of its text. Callers charge that much memory, and walk or copy trees without interruption.
// Any syntax that repeats an operand would otherwise grow exponentially when it is nested.

// Period predicates and VALID_TIME EVERY are expanded to larger trees, within these limits.
const (
	expansionFactor   = 6 // relative to the tree as written
	bytesPerEvery     = 512 << 10
	maxExpansionBytes = 32 << 20
)

// expand is called before an expansion adds the given bytes, and one occurrence of each of the operands,
// to the syntax tree.
func (w *parseWork) expand(bytes int64, operands ...*pg.Node) error {
	if w.maxExpanded == 0 {
		_, w.maxExpanded = treeBytes(w.text)
	}
	w.expanded += bytes
	var count func(protoreflect.Message)
	count = func(m protoreflect.Message) {
		if w.expanded += bytesPerMessage; w.expanded <= w.maxExpanded {
			EachChild(m, count)
		}
	}
	for _, n := range operands {
		count(n.ProtoReflect())
	}
	if w.expanded > w.maxExpanded {
		return sqlerr.New(sqlerr.StatementTooComplex, "statement is too large once its periods and VALID_TIME EVERY clauses are expanded").
			WithHint("Compute the bounds of the periods in a subquery.")
	}
	return nil
}

// unshareAssignments keeps the source of each SET (a, b, …) = source only in the assignment of the first
// column. The parser refers to the source from every column.
func unshareAssignments(m protoreflect.Message) {
	if ref, ok := m.Interface().(*pg.MultiAssignRef); ok && ref.Colno > 1 {
		ref.Source = nil
	}
	EachChild(m, unshareAssignments)
}
