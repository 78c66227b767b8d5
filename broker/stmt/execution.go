package stmt

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Execution is the state of one run of a statement: its limits, its connection to the servers and
// its output. It is used by the session's goroutine.
type Execution struct {
	// TagWarnings are the plan's warnings about a query as of a tag (a named commit). See
	// compiler.Query.
	TagWarnings []string

	env      *Env
	Prepared *Prepared
	Start    time.Time
	Paused   bool      // the client fetches a few rows at a time
	Pipeline *Pipeline // nil unless the client may have sent further executions

	// Host.Begin sets the following fields. They stay zero for most utility statements.
	Running *Running
	Ctx     context.Context
	Stop    context.CancelFunc // cancels Ctx
	FnCtx   *fn.Context
	Memory  *resource.Account
	Charge  *resource.QuotaCharge
	// OwnerLimits apply in addition to the session's limits if the statement runs on a schedule that a user has set.
	OwnerLimits settings.Limits
	// FetchTimer cancels a paused statement if one fetch exceeds FetchTimeout. It is nil without a timeout.
	FetchTimer   *time.Timer
	FetchTimeout time.Duration
	// Activity observes the broker's work for a statement that has a FetchTimer.
	Activity *resource.Activity

	// The statement's Execute method sets the following output fields.
	Columns []plan.OutCol
	Tag     string // command tag; the session adds the row count to SELECT, FETCH and COPY
	Rows    rel.Rows
	Batches []*column.Batch // materialized rows, which are returned before Rows
	Notices []Notice
	// Transfer is a *bulk.CopyIn for COPY FROM STDIN, and a *bulk.Options for COPY TO STDOUT.
	Transfer any

	Runner          leaf.Runner
	Stats           *leaf.Stats // set when all rows have been read
	RowCount        int64       // rows returned so far
	CascadeDepth    int         // referential actions that are running
	Err             error
	Watch           *authz.Watch
	hidesAboveScans bool // see compiler.Query.HidesAboveScans
	HasHiddenData   bool // a policy hides rows or values from the statement

	stale         []string // the warnings about staleness that have been queued as notices
	workloadClass *resource.Rule
	releaseSlot   func() // releases the admission slot; nil without one
	snapshotSaved bool   // this statement has already updated the last_snapshot setting
	configBytes   int64  // what CoverConfig has reserved
	// CaughtUp is shared with the copies that Env.Query makes, and with the session's nextval.
	CaughtUp *CatchUpState
}

// NewExecution returns the initial state of a run of p.
func (env *Env) NewExecution(p *Prepared) Execution {
	return Execution{env: env, Prepared: p, Columns: p.Columns, Start: env.Now(), CaughtUp: new(CatchUpState)}
}

// Admitted reports whether the statement holds an admission slot.
func (ex *Execution) Admitted() bool { return ex.releaseSlot != nil }

// ErrCanceled is the error of a statement that a user canceled.
var ErrCanceled = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request")

// Running describes an executing statement, so that it can be listed and canceled.
type Running struct {
	ID        string
	App       string
	Client    string // ID assigned by the client, or ""
	Text      string
	Start     time.Time
	Cancel    context.CancelCauseFunc
	Execution *Execution // nil while a long statement is still being parsed or planned
	// slot guards Execution.releaseSlot. An operator that waits for a lock gives up the admission
	// slot, and may do so on another goroutine.
	slot sync.Mutex
}

// TextColumn returns a result column of type text.
func TextColumn(name string) plan.OutCol { return plan.OutCol{Name: name, Type: schema.Text} }

// Notice is a message that accompanies a result, such as a warning.
type Notice struct{ Severity, Code, Message string }

// Next returns the next rows, nil at the end. The batch is valid until the
// following call.
func (ex *Execution) Next() (*column.Batch, error) {
	if len(ex.Batches) > 0 {
		b := ex.Batches[0]
		if end := outputEnd(b, 0); end < b.N {
			b, ex.Batches[0] = b.Slice(0, end), b.Slice(end, b.N)
		} else {
			ex.Batches = ex.Batches[1:]
		}
		ex.RowCount += int64(b.N)
		return b, nil
	}
	if ex.Rows == nil {
		return nil, nil
	}
	for {
		b, err := ex.Rows.Next()
		if err == nil && b != nil {
			err = ex.Watch.Check(ex.Ctx)
		}
		if err != nil {
			ex.Err = ex.ClientError(err)
			return nil, ex.Err
		}
		if b == nil || b.N > 0 {
			if b != nil {
				ex.RowCount += int64(b.N)
				ex.saveSnapshot()
			}
			return b, nil
		}
	}
}

// saveSnapshot sets last_snapshot as soon as the first rows are returned, if the client fetches the
// result incrementally.
func (ex *Execution) saveSnapshot() {
	if !ex.Paused || ex.snapshotSaved || ex.Runner == nil {
		return
	}
	ex.snapshotSaved = true
	if at := ex.Runner.Stats().Snapshot; at != nil {
		ex.env.Settings.LastSnapshot = at
	}
}

// MemoryLimit returns the memory limit that the statement gets for the setting limit. A scan needs slightly less memory
// if no value matches, hidden or not. A user could measure that with an exact limit, so it is raised by a
// random amount.
func (ex *Execution) MemoryLimit(limit int64) int64 {
	const margin = 4 << 20
	if limit = settings.Stricter(limit, ex.OwnerLimits.Memory); limit == 0 || !ex.HasHiddenData && !ex.Prepared.hidesData() {
		return limit
	}
	return max(limit, limit+margin+rand.Int64N(margin)) // max handles an overflow
}

// ClientError prepares an error for the client. It removes row values that the user may not read,
// and replaces a context error with the cause of the cancellation.
func (ex *Execution) ClientError(err error) error {
	if ex.Prepared.hidesRows() {
		RedactRow(err)
	}
	if ex.HasHiddenData && sqlerr.Code(err) == sqlerr.OutOfMemory { // its sizes can depend on hidden values
		err = sqlerr.New(sqlerr.OutOfMemory, "out of memory").WithHint("Raise memory_limit, or make the query read or keep fewer rows.")
	}
	if ex.Ctx == nil || ex.Ctx.Err() == nil {
		return err
	}
	if sqlerr.Code(err) == sqlerr.TransactionUnknown {
		return err // a cancellation error would tell the client that nothing was committed
	}
	var named *sqlerr.Error
	if errors.As(err, &named) && named.Code == sqlerr.QueryCanceled && named.Detail != "" {
		// Keep this error, because its detail names the server that was too slow.
		return err
	}
	var cause *sqlerr.Error
	if errors.As(context.Cause(ex.Ctx), &cause) {
		return cause
	}
	return ErrCanceled // the caller's own context ended
}

// Notice queues a message for the client.
func (ex *Execution) Notice(severity, code, message string) {
	ex.Notices = append(ex.Notices, Notice{severity, code, message})
}

// Stale returns the warnings, so far, that the result may lack recent rows. It also queues the new ones
// as notices.
func (ex *Execution) Stale() []string {
	if ex.Runner != nil {
		ex.warnStale(ex.Runner.Stale())
	}
	return ex.stale
}

func (ex *Execution) warnStale(warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(ex.stale, w) {
			ex.stale = append(ex.stale, w)
			ex.Notice("WARNING", sqlerr.StaleResult, w)
		}
	}
}

var errFromRow = errors.New("an expression of the table failed for a row")

// MarkRowError marks a data exception from a table's own expression for RedactRow, because it can quote any column
// of the row. It returns other errors unchanged.
func MarkRowError(err error) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || !strings.HasPrefix(e.Code, "22") {
		return err
	}
	marked := *e
	marked.Err = errors.Join(e.Err, errFromRow)
	return &marked
}

// RedactRow removes the row values from a constraint violation, in place.
func RedactRow(err error) {
	switch e := (*sqlerr.Error)(nil); {
	case !errors.As(err, &e):
	case strings.HasPrefix(e.Code, "23"):
		e.Detail = ""
	case errors.Is(e.Err, errFromRow):
		*e = *sqlerr.New(e.Code, "%w", errFromRow)
	case e.Code == sqlerr.PeriodTaken:
		e.Message, e.Detail = "the key already has a value for that valid time", ""
	case e.Code == sqlerr.InvalidPeriod:
		e.Message = "invalid period: the end is not after the start"
	}
}

// NoticeSkipped adds the notice for a statement that was skipped because of IF NOT EXISTS, if
// exists is true, or otherwise because of IF EXISTS.
func (ex *Execution) NoticeSkipped(what, name string, exists bool) {
	if exists {
		ex.Notice("NOTICE", sqlerr.DuplicateTable, what+` "`+name+`" already exists, skipping`)
		return
	}
	ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, what+` "`+name+`" does not exist, skipping`)
}

// CoverConfig reserves the memory for parsing the config of t, which a short statement can do several times.
// A statement parses one config at a time, so it pays only for the largest.
func (ex *Execution) CoverConfig(t *schema.Table) error {
	if more := pinotconf.ParseBytes(t.Config.Raw) - ex.configBytes; more > 0 {
		if err := ex.Memory.Reserve(more); err != nil {
			return err
		}
		ex.configBytes += more
	}
	return nil
}
