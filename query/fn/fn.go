// Package fn defines what all scalar functions share: the description of an overload (Func), the
// evaluation context (Context, Session), the row-at-a-time adapter with its memory accounting
// (Call), and the Registry to which function families add their overloads.
//
// The functions themselves are in the subpackages. Package builtins assembles them and resolves
// calls. DESIGN.md has the package map.
package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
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

// Volatility is a function's volatility category, as in PostgreSQL. A call with constant arguments
// is evaluated at plan time if it is Immutable, once per statement if it is Stable, and for every
// row if it is Volatile.
type Volatility uint8

// The volatilities.
const (
	Immutable Volatility = iota
	Stable
	Volatile
)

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
	// PinotOnly marks functions that exist only in Pinot's dialect. PostgreSQL may have a different function with the
	// same name and types. Registry.AddPinot sets it.
	PinotOnly bool
	// NeedsSession marks functions that only a broker can evaluate.
	NeedsSession bool
	// ProcessorDependent marks functions whose result can differ between processors, because they use the
	// transcendental functions of package math or arithmetic that the compiler may fuse. In x*y + z,
	// writing float64(x*y) prevents fusion.
	ProcessorDependent bool
	// RetType, when not nil, computes the result type (modifiers, lists) from
	// the argument types instead of Ret.
	RetType func(args []schema.Type) schema.Type
	// Eval resets out to the result type and computes n rows. Arguments may be constant vectors.
	// sel selects the rows whose value is needed (nil means all), and only those rows may raise an
	// error. For a strict function, the caller sets the NULLs afterwards.
	Eval func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error
	// Scaled is an optional fast path of Eval for numerics stored as scaled int64
	// (schema.ScaledNumeric). A numeric result has the same representation. No argument is a
	// constant NULL. If Scaled returns false, for example on overflow, out is undefined and the
	// caller falls back to Eval with Decimals.
	Scaled func(args []*column.Vector, n int, out *column.Vector) bool
	// Fused is optional for a unary function f. Fused[g] takes the arguments of g and computes
	// f(g(…)) in one step, with the same results and errors.
	Fused map[*Func]*Func
	// Set marks a set-returning function. EvalSet is called instead of Eval, and returns the rows
	// for one row of arguments.
	Set     bool
	SetCols []SetCol // names and types of the columns a set function returns
	EvalSet func(ctx *Context, args []column.Value) (*column.Batch, error)
	// AppendSet is optional for a strict set-returning function with one string argument and one
	// column. It appends the rows of EvalSet, at most len(arg), to out without allocating a batch.
	AppendSet func(out *column.Vector, arg []byte) error
	// ExpandsArray marks a set-returning function whose rows are the elements of its only argument.
	ExpandsArray bool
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

// randomFuncs lists the volatile functions that have no side effects, and behave alike in every process.
var randomFuncs = map[string]bool{"random": true, "gen_random_uuid": true, "uuidv7": true}

// HasSideEffects reports whether calling f twice could do more than return another random value.
func (f *Func) HasSideEffects() bool { return f.Volatility == Volatile && !randomFuncs[f.Name] }
