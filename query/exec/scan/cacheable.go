package scan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Cacheable reports whether e depends only on its columns, the session time zone and the dialect.
func Cacheable(e plan.Expr) bool {
	ok := true
	walk(e, func(x plan.Expr) {
		switch x := x.(type) {
		case *plan.Call:
			ok = ok && (x.Fn.Volatility == fn.Immutable || zoneOnly(x))
		case *plan.Cast:
			ok = ok && !readsClock(x)
		}
	})
	return ok
}

// zoneOnly reports whether a stable function is known to depend only on its arguments and the
// session time zone.
func zoneOnly(c *plan.Call) bool {
	if c.Fn.Volatility != fn.Stable || c.Fn.NeedsSession {
		return false
	}
	switch c.Fn.Name {
	case "date_trunc", "+", "-", "to_char", "||", "jsonformat", "make_timestamptz":
		return len(c.Args) > 0
	}
	return false
}

// readsClock reports whether a cast may parse clock-dependent strings such as 'today', or uses the time zone's
// current offset.
func readsClock(c *plan.Cast) bool {
	to := leafType(c.Typ)
	return maybeText(c.Arg.Type()) && (to.IsTime() || to.ID == schema.TypeTime) || to.ID == schema.TypeTimeTZ
}

func maybeText(t schema.Type) bool {
	t = leafType(t)
	return t.IsText() || t.Kind() == schema.KindBytes
}

// leafType returns the element type of a list, and any other type unchanged.
func leafType(t schema.Type) schema.Type {
	if t.List {
		return t.Elem()
	}
	return t
}
