package window

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// function is a non-aggregate window function.
type function struct {
	// resolve returns the types to which the arguments are cast, and the result type. ok is false
	// if the function does not accept these arguments.
	resolve func(args []schema.Type) (castTo []schema.Type, result schema.Type, ok bool)
	compute func(r *run) (*column.Vector, error)
	// framed is true if the function depends on the frame. nullable is true if it accepts IGNORE
	// NULLS.
	framed, nullable bool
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
		"anomaly_score": {resolve: resolveAnomalyScore, compute: anomalyScore},
		"interpolate":   {resolve: resolveInterpolate, compute: interpolate},
	}
}

// Exists reports whether name is a non-aggregate window function.
func Exists(name string) bool { return functions[name] != nil }

// Names returns the sorted names of the non-aggregate window functions.
func Names() []string { return slices.Sorted(maps.Keys(functions)) }

// Framed reports whether the results of a function depend on the frame.
func Framed(name string) bool { return functions[name].framed }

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

// eachPeerGroup calls f for each peer group [a, b) of each partition [from, to). group starts at 1 in
// each partition.
func (r *run) eachPeerGroup(f func(from, to, a, b uint32, group int)) {
	peers, g := r.rows.Peers, 0
	r.eachPartition(func(from, to uint32) {
		for n := 1; peers[g] < to; n++ {
			f(from, to, peers[g], peers[g+1], n)
			g++
		}
	})
}

func (r *run) newResult() *column.Vector {
	v := column.New(r.Type, 0)
	v.Resize(r.rows.N)
	return v
}

func rowNumber(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPartition(func(from, to uint32) {
		for i := from; i < to; i++ {
			out.Int64s[i] = int64(i-from) + 1
		}
	})
	return out, nil
}

func fillWith[T any](dst []T, x T) {
	for i := range dst {
		dst[i] = x
	}
}

func rank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, _, a, b uint32, _ int) { fillWith(out.Int64s[a:b], int64(a-from)+1) })
	return out, nil
}

func denseRank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(_, _, a, b uint32, group int) { fillWith(out.Int64s[a:b], int64(group)) })
	return out, nil
}

func percentRank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, to, a, b uint32, _ int) {
		x := 0.0
		if to-from > 1 {
			x = float64(a-from) / float64(to-from-1)
		}
		fillWith(out.Float64s[a:b], x)
	})
	return out, nil
}

func cumeDist(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, to, a, b uint32, _ int) {
		fillWith(out.Float64s[a:b], float64(b-from)/float64(to-from))
	})
	return out, nil
}

// ntile divides each partition into equal buckets, taking the bucket count from the partition's
// first row. If the rows do not divide evenly, the first buckets get one extra row each.
func ntile(r *run) (*column.Vector, error) {
	out := r.newResult()
	arg := r.Args[0]
	var failed error
	r.eachPartition(func(from, to uint32) {
		if arg.IsNull(int(from)) {
			for i := from; i < to; i++ {
				out.SetNull(int(i))
			}
			return
		}
		buckets := int64(arg.Int32s[from])
		if buckets <= 0 {
			failed = sqlerr.New("22014", "argument of ntile must be greater than zero")
			return
		}
		size, larger := int64(to-from)/buckets, int64(to-from)%buckets
		for i := range int64(to - from) {
			n := i / (size + 1)
			if n >= larger {
				n = larger + (i-larger*(size+1))/size
			}
			out.Int32s[int64(from)+i] = int32(n + 1)
		}
	})
	return out, failed
}
