// Package pinotfn implements the scalar functions that Apache Pinot adds or defines differently
// from PostgreSQL. They are only visible in the Pinot dialect.
package pinotfn

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Register registers the functions that Pinot adds or defines differently. It reuses
// PostgreSQL overloads, so it must run after all other families.
func Register(r *fn.Registry) {
	r.BaseNames = map[string]string{}
	for name := range r.Base {
		short := fn.PinotName(name)
		if other, taken := r.BaseNames[short]; short != name && (!taken || name < other) {
			r.BaseNames[short] = name
		}
	}
	for _, family := range []func(*fn.Registry){
		registerPinotBool, registerPinotMath, registerPinotCasts, registerPinotText, registerPinotJSON, registerPinotTime,
		registerPinotArrays, registerPinotBytes, registerPinotHashes, registerPinotURLs, registerPinotIP, registerPinotGeo,
		registerPinotFunnels, registerPinotSketches, registerPinotIDSets, registerPinotH3, registerPinotLogs,
	} {
		family(r)
	}
	for pinotName, name := range map[string]string{
		"arraylength": "cardinality", "codepoint": "ascii", "splittoarray": "string_to_array",
	} {
		r.Pinot[pinotName] = r.Base[name]
	}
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
func registerPinotBool(r *fn.Registry) {
	for _, op := range []string{"=", "<>", "!="} {
		list := r.Base[op]
		for _, o := range list {
			if len(o.Args) == 2 && o.Args[0] == schema.Bool && o.Args[1] == schema.Bool {
				list = append(slices.Clone(list), fn.Overload{Args: []schema.Type{schema.Bool, schema.Int32}, Func: o.Func},
					fn.Overload{Args: []schema.Type{schema.Int32, schema.Bool}, Func: o.Func})
				break
			}
		}
		if list != nil {
			r.Pinot[op] = append(r.Pinot[op], list...)
		}
	}
}

// registerUnaryVec registers a vectorized one-argument function that cannot fail.
func registerUnaryVec[A, R fn.FixedWidth](r *fn.Registry, sig string, f func(A) R, others ...string) {
	def := r.PinotVec(sig, nil, others...)
	def.Eval = func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		a, sa, dst := fn.Values[A](args[0]), fn.Stride(args[0]), fn.ResetValues[R](out, def.Ret, n)
		for i := range dst {
			dst[i] = f(a[i*sa])
		}
		return nil
	}
}

// registerBinaryVec registers a vectorized two-argument function that cannot fail.
func registerBinaryVec[A, B, R fn.FixedWidth](r *fn.Registry, sig string, f func(A, B) R, others ...string) {
	def := r.PinotVec(sig, nil, others...)
	def.Eval = binaryEval(def.Ret, f)
}

func binaryEval[A, B, R fn.FixedWidth](ret schema.Type, f func(A, B) R) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
		a, b, sa, sb, dst := fn.Values[A](args[0]), fn.Values[B](args[1]), fn.Stride(args[0]), fn.Stride(args[1]), fn.ResetValues[R](out, ret, n)
		for i := range dst {
			dst[i] = f(a[i*sa], b[i*sb])
		}
		return nil
	}
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
