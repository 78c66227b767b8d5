package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// KeyHasVariants is like kernel.HasVariants, but also recognizes numerics whose scale is fixed by
// the expression instead of the type.
func KeyHasVariants(key Expr) bool {
	t := key.Type()
	return kernel.HasVariants(t) && (t.Base().Kind() != schema.KindDecimal || !hasFixedScale(key))
}

// hasFixedScale reports whether all values of the number e are known to have the same scale.
func hasFixedScale(e Expr) bool {
	if t := e.Type(); t.IsInteger() || t.ID == schema.TypeNumeric && t.Precision > 0 {
		return true
	}
	switch e := e.(type) {
	case *Const, *Param:
		return true
	case *Cast:
		return hasFixedScale(e.Arg)
	case *Call:
		switch e.Fn.Name {
		case "floor", "ceil", "ceiling", "sign":
			return true
		case "extract":
			return isConstOrParam(e.Args[0])
		case "round", "trunc":
			return len(e.Args) == 1 || isConstOrParam(e.Args[1])
		case "+", "-", "*", "%", "abs":
			return hasFixedScale(e.Args[0]) && (len(e.Args) == 1 || hasFixedScale(e.Args[1]))
		}
	}
	return false
}

func isConstOrParam(e Expr) bool {
	switch e.(type) {
	case *Const, *Param:
		return true
	}
	return false
}
