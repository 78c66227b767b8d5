package stmt

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A broker learns of another broker's commit shortly after that broker's client does. Behind a load
// balancer, a client can therefore reach a broker that has not seen the client's own write. To
// provide read-your-writes, a statement first gets the log position from the controllers and waits
// for it. Concurrent statements share one request.

// CatchUpMode specifies which committed changes the broker must have seen before a statement runs.
type CatchUpMode int

const (
	// CatchUpNone does not wait. It only reports whether the broker has lost contact with the controllers.
	CatchUpNone CatchUpMode = iota
	// CatchUpWrites waits for the writes that other brokers have committed. If no controller responds
	// in time, it reports how stale the broker's state may be.
	CatchUpWrites
	// CatchUpDefinitions is like CatchUpWrites, but also waits for changes made through the
	// controller's HTTP API. It therefore applies even in a cluster with a single broker.
	CatchUpDefinitions
	// CatchUpBeforeWrite is for statements whose writes depend on what they read. It is like
	// CatchUpWrites, but fails if no controller responds. Otherwise a DELETE that finds no row in a
	// stale state would have nothing to commit, and would wrongly report success.
	CatchUpBeforeWrite
	// CatchUpBeforeCommand is like CatchUpBeforeWrite, but also waits for the commits of servers. It therefore
	// applies even in a cluster with a single broker.
	CatchUpBeforeCommand
	// CatchUpStrict waits for every committed change, as linearizable reads require. It fails if no
	// controller responds.
	CatchUpStrict
)

// CatchUpState records whether the broker has waited for recent commits on behalf of a statement. It is safe for
// concurrent use, because nextval can wait from any goroutine of the statement.
type CatchUpState struct{ done atomic.Bool }

// CatchUpFunc returns the function with which a statement waits for changes committed through other
// brokers, as read_consistency requires (see leaf.Options.CatchUp). It returns nil if the statement
// need not wait.
func (env *Env) CatchUpFunc(ex *Execution) func() (time.Duration, error) {
	return env.catchUpFunc(ex.Ctx, ex, false)
}

// CatchUpForCommand waits before a history command, such as ERASE. If changes is false, it waits only as long as a
// query would, and then lets the command use the commits that this broker knows.
func (env *Env) CatchUpForCommand(ex *Execution, changes bool) (err error) {
	switch level := env.Settings.Parsed().Consistency; {
	case env.CatchUp == nil:
	case changes:
		_, err = env.CatchUp(ex.Ctx, CatchUpBeforeCommand)
	case level == settings.ReadLinearizable:
		_, err = env.CatchUp(ex.Ctx, CatchUpStrict)
	case level == settings.ReadLatest:
		_, err = env.CatchUp(ex.Ctx, CatchUpWrites)
	}
	return err
}

// catchUpFunc is like CatchUpFunc. anyTable is true if the statement fixes a snapshot in which later
// statements can read tables that it does not read itself.
func (env *Env) catchUpFunc(ctx context.Context, ex *Execution, anyTable bool) func() (time.Duration, error) {
	if env.CatchUp == nil || ex.CaughtUp.done.Load() {
		return nil
	}
	mode := CatchUpNone
	switch level := env.Settings.Parsed().Consistency; {
	case level == settings.ReadLinearizable:
		mode = CatchUpStrict
	case level != settings.ReadLatest:
	case ex.Prepared.Kind == KindDDL:
		mode = CatchUpDefinitions
	case ex.Prepared.IsWrite():
		mode = CatchUpBeforeWrite
	case anyTable || ex.Prepared.readsWritableTables():
		mode = CatchUpWrites
	}
	return func() (time.Duration, error) {
		if ex.CaughtUp.done.Load() { // since this function was created
			return 0, nil
		}
		return env.CatchUp(ctx, mode)
	}
}

// CatchUpBeforeReplan waits for all committed DDL if read_consistency is linearizable, so that a
// prepared statement notices that its plan is stale. A transaction that already has a snapshot does not
// wait.
func (env *Env) CatchUpBeforeReplan(ctx context.Context, ex *Execution) error {
	if env.Settings.Parsed().Consistency != settings.ReadLinearizable || env.Txn.Repeatable() && env.Txn.Snapshot != nil {
		return nil
	}
	return env.catchUpOnce(ctx, ex.CaughtUp, CatchUpStrict)
}

// CatchUpForWrite waits for the changes committed through other brokers, unless read_consistency is local or
// the statement has waited already. It is safe to call from the goroutines of the statement.
func (env *Env) CatchUpForWrite(ctx context.Context, statement *CatchUpState) error {
	if statement.done.Load() || env.Settings.Parsed().Consistency == settings.ReadLocal {
		return nil
	}
	return env.catchUpOnce(ctx, statement, CatchUpBeforeWrite)
}

func (env *Env) catchUpOnce(ctx context.Context, statement *CatchUpState, mode CatchUpMode) error {
	if env.CatchUp != nil && !statement.done.Load() {
		if _, err := env.CatchUp(ctx, mode); err != nil {
			return err
		}
	}
	statement.done.Store(true)
	return nil
}

// catchUpForRetry is like CatchUpAfterConflict, but also accepts the failure of p on a table that was dropped after p
// was prepared. Another table may have taken its name.
func (env *Env) catchUpForRetry(ctx context.Context, p *Prepared, err error) bool {
	if sqlerr.Code(err) != sqlerr.UndefinedTable {
		return env.CatchUpAfterConflict(ctx, err)
	}
	return env.CatchUpForWrite(ctx, new(CatchUpState)) == nil && p.SharedVersion != env.Txn.SharedVersion()
}

// CatchUpAfterConflict reports whether a statement that failed with err is worth another attempt. That
// requires a serialization failure, and that the broker has received the change that caused it. The
// controllers can reject many attempts before that change arrives, so CatchUpAfterConflict waits for it.
func (env *Env) CatchUpAfterConflict(ctx context.Context, err error) bool {
	if sqlerr.Code(err) != sqlerr.SerializationFailure {
		return false
	}
	if env.CatchUp == nil {
		return true
	}
	_, err = env.CatchUp(ctx, CatchUpStrict)
	return err == nil
}
