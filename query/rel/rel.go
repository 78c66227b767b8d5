// Package rel runs the broker's part of a plan: pull operators over batches
// that merge, join, sort and group what leaves deliver. It knows plans,
// expressions and aggregations; where leaves run is the business of Leaves.
package rel

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Leaves runs the leaves of a plan on servers.
type Leaves interface {
	// RunLeaf runs leaf and hands each batch to emit, one at a time; emit
	// keeps the batch. It returns when all is delivered, when emit fails (with
	// that error), or when the context of ctx ends.
	RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error
	// RunGroups is RunLeaf for an aggregating leaf. A batch with finished set
	// holds group columns and results, of which at least those that are wanted
	// are given, and groups that no other batch has; the others hold group
	// columns and states.
	RunGroups(ctx *fn.Context, leaf *plan.Leaf, want *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error
	// RunGather runs what is below a Gather on servers and hands each batch to emit, as
	// RunLeaf does.
	RunGather(ctx *fn.Context, g *Gathering, emit func(*column.Batch) error) error
	// SendsSides reports whether the rows of build had better not come here on their way to the
	// servers that read leaf. If so, RunLeaf and RunGroups get a leaf that has plan.LeafJoin.From.
	SendsSides(leaf, build *plan.Leaf) bool
	// MakesTables reports whether servers make tables of the rows of build sides themselves. Those
	// of plan.LeafJoin.Table need find nothing then.
	MakesTables() bool
	// NoteSides says who is told what leaves that give such rows did.
	NoteSides(done func(n plan.Node, s Stats))
	// Near reports whether a leaf is read in this process, and so quickly that it does not need a
	// goroutine of its own.
	Near(leaf *plan.Leaf) bool
}

// NoServers is the Leaves of a plan that reads no table: running a leaf fails, and no optimization
// applies. Test doubles embed it.
type NoServers struct{}

func errNoServers() error {
	return sqlerr.New(sqlerr.InternalError, "the plan requires servers, but none is available")
}

// RunLeaf implements Leaves.
func (NoServers) RunLeaf(*fn.Context, *plan.Leaf, func(*column.Batch) error) error {
	return errNoServers()
}

// RunGroups implements Leaves.
func (NoServers) RunGroups(*fn.Context, *plan.Leaf, *plan.GroupPushdown, func(*column.Batch, bool) error) error {
	return errNoServers()
}

// RunGather implements Leaves.
func (NoServers) RunGather(*fn.Context, *Gathering, func(*column.Batch) error) error {
	return errNoServers()
}

// SendsSides implements Leaves.
func (NoServers) SendsSides(_, _ *plan.Leaf) bool { return false }

// MakesTables implements Leaves.
func (NoServers) MakesTables() bool { return false }

// NoteSides implements Leaves.
func (NoServers) NoteSides(func(plan.Node, Stats)) {}

// Near implements Leaves.
func (NoServers) Near(*plan.Leaf) bool { return false }

// Env is what a plan runs in. What the operators hold is taken from the memory of
// the context; beyond its limit the query fails with 53200.
type Env struct {
	// Leaves may be nil, which means NoServers.
	Leaves Leaves
	// Ports give what other servers send to the operators of a stage, by plan.Redistribute's
	// Port.
	Ports []Source
	// Spill takes what operators cannot hold in memory; nil: they fail.
	Spill *resource.Spill
	// OnDone, when not nil, is called when an operator is exhausted or closed,
	// with the rows that it gave.
	OnDone func(n plan.Node, s Stats)
	// Stop, when not nil, ends the context of the plan: Rows.Close calls it. Without it
	// the plan has a context of its own.
	Stop context.CancelFunc
}

// Stats is what one operator did.
type Stats struct {
	Rows    int64
	Batches int64
	// Time is how long its rows were waited for, and PeakBytes the most memory that was
	// held meanwhile; both with its inputs.
	Time      time.Duration
	PeakBytes int64
}

// Rows is the result of a plan. It is used by one goroutine and must be closed.
type Rows interface {
	// Columns describes the columns of all batches.
	Columns() []plan.OutCol
	// Next returns the next batch, nil at the end. The batch is the caller's
	// until the following call of Next.
	Next() (*column.Batch, error)
	// Close ends the plan and waits for what it started. It may be called at
	// any time and more than once.
	Close()
}
