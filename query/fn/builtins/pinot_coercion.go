package builtins

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// PinotParams returns the parameter types of the overload with the lowest conversion cost. Where an
// implicit cast suffices, it returns the argument's own type. Pinot coerces arguments freely:
// DOUBLE to LONG, numbers to and from strings, TIMESTAMP to milliseconds, and hexadecimal strings
// to BYTES.
func PinotParams(name string, args []schema.Type) (params []schema.Type, ok bool) {
	best := math.MaxInt
	for _, o := range lookup(builtinRegistry(), canonicalName(name), fn.Pinot) {
		want, fits := expandParams(o, len(args))
		cost := 0
		for i := 0; fits && i < len(want); i++ {
			var c int
			c, fits = conversionCost(args[i], want[i])
			cost += c
		}
		if fits && cost < best {
			best, params = cost, want
		}
	}
	params = slices.Clone(params)
	for i, p := range params {
		hex := p == schema.Bytea && args[i] == schema.Unknown && builtinRegistry().Pinot[fn.PinotName(name)] != nil
		if pgtype.IsPseudo(p) || pgtype.CanCast(args[i], p, false) && !hex {
			params[i] = args[i]
		}
	}
	return params, params != nil
}

// conversionCost ranks Pinot's argument coercions. Lossier conversions cost more.
func conversionCost(from, to schema.Type) (cost int, ok bool) {
	number := func(t schema.Type) bool { return t.IsNumeric() || t == schema.Bool || pgtype.IsTimestamp(t) }
	switch {
	case pgtype.IsPseudo(to), pgtype.Unmodified(from) == to, from == schema.Unknown && to == schema.Text:
		return 0, true
	case pgtype.CanCast(from, to, false):
		return 1, true
	case from.List != to.List:
		return 0, false
	case from.List:
		return conversionCost(from.Elem(), to.Elem())
	case number(from) && (to == schema.Int64 || to == schema.Float64):
		return 20, true
	case number(from) && number(to):
		return 30, true
	case from.IsText() && to == schema.Float64: // preferred, because DOUBLE accepts any numeric string
		return 39, true
	case from.IsText() && (number(to) || to == schema.Bytea):
		return 40, true
	}
	return 50, to == schema.Text && (number(from) || from == schema.Bytea || from == schema.JSON || from == schema.UUID)
}
