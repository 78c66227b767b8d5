package window

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// function is a non-aggregate window function.
type function struct {
	// resolve returns the types to which the arguments are cast, and the result type. ok is false
	// if the function does not accept these arguments.
	resolve func(args []schema.Type) (castTo []schema.Type, result schema.Type, ok bool)
	compute func(r *run) (*column.Vector, error)
	// framed is true if the function depends on the frame. nullable is true if it accepts IGNORE
	// NULLS.
	framed, nullable   bool
	processorDependent bool
}

var functions map[string]*function

func init() {
	functions = map[string]*function{
		"row_number":    {resolve: fixedSignature(schema.Int64), compute: rowNumber},
		"rank":          {resolve: fixedSignature(schema.Int64), compute: rank},
		"dense_rank":    {resolve: fixedSignature(schema.Int64), compute: denseRank},
		"percent_rank":  {resolve: fixedSignature(schema.Float64), compute: percentRank},
		"cume_dist":     {resolve: fixedSignature(schema.Float64), compute: cumeDist},
		"ntile":         {resolve: fixedSignature(schema.Int32, schema.Int32), compute: ntile},
		"lag":           {resolve: resolveLagLead, compute: lag, nullable: true},
		"lead":          {resolve: resolveLagLead, compute: lead, nullable: true},
		"first_value":   {resolve: valueOf(), compute: firstValue, framed: true, nullable: true},
		"last_value":    {resolve: valueOf(), compute: lastValue, framed: true, nullable: true},
		"nth_value":     {resolve: valueOf(schema.Int32), compute: nthValue, framed: true, nullable: true},
		"anomaly_score": {resolve: resolveAnomalyScore, compute: anomalyScore, processorDependent: true},
		"interpolate":   {resolve: resolveInterpolate, compute: interpolate},
	}
}

// Exists reports whether name is a non-aggregate window function.
func Exists(name string) bool { return functions[name] != nil }

// Names returns the sorted names of the non-aggregate window functions.
func Names() []string { return slices.Sorted(maps.Keys(functions)) }

// Framed reports whether the results of a function depend on the frame.
func Framed(name string) bool { return functions[name].framed }

// ProcessorDependent reports whether the results of a function can differ between processors.
func ProcessorDependent(name string) bool { return functions[name].processorDependent }

// SupportsIgnoreNulls reports whether a function supports IGNORE NULLS.
func SupportsIgnoreNulls(name string) bool { return functions[name].nullable }

// Resolve returns the types to which the arguments of a function are cast, and its result type. ok
// is false if the function does not accept these arguments. An untyped literal defaults to text.
func Resolve(name string, args []schema.Type) (castTo []schema.Type, result schema.Type, ok bool) {
	return functions[name].resolve(args)
}

// fixedSignature returns a resolver for a fixed signature.
func fixedSignature(result schema.Type, want ...schema.Type) func([]schema.Type) ([]schema.Type, schema.Type, bool) {
	return func(args []schema.Type) ([]schema.Type, schema.Type, bool) {
		return want, result, len(args) == len(want) && assignable(args, want)
	}
}

// valueOf returns a resolver for a function whose result has the type of its first argument.
func valueOf(more ...schema.Type) func([]schema.Type) ([]schema.Type, schema.Type, bool) {
	return func(args []schema.Type) ([]schema.Type, schema.Type, bool) {
		if len(args) != 1+len(more) || !assignable(args[1:], more) {
			return nil, schema.Type{}, false
		}
		t := defaultToText(args[0])
		return append([]schema.Type{t}, more...), t, true
	}
}

func defaultToText(t schema.Type) schema.Type {
	if t.ID == schema.TypeUnknown && !t.List {
		return schema.Text
	}
	return t
}

// assignable reports whether each argument is untyped or an integer of the wanted kind.
func assignable(args, want []schema.Type) bool {
	for i, t := range args {
		if t.ID != schema.TypeUnknown && !(t.IsInteger() && t.Kind() == want[i].Kind()) {
			return false
		}
	}
	return true
}

func (r *run) newResult() *column.Vector {
	v := column.New(r.Type, 0)
	v.Resize(r.rows.N)
	return v
}

func fillWith[T any](dst []T, x T) {
	for i := range dst {
		dst[i] = x
	}
}
