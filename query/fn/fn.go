// Package fn defines what all scalar functions share: the description of an overload (Func), the
// evaluation context (Context, Session), the row-at-a-time adapter with its memory accounting
// (Call), and the Registry to which function families add their overloads.
//
// The functions themselves are in the subpackages. Package builtin assembles them and resolves
// calls. DESIGN.md has the package map.
package fn

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Dialect selects the overloads and result types of PostgreSQL or Pinot. Every plan carries one.
type Dialect uint8

// The dialects.
const (
	Postgres Dialect = iota
	Pinot
)

func (d Dialect) String() string { return [...]string{"postgres", "pinot"}[d%2] }

// Volatility is PostgreSQL's: Immutable functions of constants are folded at
// plan time; Stable ones once per statement; Volatile ones never.
type Volatility uint8

// The volatilities.
const (
	Immutable Volatility = iota
	Stable
	Volatile
)

// Context is the environment in which expressions are evaluated. Its plain values are sent to
// servers with each plan fragment.
type Context struct {
	context.Context
	// NowMicros is the statement's time, µs UTC, the same on every server.
	NowMicros int64
	// Zone is the session's TimeZone, an IANA name; "" means UTC.
	Zone string
	// Styles holds the session's text input and output settings.
	Styles  Styles
	Dialect Dialect
	User    string
	Session Session // nil on servers
	// Memory is the statement's memory account, in which functions reserve large allocations. Nil
	// means unlimited.
	Memory *resource.Account
}

// Session gives functions access to the state of a SQL session. Only brokers have sessions, so
// functions that need one are evaluated there.
type Session interface {
	Database() string
	SearchPath() []string
	Setting(name string) (string, bool)
	SetSetting(name, value string, local bool) error
	BackendPID() int32
	// Catalog look-ups for regclass, format_type, pg_table_is_visible, …:
	// implemented by broker/catalog.
	LookupRegclass(name string) (oid uint32, ok bool)
	RegclassName(oid uint32) (name string, ok bool)
	LookupRegtype(name string) (oid uint32, ok bool)
	LookupRegproc(name string) (oid uint32, ok bool)
	RegprocName(oid uint32) (name string, ok bool)
	LookupRegnamespace(name string) (oid uint32, ok bool)
	RegnamespaceName(oid uint32) (name string, ok bool)
	TableVisible(oid uint32) bool
	RoleName(oid uint32) (string, bool)
	// EndBackend cancels the statement of another session, or terminates the session. It returns
	// false if there is no such session or the user lacks the privilege.
	EndBackend(pid int32, session bool) bool
	// ReadsAudit is called before the session reads the audit log. An error denies the access.
	ReadsAudit() error
	// SeesUsageOf reports whether the session may see the resource usage of a user, or of the
	// cluster for "".
	SeesUsageOf(user string) bool
	AdvisoryLocker
	Describer
	HistoryInfo
	Notifier
	ObjectNames
	PrivilegeChecker
	Sequences
	SessionObjects
}

// Func is one overload of a function or operator ("+", "=", "~~" for LIKE, …).
type Func struct {
	Name string // canonical, lower case
	Args []schema.Type
	// Variadic is true if the last argument may occur any number of times, including zero.
	Variadic   bool
	Ret        schema.Type
	Volatility Volatility
	// NullCall is true for CALLED ON NULL INPUT. Otherwise the function is strict: the evaluator
	// sets the result to NULL where any argument is NULL, and Eval may produce any value there.
	NullCall bool
	// NeedsSession marks functions that only a broker can evaluate.
	NeedsSession bool
	// RetType, when not nil, computes the result type (modifiers, lists) from
	// the argument types instead of Ret.
	RetType func(args []schema.Type) schema.Type
	// Eval resets out to the result type and computes n rows. Arguments may be constant vectors.
	// sel selects the rows whose value is needed (nil means all), and only those rows may raise an
	// error. For a strict function, the caller sets the NULLs afterwards.
	Eval func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error
	// Scaled, is an optional fast path of Eval for numerics stored as scaled int64
	// (schema.ScaledNumeric). A numeric result has the same representation. No argument is a
	// constant NULL. If Scaled returns false, for example on overflow, out is undefined and the
	// caller falls back to Eval with Decimals.
	Scaled func(args []*column.Vector, n int, out *column.Vector) bool
	// Set marks a set-returning function. EvalSet is called instead of Eval, and returns the rows
	// for one row of arguments.
	Set     bool
	SetCols []SetCol // names and types of the columns a set function returns
	EvalSet func(ctx *Context, args []column.Value) (*column.Batch, error)
}

// SetCol is a column of a set-returning function.
type SetCol struct {
	Name string
	Type schema.Type
}

// ResultType returns the result type for the given argument types.
func (f *Func) ResultType(args []schema.Type) schema.Type {
	if f.RetType != nil {
		return f.RetType(args)
	}
	return f.Ret
}
