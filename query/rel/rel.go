// Package rel implements the relational operators above the leaves of a plan, such as joins,
// aggregation, sorts, windows and subqueries. They are vectorized pull operators that spill under
// memory pressure. They run on the broker, and on servers in exchange stages.
//
// A leaf is a table scan together with the filters, joins and aggregation that were pushed down
// into it. Leaves run on servers, through an implementation of the Leaves interface. See DESIGN.md.
package rel

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Leaves runs the leaves of a plan on servers.
type Leaves interface {
	// RunLeaf runs leaf and calls emit serially for each batch, transferring ownership. It returns
	// early if emit fails, with that error, or if ctx is canceled.
	RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error
	// RunGroups is like RunLeaf, for a leaf that aggregates. Each batch starts with the group keys,
	// and emit's argument finished determines what follows them:
	//
	//   - If false, partial aggregate states, which the caller must merge.
	//   - If true, final results. These groups occur in no other batch, and groups that fail the
	//     pushed-down conditions in want may be omitted.
	RunGroups(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error
	// RunGather runs the subplan below a Gather node on servers and passes each batch to emit, as
	// RunLeaf does.
	RunGather(ctx *fn.Context, g *Gathering, emit func(*column.Batch) error) error
	// ExchangesBuildSide decides how the join j of leaf receives its build side, which must be a
	// *plan.Leaf. It returns true if servers should send those rows directly to each other instead
	// of through the broker. The leaf passed to RunLeaf or RunGroups then has plan.LeafJoin.From
	// set.
	ExchangesBuildSide(ctx *fn.Context, leaf *plan.Leaf, j *plan.LeafJoin) bool
	// BuildsHashTables reports whether servers build join hash tables themselves, so that
	// plan.LeafJoin.Table only needs to carry the rows.
	BuildsHashTables() bool
	// OnBuildSideStats registers a callback for the statistics of build sides sent between servers.
	OnBuildSideStats(done func(n plan.Node, s Stats))
	// Near reports whether leaf runs in this process and is too cheap to justify a goroutine.
	Near(leaf *plan.Leaf) bool
}

// NoServers implements Leaves for a plan that reads no table. Running a leaf fails, and all
// optional optimizations are off. Test doubles embed it.
type NoServers struct{}

func errNoServers() error {
	return sqlerr.New(sqlerr.InternalError, "no server is available to execute the query plan")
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

// ExchangesBuildSide implements Leaves.
func (NoServers) ExchangesBuildSide(*fn.Context, *plan.Leaf, *plan.LeafJoin) bool { return false }

// BuildsHashTables implements Leaves.
func (NoServers) BuildsHashTables() bool { return false }

// OnBuildSideStats implements Leaves.
func (NoServers) OnBuildSideStats(func(plan.Node, Stats)) {}

// Near implements Leaves.
func (NoServers) Near(*plan.Leaf) bool { return false }

// Env is the execution environment of a plan. Operators charge memory to the context's account;
// exceeding its limit fails the query with SQLSTATE 53200.
type Env struct {
	// Leaves may be nil, which means NoServers.
	Leaves Leaves
	// Ports supply the rows that this stage of a distributed plan receives from other stages,
	// indexed by plan.Redistribute.Port.
	Ports []Source
	// Spill provides temporary files. If it is nil, spilling is disabled.
	Spill *resource.Spill
	// OnDone, if not nil, receives each operator's statistics when it is first closed. Calls are
	// serialized.
	OnDone func(n plan.Node, s Stats)
	// OnLargeBuild, if not nil, is called for each batch of a broadcast join's build side once its
	// row count exceeds plan.LeafJoin.SwapRows. Calls may be concurrent. Returning an error aborts
	// the plan.
	OnLargeBuild func(*plan.LeafJoin) error
	// Replan, if not nil, is called when the plan has produced its first batch, or has failed before that
	// with cause. It returns an equivalent plan to start over with, or else nil and cause.
	Replan func(cause error) (plan.Node, error)
	// Stop, if not nil, cancels the plan's context and is called by Rows.Close. Otherwise Run
	// derives a cancelable context.
	Stop context.CancelFunc
}

// Stats holds the execution statistics of one operator.
type Stats struct {
	Rows    int64
	Batches int64
	// Time is wall-clock time and PeakBytes is peak memory. Both include the operator's inputs.
	Time      time.Duration
	PeakBytes int64
}

// Rows is the result of a plan. It is used by one goroutine and must be closed.
type Rows interface {
	// Next returns the next batch, or nil at the end. The batch is valid until the next call.
	Next() (*column.Batch, error)
	// Close cancels the plan and waits for its goroutines. It is idempotent.
	Close()
}

// AppendRowKey appends a key of the values of row i; equal rows have equal keys and
// NULLs equal each other.
func AppendRowKey(dst []byte, cols []*column.Vector, i int) []byte {
	for _, v := range cols {
		dst = kernel.AppendKey(dst, v, i)
	}
	return dst
}
