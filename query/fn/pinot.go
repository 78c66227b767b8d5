package fn

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// PinotName normalizes a function name as Pinot does: lower case, without underscores.
func PinotName(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "") }

// registerPinot registers the functions that Pinot adds or defines differently. It reuses
// PostgreSQL overloads, so it must run after all other families.
func registerPinot(r *registry) {
	r.BaseNames = map[string]string{}
	for name := range r.base {
		short := PinotName(name)
		if other, taken := r.BaseNames[short]; short != name && (!taken || name < other) {
			r.BaseNames[short] = name
		}
	}
	for _, family := range []func(*registry){
		registerPinotBool, registerPinotMath, registerPinotCasts, registerPinotText, registerPinotJSON, registerPinotTime,
		registerPinotArrays, registerPinotBytes, registerPinotHashes, registerPinotURLs, registerPinotIP, registerPinotGeo,
		registerPinotFunnels, registerPinotSketches, registerPinotIDSets, registerPinotH3, registerPinotLogs,
	} {
		family(r)
	}
	for pinotName, name := range map[string]string{
		"arraylength": "cardinality", "codepoint": "ascii", "splittoarray": "string_to_array",
	} {
		r.pinot[pinotName] = r.base[name]
	}
}

// pinotVec registers a vectorized function of the Pinot dialect under one or more names.
func (r *registry) pinotVec(sig string, eval evalFunc, others ...string) *Func {
	def := parseSig(sig)
	def.Eval = eval
	for _, name := range append(others, def.Name) {
		r.AddPinot(name, def)
	}
	return def
}

// pinotRow is pinotVec for a function that is computed row by row.
func (r *registry) pinotRow(sig string, f rowFunc, others ...string) *Func {
	def := r.pinotVec(sig, nil, others...)
	def.Eval = rowwise(def, f)
	return def
}

// optionalSignatures returns the signatures of a function whose last arguments may be left out.
func optionalSignatures(name, required, ret string, more ...string) []string {
	var out []string
	for n := range len(more) + 1 {
		out = append(out, name+"("+strings.Join(append([]string{required}, more[:n]...), ",")+") "+ret)
	}
	return out
}

// registerPinotBool allows comparing booleans with integers, as in ST_WITHIN(a, b) = 1, because
// Pinot's predicate functions return 1 and 0.
func registerPinotBool(r *registry) {
	for _, op := range []string{"=", "<>", "!="} {
		list := r.base[op]
		for _, o := range list {
			if len(o.args) == 2 && o.args[0] == schema.Bool && o.args[1] == schema.Bool {
				list = append(slices.Clone(list), overload{args: []schema.Type{schema.Bool, schema.Int32}, Func: o.Func}, overload{args: []schema.Type{schema.Int32, schema.Bool}, Func: o.Func})
				break
			}
		}
		if list != nil {
			r.pinot[op] = append(r.pinot[op], list...)
		}
	}
}

// PinotParams returns the parameter types of the overload with the lowest conversion cost. Where an
// implicit cast suffices, it returns the argument's own type. Pinot coerces arguments freely:
// DOUBLE to LONG, numbers to and from strings, TIMESTAMP to milliseconds, and hexadecimal strings
// to BYTES.
func PinotParams(name string, args []schema.Type) (params []schema.Type, ok bool) {
	best := math.MaxInt
	for _, o := range lookup(builtinRegistry(), canonicalName(name), Pinot) {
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
		hex := p == schema.Bytea && args[i] == schema.Unknown && builtinRegistry().pinot[PinotName(name)] != nil
		if isPseudo(p) || CanCast(args[i], p, false) && !hex {
			params[i] = args[i]
		}
	}
	return params, params != nil
}

// conversionCost ranks Pinot's argument coercions. Lossier conversions cost more.
func conversionCost(from, to schema.Type) (cost int, ok bool) {
	number := func(t schema.Type) bool { return t.IsNumeric() || t == schema.Bool || isTimestamp(t) }
	switch {
	case isPseudo(to), Unmodified(from) == to, from == schema.Unknown && to == schema.Text:
		return 0, true
	case CanCast(from, to, false):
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

func isTimestamp(t schema.Type) bool { return t == schema.Timestamp || t == schema.TimestampTZ }

// FixedWidth is the set of Go types that a vector stores in a plain slice.
type FixedWidth interface {
	bool | int32 | int64 | float32 | float64
}

// Values returns the value slice of v. T must match the vector's kind.
func Values[T FixedWidth](v *column.Vector) []T {
	var s any
	switch v.Kind() {
	case schema.KindBool:
		s = &v.Bools
	case schema.KindInt32:
		s = &v.Int32s
	case schema.KindInt64:
		s = &v.Int64s
	case schema.KindFloat32:
		s = &v.Float32s
	default:
		s = &v.Float64s
	}
	return *s.(*[]T)
}

// ResetValues resets out to n values of type t and returns its value slice.
func ResetValues[T FixedWidth](out *column.Vector, t schema.Type, n int) []T {
	out.Reset(t)
	out.Resize(n)
	return Values[T](out)
}

// registerUnaryVec registers a vectorized one-argument function that cannot fail.
func registerUnaryVec[A, R FixedWidth](r *registry, sig string, f func(A) R, others ...string) {
	def := r.pinotVec(sig, nil, others...)
	def.Eval = func(_ *Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		a, sa, dst := Values[A](args[0]), Stride(args[0]), ResetValues[R](out, def.Ret, n)
		for i := range dst {
			dst[i] = f(a[i*sa])
		}
		return nil
	}
}

// registerBinaryVec registers a vectorized two-argument function that cannot fail.
func registerBinaryVec[A, B, R FixedWidth](r *registry, sig string, f func(A, B) R, others ...string) {
	def := r.pinotVec(sig, nil, others...)
	def.Eval = binaryEval(def.Ret, f)
}

func binaryEval[A, B, R FixedWidth](ret schema.Type, f func(A, B) R) evalFunc {
	return func(_ *Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		a, b, sa, sb, dst := Values[A](args[0]), Values[B](args[1]), Stride(args[0]), Stride(args[1]), ResetValues[R](out, ret, n)
		for i := range dst {
			dst[i] = f(a[i*sa], b[i*sb])
		}
		return nil
	}
}
