package plan

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Dozens of loops in the planner take quadratic time or more for some statement, and few of them can
// return an error. What they have in common is that they walk or compare trees. The walks therefore
// call Poll, which ends planning with sqlerr.Abort, as PostgreSQL's tree walkers do with longjmp.
//
// The walks have no context parameter, which would have to pass through nearly every function of the
// planner and the executor. Poll finds the context by the ID of the goroutine instead. That is slow,
// so Poll does it for a small sample of its calls, and only while some statement is slow to plan.

const (
	// slowPlanning is the time after which Poll starts to watch a statement.
	slowPlanning = 50 * time.Millisecond
	// pollsPerCheck is the mean number of calls of Poll between two checks.
	pollsPerCheck = 1 << 12
	// maxCheckPause is the longest time for which Poll skips its checks.
	maxCheckPause = 20 * time.Millisecond
	// maxStackFrames limits recursion, because a stack overflow ends the process. The parser limits
	// the depth of each text, but inlining views, functions and CTEs adds their depths.
	maxStackFrames = 50_000
	// NodeBytes is the estimated memory of an expression or a column, with the copies that later
	// passes make of it.
	NodeBytes = 256
)

var (
	// planners maps the ID of each goroutine inside Interruptible to its innermost *scope.
	planners sync.Map
	// slowPlanners counts the calls of Interruptible that have run for longer than slowPlanning.
	slowPlanners atomic.Int32
	// nextCheck is the time since clockStart before which Poll skips its checks.
	nextCheck  atomic.Int64
	clockStart = time.Now()
)

// scope is a call of Interruptible or AllowInterrupts. Only its own goroutine uses it.
type scope struct {
	ctx   *fn.Context
	holds int // the calls of HoldInterrupts that have not been resumed
}

// Interruptible runs passes, and ends them early if ctx is canceled, if they recurse too deeply or
// if Charge fails. It returns any other panic as an internal error. Planning holds no shared state,
// so it can be abandoned at any point.
func Interruptible(ctx *fn.Context, passes func() error) (err error) {
	defer enterScope(ctx)()
	defer Recover(&err)
	if err := passes(); err != nil {
		return err
	}
	return ctx.Canceled() // constant folding ignores all errors, including this one
}

func enterScope(ctx *fn.Context) (leave func()) {
	id := goroutineID()
	outer, nested := planners.Swap(id, &scope{ctx: ctx})
	slow := time.AfterFunc(slowPlanning, func() { slowPlanners.Add(1) })
	return func() {
		if !slow.Stop() {
			slowPlanners.Add(-1)
		}
		if nested {
			planners.Store(id, outer)
		} else {
			planners.Delete(id)
		}
	}
}

// Recover stores a panic in *err, as Interruptible does. It must be deferred.
func Recover(err *error) {
	if p := recover(); p != nil {
		*err = sqlerr.Panic(p)
	}
}

// Poll is called for each step of a walk over expressions, relations or operators. It does nothing
// outside Interruptible.
func Poll() {
	if slowPlanners.Load() > 0 {
		pollSample(1)
	}
}

// pollValues is Poll for a step that reads two constants, which can take as long as millions of other steps.
func pollValues(a, b *column.Value) {
	const bytesPerStep = 64
	if slowPlanners.Load() > 0 {
		pollSample(1 + (fn.ValueBytes(*a)+fn.ValueBytes(*b))/bytesPerStep)
	}
}

func pollSample(steps int) {
	if int(rand.Uint32()%pollsPerCheck) >= steps {
		return
	}
	start := time.Since(clockStart)
	if start < time.Duration(nextCheck.Load()) {
		return
	}
	defer func() {
		// A check takes time proportional to the depth of the stack, so pause for longer after a slow one.
		end := time.Since(clockStart)
		nextCheck.Store(int64(end + min(20*(end-start), maxCheckPause)))
	}()
	ctx := Current()
	if ctx == nil {
		return
	}
	interruptIf(ctx.Canceled())
	if runtime.Callers(maxStackFrames, make([]uintptr, 1)) > 0 {
		sqlerr.Abort(sqlerr.New(sqlerr.StatementTooComplex, "stack depth limit exceeded").
			WithDetail("The statement is nested too deeply once its views, functions and common table expressions are expanded."))
	}
}

// Current returns the context of the goroutine's innermost call of Interruptible or AllowInterrupts. It returns nil
// if there is none, or if interrupts are held. It takes microseconds.
func Current() *fn.Context {
	if s := currentScope(); s != nil && s.holds == 0 {
		return s.ctx
	}
	return nil
}

func currentScope() *scope {
	stored, _ := planners.Load(goroutineID())
	s, _ := stored.(*scope)
	return s
}

// Check is like Poll, but notices a cancellation of ctx at once. It is for loops with few, expensive steps. The caller
// must run below Recover.
func Check(ctx *fn.Context) {
	Poll()
	interruptIf(ctx.Canceled())
}

// Charge calls Check, and charges the statement for a part of its plan. A pass calls it
// wherever its output can be much larger than its input.
func Charge(ctx *fn.Context, bytes int) {
	Check(ctx)
	interruptIf(ctx.Memory.Reserve(int64(bytes)))
}

// ChargeNode calls Charge for the root of e, including the value of a constant.
func ChargeNode(ctx *fn.Context, e Expr) {
	bytes := NodeBytes
	switch e := e.(type) {
	case *Const:
		bytes += fn.ValueBytes(e.Value)
	case *Call:
		if predicate, ok := strings.CutPrefix(e.Fn.Name, FilterMVPrefix); ok {
			bytes += int(sql.ParseBytes(predicate)) // a server compiles each copy, outside the statement's memory limit
		}
	}
	Charge(ctx, bytes)
}

// ChargeText calls Charge for a long part of a printed plan, which can repeat a name or a constant any number
// of times. It does nothing outside Interruptible.
func ChargeText(bytes int) {
	if bytes <= NodeBytes {
		return
	}
	if ctx := Current(); ctx != nil {
		Charge(ctx, 2*bytes) // the text is copied as it grows
	}
}

func interruptIf(err error) {
	if err != nil {
		sqlerr.Abort(err)
	}
}

// goroutineID returns the start of the goroutine's stack trace, such as "goroutine 17 ".
func goroutineID() string {
	var buf [32]byte
	id, _, _ := bytes.Cut(buf[:runtime.Stack(buf[:], false)], []byte("["))
	return string(id)
}
