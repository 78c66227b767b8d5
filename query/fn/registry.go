package fn

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Pseudo-types are the polymorphic parameter types of function signatures. No value has one.
var (
	// anyType accepts any argument without a cast.
	anyType = schema.Type{ID: schema.TypeInvalid, Length: 1}
	// anyNonArray accepts any argument except an array.
	anyNonArray = schema.Type{ID: schema.TypeInvalid, Length: 3}
	// anyElement and anyArray must agree on one element type, the common type
	// of all of them.
	anyElement = schema.Type{ID: schema.TypeInvalid, Length: 2}
	anyArray   = schema.Type{ID: schema.TypeInvalid, Length: 2, List: true}
)

func isPseudo(t schema.Type) bool { return t.ID == schema.TypeInvalid }

// ByInternalName maps PostgreSQL's internal type names, which function signatures use, to types. It is
// read-only.
var ByInternalName = map[string]schema.Type{
	"bool": schema.Bool, "int2": schema.Int16, "int4": schema.Int32, "int8": schema.Int64,
	"float4": schema.Float32, "float8": schema.Float64, "numeric": schema.Numeric,
	"date": schema.Date, "time": schema.Time, "timestamp": schema.Timestamp,
	"timestamptz": schema.TimestampTZ, "interval": schema.Interval,
	"text": schema.Text, "varchar": schema.Varchar, "bpchar": {ID: schema.TypeChar},
	"name": schema.Name, "char": {ID: schema.TypeInternalChar}, "json": schema.JSON,
	"jsonb": schema.JSONB, "bytea": schema.Bytea, "uuid": schema.UUID, "oid": schema.OID,
	"regclass": {ID: schema.TypeRegclass}, "regtype": {ID: schema.TypeRegtype},
	"regproc": {ID: schema.TypeRegproc}, "regnamespace": {ID: schema.TypeRegnamespace},
	"int2vector": {ID: schema.TypeInt2Vector}, "oidvector": {ID: schema.TypeOIDVector},
	"regrole": {ID: schema.TypeRegrole}, "regprocedure": {ID: schema.TypeRegprocedure}, "regoper": {ID: schema.TypeRegoper},
	"regoperator": {ID: schema.TypeRegoperator}, "regcollation": {ID: schema.TypeRegcollation},
	"regconfig": {ID: schema.TypeRegconfig}, "regdictionary": {ID: schema.TypeRegdictionary},
	"xid": {ID: schema.TypeXID}, "cid": {ID: schema.TypeCID}, "xid8": {ID: schema.TypeXID8}, "pg_lsn": {ID: schema.TypePGLSN},
	"tid": {ID: schema.TypeTID}, "aclitem": {ID: schema.TypeACLItem}, "pg_node_tree": {ID: schema.TypePGNodeTree},
	"cstring": {ID: schema.TypeCString}, "refcursor": {ID: schema.TypeRefcursor}, "jsonpath": {ID: schema.TypeJSONPath},
	"timetz": {ID: schema.TypeTimeTZ}, "money": {ID: schema.TypeMoney}, "bit": {ID: schema.TypeBit}, "varbit": {ID: schema.TypeVarbit}, "inet": {ID: schema.TypeInet},
	"cidr": {ID: schema.TypeCIDR}, "macaddr": {ID: schema.TypeMacaddr}, "macaddr8": {ID: schema.TypeMacaddr8},
	"void": {ID: schema.TypeVoid}, "record": {ID: schema.TypeRecord}, "unknown": schema.Unknown,
	"any": anyType, "anynonarray": anyNonArray, "anyelement": anyElement, "anyarray": anyArray,
}

// evalFunc is the type of Func.Eval.
type evalFunc = func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error

// setFunc is the type of Func.EvalSet.
type setFunc = func(ctx *Context, args []column.Value) (*column.Batch, error)

// overload is a candidate for overload resolution. Args may differ from Func.Args, in which case
// the arguments are cast. For example, int4 + int8 is a candidate of its own, as in PostgreSQL, but
// runs int8 + int8.
type overload struct {
	args []schema.Type
	Func *Func
}

// registry collects overloads while function families register them. It is not safe for concurrent
// modification. A Registry cannot resolve calls: only package builtin does, with all families
// registered.
//
// Base holds the PostgreSQL overloads by name. Pinot holds, by PinotName, the overloads that take
// precedence in the Pinot dialect. Overloads are kept in registration order, which breaks ties.
type registry struct {
	base, pinot map[string][]overload
	// BaseNames maps a PinotName to the name in Base, where the two differ.
	BaseNames map[string]string
}

// NewRegistry returns an empty registry.
func NewRegistry() *registry {
	return &registry{base: map[string][]overload{}, pinot: map[string][]overload{}}
}

// families lists every function family. The order is significant: overloads of one name are kept
// in registration order, which breaks ties in resolution and is visible in the catalog.
var families = []func(*registry){
	familyCmp,
	familyMath,
	familyText,
	registerCastFuncs,
	familyTime,
	registerToChar,
	familyArray,
	familyJSON,
	registerVectors,
	registerGeo,
	registerNetwork,
	familyBinary,
	registerMoney,
	familySys,
	registerPinot, // last, because it reuses overloads of the other families
}

// builtinRegistry returns the complete registry, which is built on first use and never modified.
var builtinRegistry = sync.OnceValue(func() *registry {
	r := NewRegistry()
	for _, family := range families {
		family(r)
	}
	return r
})

// lookup returns the overloads of a name in a dialect.
func lookup(r *registry, name string, d Dialect) []overload {
	if d != Pinot {
		return r.base[name]
	}
	if o := r.pinot[PinotName(name)]; o != nil {
		return o
	}
	return postgresFallback(r, name)
}

// postgresFallback returns the PostgreSQL overloads to which a name falls back in the Pinot dialect.
func postgresFallback(r *registry, name string) []overload {
	if o := r.base[name]; o != nil {
		return o
	}
	return r.base[r.BaseNames[PinotName(name)]]
}

// Exists reports whether a dialect has a function or operator of that name.
func Exists(name string, d Dialect) bool {
	return lookup(builtinRegistry(), strings.ToLower(name), d) != nil
}

// ReturnsSet reports whether the function of that name, in lower case, returns a set.
func ReturnsSet(name string) bool {
	return slices.ContainsFunc(builtinRegistry().base[name], func(o overload) bool { return o.Func.Set })
}

// Names returns the names of all functions and operators, sorted.
func Names() []string {
	r := builtinRegistry()
	var out []string
	for n := range r.base {
		out = append(out, n)
	}
	for n := range r.pinot {
		if r.base[n] == nil {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// Overloads returns the functions of the PostgreSQL dialect with that name,
// for the catalog.
func Overloads(name string) []*Func {
	var out []*Func
	for _, o := range builtinRegistry().base[name] {
		if !slices.Contains(out, o.Func) {
			out = append(out, o.Func)
		}
	}
	return out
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
			f.Args = append(f.Args, mustType(a))
		}
	}
	rest := strings.TrimSpace(sig[end+1:])
	if cols, ok := strings.CutPrefix(rest, "setof ("); ok {
		cols, rest, _ = strings.Cut(cols, ")")
		f.Set = true
		for _, c := range strings.Split(cols, ",") {
			name, typ, _ := strings.Cut(strings.TrimSpace(c), " ")
			f.SetCols = append(f.SetCols, SetCol{Name: name, Type: mustType(typ)})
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
			f.Ret = mustType(w)
		}
	}
}

// mustType parses a type name in a signature. It panics on an unknown name, because signatures are
// constants.
func mustType(name string) schema.Type {
	base, list := strings.CutSuffix(name, "[]")
	t, ok := ByInternalName[base]
	if !ok {
		panic(fmt.Sprintf("fn: unknown type %q in a signature", name))
	}
	if list {
		return t.AsList()
	}
	return t
}

// vec registers a vectorized overload. See parseSig for the syntax of sig.
func (r *registry) vec(sig string, eval evalFunc) *Func {
	f := parseSig(sig)
	f.Eval = eval
	return r.put(f)
}

// row registers an overload that is computed row by row.
func (r *registry) row(sig string, f rowFunc) *Func {
	fn := parseSig(sig)
	fn.Eval = rowwise(fn, f)
	return r.put(fn)
}

// poly registers an overload computed row by row whose result type follows
// from its argument types.
func (r *registry) poly(sig string, ret func([]schema.Type) schema.Type, f rowFunc) *Func {
	fn := parseSig(sig)
	fn.RetType = ret
	fn.Eval = rowwise(fn, f)
	return r.put(fn)
}

// set registers a set-returning overload.
func (r *registry) set(sig string, f setFunc) *Func {
	fn := parseSig(sig)
	fn.EvalSet = f
	return r.put(fn)
}

func (r *registry) put(f *Func) *Func {
	r.base[f.Name] = append(r.base[f.Name], overload{args: f.Args, Func: f})
	return f
}

// AddSignature registers another signature for f. Its arguments are cast to those of f.
func (r *registry) AddSignature(f *Func, args ...schema.Type) {
	r.base[f.Name] = append(r.base[f.Name], overload{args: args, Func: f})
}

// alias copies the overloads that name has so far to other names.
func (r *registry) alias(name string, others ...string) {
	for _, o := range others {
		r.base[o] = append(r.base[o], r.base[name]...)
	}
}

// AddPinot registers functions under a name in the Pinot dialect. PostgreSQL overloads of that name
// are only used if none of them matches.
func (r *registry) AddPinot(name string, fns ...*Func) {
	for _, f := range fns {
		r.pinot[name] = append(r.pinot[name], overload{args: f.Args, Func: f})
	}
}

// familyCmp adds the functions of this package to r.
func familyCmp(r *registry) {
	registerCompare(r)
	registerRecordCompare(r)
	registerXIDCompare(r)
	registerPatternOps(r)
	registerConditional(r)
}

// familyMath adds the functions of this package to r.
func familyMath(r *registry) {
	registerArith(r)
	registerNumericMath(r)
	registerMath(r)
	registerDegrees(r)
	registerDivisors(r)
	registerPrefixOperators(r)
}

// familyText adds the functions of this package to r.
func familyText(r *registry) {
	registerText(r)
	registerTextTransforms(r)
	registerHashText(r)
	registerLike(r)
	registerRegexp(r)
	registerFormat(r)
	registerTextMatch(r)
	registerEncoding(r)
	registerUnicode(r)
}

// familyTime adds the functions of this package to r.
func familyTime(r *registry) {
	registerDateTime(r)
	registerTimeBucket(r)
	registerDateArith(r)
	registerDateMake(r)
	registerTimePrecision(r)
}

// familyArray adds the functions of this package to r.
func familyArray(r *registry) {
	registerArray(r)
	registerSets(r)
	registerRecord(r)
	registerRecordText(r)
}

// familyJSON adds the functions of this package to r.
func familyJSON(r *registry) {
	registerJSON(r)
	registerJSONModify(r)
	registerJSONPath(r)
	registerJSONMatch(r)
	registerJSONOrder(r)
	registerJSONRecord(r)
}

// familyBinary adds the functions of this package to r.
func familyBinary(r *registry) {
	registerBitStrings(r)
	registerBytea(r)
}

// familySys adds the functions of this package to r.
func familySys(r *registry) {
	registerRowID(r)
	registerAdministration(r)
	registerSession(r)
	registerHistory(r)
	registerCatalogInfo(r)
}
