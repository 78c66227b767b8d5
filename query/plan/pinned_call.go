package plan

import (
	"cmp"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// ViewSettings are the settings that a materialized view keeps from the session that created it.
type ViewSettings struct {
	Zone      string           `json:"zone,omitempty"`
	DateOrder pgtype.DateOrder `json:"dateOrder,omitempty"` // says how to read a date such as 01/02/2026
}

// ViewSettingsOf returns the settings of ctx. Their Zone is never empty.
func ViewSettingsOf(ctx *fn.Context) ViewSettings {
	return ViewSettings{cmp.Or(ctx.Zone, "UTC"), ctx.Styles.Order}
}

// Apply returns a copy of ctx with s, the default output formats and PostgreSQL's dialect.
func (s ViewSettings) Apply(ctx *fn.Context) *fn.Context {
	pinned := *ctx
	pinned.Zone, pinned.Styles, pinned.Dialect = s.Zone, pgtype.Styles{Order: s.DateOrder}, fn.Postgres
	return &pinned
}

// A pinned call evaluates one function or cast with ViewSettings instead of the session's settings. It is an
// intrinsic whose name has the zone, the date order and the function, as in "in zone Asia/Tokyo; 0; to_char".
const (
	pinnedPrefix    = "in zone "
	pinnedSeparator = "; "
	pinnedCast      = "cast_" // followed by the encoded target type
)

// Pin returns the pinned form of e, which is a *Call or a *Cast. It does not pin the arguments.
func Pin(e Expr, s ViewSettings) *Call {
	if c, ok := e.(*Cast); ok {
		return &Call{Fn: pinFunc(castFunc(c.Arg.Type(), c.Typ), s), Args: []Expr{c.Arg}, Typ: c.Typ}
	}
	c := *e.(*Call)
	f := pinFunc(c.Fn, s)
	if byName, err := ResolveExact(c.Fn.Name, ExprTypes(c.Args), fn.Postgres); err != nil || !sameFunc(byName, c.Fn) {
		f.Name += " on broker" // the binder made this function, so its name must not resolve to another one
	}
	c.Fn = f
	return &c
}

// IsPinned reports whether Pin returned c.
func IsPinned(c *Call) bool { return strings.HasPrefix(c.Fn.Name, pinnedPrefix) }

// Unpin undoes Pin if ctx has the pinned settings anyway, so that pruning and indexes recognize the
// expression. Otherwise it returns nil.
func Unpin(ctx *fn.Context, c *Call) Expr {
	s, name, ok := splitPinnedName(c.Fn.Name)
	if !ok || s != ViewSettingsOf(ctx) || ctx.Styles != (pgtype.Styles{Order: s.DateOrder}) || ctx.Dialect != fn.Postgres {
		return nil
	}
	if strings.HasPrefix(name, pinnedCast) {
		return &Cast{Arg: c.Args[0], Typ: c.Typ}
	}
	f, err := ResolveExact(name, ExprTypes(c.Args), fn.Postgres)
	if err != nil {
		return nil
	}
	return &Call{Fn: f, Args: c.Args, Typ: c.Typ}
}

func splitPinnedName(pinned string) (s ViewSettings, name string, ok bool) {
	rest, ok := strings.CutPrefix(pinned, pinnedPrefix)
	if !ok {
		return s, "", false
	}
	s.Zone, rest, _ = strings.Cut(rest, pinnedSeparator)
	digits, name, _ := strings.Cut(rest, pinnedSeparator)
	order, err := strconv.ParseUint(digits, 10, 2)
	s.DateOrder = pgtype.DateOrder(order)
	return s, name, err == nil
}

// pinnedIntrinsic instantiates the function of a pinned call, or returns nil.
func pinnedIntrinsic(s ViewSettings, name string, args []schema.Type) *fn.Func {
	if target, ok := strings.CutPrefix(name, pinnedCast); ok {
		encoded, _ := hex.DecodeString(target) // DecodeType rejects what is left of invalid input
		to, _, err := column.DecodeType(encoded)
		if err != nil || len(args) != 1 {
			return nil
		}
		return pinFunc(castFunc(args[0], to), s)
	}
	if strings.HasPrefix(name, pinnedPrefix) {
		return nil
	}
	f, err := ResolveExact(name, args, fn.Postgres)
	if err != nil {
		return nil
	}
	return pinFunc(f, s)
}

func castFunc(from, to schema.Type) *fn.Func {
	return &fn.Func{
		Name: pinnedCast + hex.EncodeToString(column.AppendType(nil, to)), Args: []schema.Type{from}, Ret: to,
		Eval: func(ctx *fn.Context, args []*column.Vector, _ int, sel column.Bitmap, out *column.Vector) error {
			return castfn.Cast(ctx, args[0], to, sel, out)
		},
	}
}

func pinFunc(f *fn.Func, s ViewSettings) *fn.Func {
	out := *f
	out.Name = pinnedPrefix + strings.Join([]string{s.Zone, strconv.Itoa(int(s.DateOrder)), f.Name}, pinnedSeparator)
	out.Volatility, out.Fused = max(f.Volatility, fn.Stable), nil
	if f.Eval != nil {
		out.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			return f.Eval(s.Apply(ctx), args, n, sel, out)
		}
	}
	if f.EvalSet != nil {
		out.EvalSet = func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
			return f.EvalSet(s.Apply(ctx), args)
		}
	}
	return &out
}
