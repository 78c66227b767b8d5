package fn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Context is the environment in which expressions are evaluated. Its plain values are sent to
// servers with each plan fragment.
type Context struct {
	context.Context
	// NowMicros is the statement time in Unix microseconds. It is the same on every server.
	NowMicros int64
	// Zone is the session's TimeZone, an IANA name; "" means UTC.
	Zone string
	// Styles holds the session's text input and output settings.
	Styles  pgtype.Styles
	Dialect Dialect
	User    string
	Session Session // nil on servers
	// Memory is the statement's memory account, in which functions reserve large allocations. Nil
	// means unlimited.
	Memory *resource.Account
	// Throttle makes Canceled wait while the process is overloaded. Servers need it in addition to
	// CPU slots, because a worker yields its slot only between batches, and expensive rows make a batch take seconds.
	Throttle *resource.Throttle
	// SideEffects, if not nil, is set before a function with side effects is called. The work that made the
	// call must then not be repeated.
	SideEffects *atomic.Bool
	// UncheckedJSONB skips jsonb.Check when text is converted to jsonb. Ingestion transforms set
	// it, because they check only the values that they store.
	UncheckedJSONB bool
}

// Account returns ctx.Memory, or nil if ctx is nil.
func (ctx *Context) Account() *resource.Account {
	if ctx == nil {
		return nil
	}
	return ctx.Memory
}

// Unthrottled returns a copy of ctx whose Canceled method never waits, or nil if ctx is nil.
func (ctx *Context) Unthrottled() *Context {
	if ctx == nil {
		return nil
	}
	own := *ctx
	own.Throttle = nil
	return &own
}

// NewConst is like column.NewConst, and charges the copy of x to the statement. ctx may be nil.
func (ctx *Context) NewConst(x column.Value, n int) *column.Vector {
	v := column.NewCharged(ctx.Account(), x.Type, 1)
	v.Append(x)
	v.N, v.Const = n, true
	return v
}

// TextStyles returns ctx.Styles, or the defaults if ctx is nil.
func (ctx *Context) TextStyles() pgtype.Styles {
	if ctx == nil {
		return pgtype.Styles{}
	}
	return ctx.Styles
}

// AppendKey appends a cache key for the dialect, styles and time zone. They determine the value of
// any expression that does not depend on the current time or the session.
func (ctx *Context) AppendKey(dst []byte) []byte {
	st, escaped := &ctx.Styles, byte(0)
	if st.EscapedBytea {
		escaped = 1
	}
	dst = append(dst, byte(ctx.Dialect), byte(st.Date), byte(st.Order), byte(st.Interval), st.Rounded, escaped)
	return append(append(dst, ctx.Zone...), 0)
}

// SessionZone returns the location of the session's TimeZone.
func SessionZone(ctx *Context) (*time.Location, error) {
	if ctx == nil {
		return time.UTC, nil
	}
	return pgtime.LoadZone(ctx.Zone)
}

// ZoneNow returns the offset of a zone at the statement time, in seconds east of UTC.
func ZoneNow(ctx *Context, zone *time.Location) int64 {
	now := int64(0)
	if ctx != nil {
		now = ctx.NowMicros
	}
	_, east := time.UnixMicro(now).In(zone).Zone()
	return int64(east)
}

// IsDone reports whether the statement was canceled or timed out. Canceled can sleep while the CPU is overloaded.
// IsDone never sleeps, so it is safe under a lock that other users' queries need. ctx may be nil.
func (ctx *Context) IsDone() bool {
	if ctx == nil || ctx.Context == nil {
		return false
	}
	ctx.Memory.MarkActive()
	return ctx.Err() != nil
}

// Canceled returns a SQL error if the statement was canceled or timed out. ctx may be nil.
func (ctx *Context) Canceled() error {
	if ctx != nil && ctx.Context != nil {
		ctx.Throttle.Yield(ctx.Context)
	}
	if !ctx.IsDone() {
		return nil
	}
	return sqlerr.Canceled(ctx.Context)
}

// ZoneIf returns the session's time zone if zoned is true (timestamptz), and UTC otherwise.
func ZoneIf(ctx *Context, zoned bool) (*time.Location, error) {
	if !zoned {
		return time.UTC, nil
	}
	return SessionZone(ctx)
}
