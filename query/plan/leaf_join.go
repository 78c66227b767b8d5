package plan

import (
	"errors"

	"github.com/alluviumdb/alluvium/query/join"
)

// LeafJoin is a broadcast hash join that runs on the server that scans the leaf. Rows that pass
// Leaf.Filter go through Leaf.Joins in order and then through Leaf.After, before they are grouped,
// sorted or returned.
//
// The leaf is the left, probe side. Kind is JoinInner, JoinLeft, JoinSemi or JoinAnti. Build
// columns appear in Leaf.Cols with LeafCol.Join set. Keys can reference the columns of earlier
// joins, and Residual also those of this join.
type LeafJoin struct {
	Kind JoinKind
	// Build is the plan of the build side, which runs before the leaf. It is nil on a server. If it is
	// a Redistribute, a stage broadcasts the rows to the probing servers.
	Build Node
	// Keys are the probe-side join keys. Keys[i] is compared with column BuildKeys[i] of Build.
	Keys      []Expr
	BuildKeys []int
	// Residual is an additional join predicate, or nil.
	Residual Expr
	// NullAware gives JoinAnti the semantics of NOT IN: a NULL key on either side rejects the probe
	// row, unless the build side is empty.
	NullAware bool
	// SwapRows, if not 0, is a threshold for the actual row count of Build. Reaching it means that
	// the build side was underestimated, and that the join would be cheaper with its sides swapped.
	SwapRows float64
	// FewRows is true if Build should return so few rows that relaying them through the broker is cheaper than
	// a stream from each server to every other one.
	FewRows bool
	// Table is the hash table, once Build has run.
	Table *join.Table
	// From, if set, is used instead of Table. It is the Leaf or the Redistribute whose servers send the
	// build rows directly to the probing servers.
	From Node
}

// HasColumns reports whether the joined rows have the columns of Build.
func (j *LeafJoin) HasColumns() bool { return j.Kind == JoinInner || j.Kind == JoinLeft }

// ErrSideTooLarge is wrapped by the error of a leaf whose build side is too large to broadcast. The
// caller can retry with distribute.WithoutLeafJoins.
var ErrSideTooLarge = errors.New("the build side of a join is too large to broadcast")
