package fn

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// EvalFunc is the type of Func.Eval.
type EvalFunc = func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error

// SetFunc is the type of Func.EvalSet.
type SetFunc = func(ctx *Context, args []column.Value) (*column.Batch, error)

// Overload is a candidate for overload resolution. Args may differ from Func.Args, in which case
// the arguments are cast. For example, int4 + int8 is a candidate of its own, as in PostgreSQL, but
// runs int8 + int8.
type Overload struct {
	Args []schema.Type
	Func *Func
}

// Registry collects overloads while function families register them. It is not safe for concurrent
// modification. A Registry cannot resolve calls: only package builtins does, with all families
// registered.
//
// Base holds the PostgreSQL overloads by name. Pinot holds, by PinotName, the overloads that take
// precedence in the Pinot dialect. Overloads are kept in registration order, which breaks ties.
type Registry struct {
	Base, Pinot map[string][]Overload
	// BaseNames maps a PinotName to the name in Base, where the two differ.
	BaseNames map[string]string
}

// NewRegistry returns an empty registry.
func NewRegistry() *Registry {
	return &Registry{Base: map[string][]Overload{}, Pinot: map[string][]Overload{}}
}

// parseSig parses "name(type,type,type...) result flags". The flags are stable, volatile, null
// (Func.NullCall) and session (Func.NeedsSession). The result "setof (a type, b type)" declares a
// set-returning function. It panics on a malformed signature.
func parseSig(sig string) *Func {
	open, end := strings.Index(sig, "("), strings.Index(sig, ")")
	f := &Func{Name: sig[:open]}
	if list := sig[open+1 : end]; list != "" {
		for _, a := range strings.Split(list, ",") {
			a, f.Variadic = strings.CutSuffix(a, "...")
			f.Args = append(f.Args, pgtype.MustType(a))
		}
	}
	rest := strings.TrimSpace(sig[end+1:])
	if cols, ok := strings.CutPrefix(rest, "setof ("); ok {
		cols, rest, _ = strings.Cut(cols, ")")
		f.Set = true
		for _, c := range strings.Split(cols, ",") {
			name, typ, _ := strings.Cut(strings.TrimSpace(c), " ")
			f.SetCols = append(f.SetCols, SetCol{Name: name, Type: pgtype.MustType(typ)})
		}
		f.Ret = f.SetCols[0].Type
		if len(f.SetCols) > 1 {
			f.Ret = schema.Type{ID: schema.TypeRecord}
		}
	}
	f.applyFlags(strings.Fields(rest))
	return f
}

func (f *Func) applyFlags(words []string) {
	for _, w := range words {
		switch w {
		case "stable":
			f.Volatility = Stable
		case "volatile":
			f.Volatility = Volatile
		case "null":
			f.NullCall = true
		case "session":
			f.NeedsSession = true
			f.Volatility = max(f.Volatility, Stable)
		default:
			f.Ret = pgtype.MustType(w)
		}
	}
}

// Vec registers a vectorized overload. sig has the form "name(type,type) result flags"; see
// parseSig. The returned Func may be adjusted during registration.
func (r *Registry) Vec(sig string, eval EvalFunc) *Func {
	f := parseSig(sig)
	f.Eval = eval
	return r.put(f)
}

// Row registers an overload that is computed row by row.
func (r *Registry) Row(sig string, f RowFunc) *Func {
	fn := parseSig(sig)
	fn.Eval = Rowwise(fn, f)
	return r.put(fn)
}

// Poly registers an overload computed row by row whose result type follows
// from its argument types.
func (r *Registry) Poly(sig string, ret func([]schema.Type) schema.Type, f RowFunc) *Func {
	fn := parseSig(sig)
	fn.RetType = ret
	fn.Eval = Rowwise(fn, f)
	return r.put(fn)
}

// Set registers a set-returning overload.
func (r *Registry) Set(sig string, f SetFunc) *Func {
	fn := parseSig(sig)
	fn.EvalSet = f
	return r.put(fn)
}

func (r *Registry) put(f *Func) *Func {
	r.Base[f.Name] = append(r.Base[f.Name], Overload{Args: f.Args, Func: f})
	return f
}

// AddSignature makes f callable with other argument types, which are cast to f.Args.
func (r *Registry) AddSignature(f *Func, args ...schema.Type) {
	r.Base[f.Name] = append(r.Base[f.Name], Overload{Args: args, Func: f})
}

// Alias registers other names for a function. It copies only the overloads that have been
// registered so far.
func (r *Registry) Alias(name string, others ...string) {
	for _, o := range others {
		r.Base[o] = append(r.Base[o], r.Base[name]...)
	}
}

// MarkProcessorDependent sets Func.ProcessorDependent on the overload of each named function whose first
// argument has the given type. It panics if a name has no such overload.
func (r *Registry) MarkProcessorDependent(first schema.Type, names ...string) {
	for _, name := range names {
		at := slices.IndexFunc(r.Base[name], func(o Overload) bool { return o.Args[0] == first })
		r.Base[name][at].Func.ProcessorDependent = true
	}
}

// AddPinot registers functions under a name in the Pinot dialect. PostgreSQL overloads of that name
// are only used if none of them matches.
func (r *Registry) AddPinot(name string, fns ...*Func) {
	for _, f := range fns {
		f.PinotOnly = !slices.ContainsFunc(r.Base[f.Name], func(o Overload) bool { return o.Func == f })
		r.Pinot[name] = append(r.Pinot[name], Overload{Args: f.Args, Func: f})
	}
}

// FirstArgType is a Func.RetType that returns the type of the first argument.
func FirstArgType(args []schema.Type) schema.Type { return args[0] }

// PinotName normalizes a function name as Pinot does: lower case, without underscores.
func PinotName(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "") }

// PinotVec registers a vectorized function of the Pinot dialect under one or more names.
func (r *Registry) PinotVec(sig string, eval EvalFunc, others ...string) *Func {
	def := parseSig(sig)
	def.Eval = eval
	for _, name := range append(others, def.Name) {
		r.AddPinot(name, def)
	}
	return def
}

// PinotRow registers a row-by-row function of the Pinot dialect under one or more names.
func (r *Registry) PinotRow(sig string, f RowFunc, others ...string) *Func {
	def := r.PinotVec(sig, nil, others...)
	def.Eval = Rowwise(def, f)
	return def
}

// MustFind returns the PostgreSQL overload with exactly these argument types. It panics if there is
// none.
func (r *Registry) MustFind(name string, args ...schema.Type) *Func {
	at := slices.IndexFunc(r.Base[name], func(o Overload) bool { return slices.Equal(o.Args, args) })
	return r.Base[name][at].Func
}
