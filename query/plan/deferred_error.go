package plan

import (
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// A deferred error lets a plan evaluate a fallible expression before it knows whether the row counts.
// OnError replaces the failing value, ErrorOf turns the error into a text value that travels with the
// row, and UnlessError raises it where the query uses the result.
const (
	onErrorName    = "on error"
	errorOfName    = "error of"
	checkErrorName = "check error"
)

// sqlStateLength is the length of the SQLSTATE that precedes the message in a deferred error.
const sqlStateLength = 5

// OnError returns an expression that yields e, or fallback for the rows in which e raises a data
// error or a name error (IsNameError). e may be evaluated repeatedly for a row, and must not contain a subquery.
func OnError(e Expr, fallback column.Value) Expr {
	return &Call{Fn: onErrorFunc(e.Type()), Args: []Expr{e, &Const{Value: fallback}}, Typ: e.Type()}
}

// ErrorOf returns an expression that yields the data error of e as text, or NULL if e succeeds. The
// restrictions of OnError apply.
func ErrorOf(e Expr) Expr {
	return &Call{Fn: errorOfFunc(e.Type()), Args: []Expr{e}, Typ: schema.Text}
}

// UnlessError returns an expression that raises the deferred error failure, or yields value if
// failure is NULL.
func UnlessError(failure, value Expr) Expr {
	check := &Call{Fn: checkErrorFunc, Args: []Expr{failure}, Typ: schema.Bool}
	return &Case{Whens: []When{{Cond: check, Then: value}}, Typ: value.Type()}
}

// CatchesErrors reports whether e was built by OnError or ErrorOf. Package eval implements such a
// call, because a function receives only arguments that were computed successfully.
func CatchesErrors(e Expr) bool {
	c, ok := e.(*Call)
	return ok && (c.Fn.Name == onErrorName || c.Fn.Name == errorOfName)
}

// AsOnError returns the operands of an expression that was built by OnError.
func AsOnError(e Expr) (arg, fallback Expr, ok bool) {
	if c, ok := e.(*Call); ok && c.Fn.Name == onErrorName {
		return c.Args[0], c.Args[1], true
	}
	return nil, nil, false
}

// DeferError returns err in the form that ErrorOf yields. ok is false unless err is a data error: a
// cardinality violation (SQLSTATE class 21) or a data exception (class 22).
func DeferError(err error) (_ column.Value, ok bool) {
	var e *sqlerr.Error
	if !errors.As(err, &e) || !strings.HasPrefix(e.Code, "21") && !strings.HasPrefix(e.Code, "22") {
		return column.Value{}, false
	}
	return column.Value{Type: schema.Text, B: []byte(e.Code + e.Message)}, true
}

// IsNameError reports whether err says that a value is not the name of an object, or has the wrong syntax. A cast to regclass
// or jsonpath raises such an error for some rows only, although it is not a data error.
func IsNameError(err error) bool {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Code == sqlerr.InsufficientPrivilege {
		return false
	}
	return strings.HasPrefix(e.Code, "42") || e.Code == sqlerr.InvalidSchemaName || e.Code == sqlerr.InvalidCatalogName
}

// deferredErrorIntrinsic instantiates one of this file's intrinsics, or returns nil.
func deferredErrorIntrinsic(name string, args []schema.Type) *fn.Func {
	switch {
	case name == onErrorName && len(args) == 2:
		return onErrorFunc(args[0])
	case name == errorOfName && len(args) == 1:
		return errorOfFunc(args[0])
	case name == checkErrorName && len(args) == 1 && args[0] == schema.Text:
		return checkErrorFunc
	}
	return nil
}

// onErrorFunc and errorOfFunc have no Eval; see CatchesErrors.
func onErrorFunc(t schema.Type) *fn.Func {
	return &fn.Func{Name: onErrorName, Args: []schema.Type{t, t}, Ret: t, NullCall: true}
}

func errorOfFunc(t schema.Type) *fn.Func {
	return &fn.Func{Name: errorOfName, Args: []schema.Type{t}, Ret: schema.Text, NullCall: true}
}

// checkErrorFunc raises the deferred error in its argument, and returns true for NULL.
var checkErrorFunc = &fn.Func{
	Name: checkErrorName, Args: []schema.Type{schema.Text}, Ret: schema.Bool, NullCall: true,
	Eval: func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(schema.Bool)
		out.Resize(n)
		for i := range n {
			if !args[0].IsNull(i) && (sel == nil || sel.Get(i)) {
				text := string(args[0].Value(i).B)
				code := min(len(text), sqlStateLength)
				return &sqlerr.Error{Code: text[:code], Message: text[code:]}
			}
			out.Bools[i] = true
		}
		return nil
	},
}
