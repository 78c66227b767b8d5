package session

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Execution is the state of one run of a statement: its limits, its connection to the servers and
// its output. It is used by the session's goroutine.
type Execution struct {
	env      *Env
	prepared *Prepared
	start    time.Time
	paused   bool // the client fetches a few rows at a time

	// Host.Begin sets the following fields. They stay zero for most utility statements.
	running *Running
	ctx     context.Context
	stop    context.CancelFunc // cancels Ctx
	fnCtx   *fn.Context
	memory  *resource.Account
	charge  *resource.Tab
	// fetchTimer cancels a paused statement if one fetch exceeds FetchTimeout. It is nil without a timeout.
	fetchTimer   *time.Timer
	fetchTimeout time.Duration

	// The statement sets its output.
	columns []plan.OutCol
	tag     string // command tag; the session adds the row count to SELECT, FETCH and COPY
	rows    rel.Rows
	batches []*column.Batch // materialized rows, which are returned before Rows
	notices []Notice
	// transfer is a *bulk.CopyIn for COPY FROM STDIN, and a *bulk.CopyOptions for COPY TO STDOUT.
	transfer any

	runner   LeafRunner
	stats    *LeafStats // set when all rows have been read
	rowCount int64      // rows returned so far
	err      error
	watch    *Watch
	hides    bool // a policy hides rows or values from the statement

	lane          *resource.Rule
	releaseSlot   func() // releases the admission slot; nil without one
	caughtUp      bool   // the broker has caught up with the log for this statement
	snapshotSaved bool   // last_snapshot has been set
}

// newExecution returns the initial state of a run of p.
func (env *Env) newExecution(p *Prepared) Execution {
	return Execution{env: env, prepared: p, columns: p.Columns, start: env.now()}
}

// admitted reports whether the statement holds an admission slot.
func (r *Execution) admitted() bool { return r.releaseSlot != nil }
