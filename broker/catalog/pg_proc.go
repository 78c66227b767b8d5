package catalog

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/reference"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/window"
	"github.com/alluviumdb/alluvium/security/access"
)

const (
	// firstOperatorOID is the start of the OID range for operators.
	firstOperatorOID = 100_000
	// firstCastOID is the start of the OID range for casts. The range must stay below firstUserOID,
	// or pg_dump would treat the casts as user-defined.
	firstCastOID = 10_000
)

// proc is a row of pg_proc.
type proc struct {
	oid      uint32
	name     string
	kind     string // prokind: f (function), a (aggregate) or w (window)
	args     []schema.Type
	ret      schema.Type
	set      bool
	strict   bool
	variadic bool
	volatile string
}

type procTable struct {
	list   []proc
	sorted []*proc // the entries of list, sorted by OID
	byName map[string]uint32
	byOID  map[uint32]string
}

// procs lists the built-in functions: type I/O functions with PostgreSQL's OIDs, then the query
// engine's functions.
var procs = sync.OnceValue(func() *procTable {
	p := &procTable{byName: map[string]uint32{}, byOID: map[uint32]string{}}
	for _, t := range pgtype.PGTypes() {
		for _, f := range t.Funcs {
			if f.OID != 0 && p.byOID[f.OID] == "" {
				p.add(proc{oid: f.OID, name: f.Name, kind: "f", strict: true, volatile: "i"})
			}
		}
	}
	for _, name := range builtins.Names() {
		for _, f := range builtins.Overloads(name) {
			if !isWord(name) {
				break
			}
			p.add(proc{oid: p.idOf(name, f.Args), name: name, kind: "f", args: f.Args, ret: f.Ret, set: f.Set, strict: !f.NullCall,
				variadic: f.Variadic, volatile: string("isv"[f.Volatility])})
		}
	}
	for _, name := range append(agg.Names(), sqlbind.ComposedAggregates()...) {
		p.addDocumented(name, "a")
	}
	for _, name := range window.Names() {
		p.addDocumented(name, "w")
	}
	for i := range p.list {
		p.sorted = append(p.sorted, &p.list[i])
	}
	slices.SortFunc(p.sorted, func(a, b *proc) int { return cmp.Compare(a.oid, b.oid) })
	return p
})

// addDocumented adds an aggregate or window function with the signatures from the SQL reference
// documentation. Such functions validate their arguments in code, so their registries have no
// signatures.
func (p *procTable) addDocumented(name, kind string) {
	e := reference.Function(name)
	if e == nil {
		// Skip an undocumented function. TestReferenceIsComplete fails if there is one.
		return
	}
	for _, sig := range e.Signatures("signature") {
		var args []schema.Type
		for _, arg := range sig.Args {
			args = append(args, signatureType(arg))
		}
		p.add(proc{oid: p.idOf(name, args), name: name, kind: kind, args: args, ret: signatureType(sig.Result), volatile: "i"})
	}
}

// signatureType parses a type name from a signature in the SQL reference documentation. "any"
// becomes the invalid type, which the function registry also uses to mean any type.
func signatureType(name string) schema.Type {
	element, isArray := strings.CutSuffix(name, "[]")
	t, _ := pgtype.ParseTypeName(element)
	t.List = isArray
	return t
}

// find returns the built-in function with an object ID, or nil.
func (p *procTable) find(oid uint32) *proc {
	i, ok := slices.BinarySearchFunc(p.sorted, oid, func(x *proc, oid uint32) int { return cmp.Compare(x.oid, oid) })
	if !ok {
		return nil
	}
	return p.sorted[i]
}

// idOf hashes a function's signature to an OID, so that the OID is stable across releases.
func (p *procTable) idOf(name string, args []schema.Type) uint32 {
	h := fnv.New32a()
	fmt.Fprint(h, name, args)
	oid := 1<<30 | h.Sum32()&(1<<30-1)
	for p.byOID[oid] != "" {
		oid++
	}
	return oid
}

func isWord(name string) bool {
	c := name[0]
	return c == '_' || c >= 'a' && c <= 'z'
}

func (p *procTable) add(x proc) {
	p.list = append(p.list, x)
	p.byOID[x.oid] = x.name
	if _, known := p.byName[x.name]; !known {
		p.byName[x.name] = x.oid
	}
}

// OIDs of the languages of functions.
const (
	oidInternal = 12
	oidSQL      = 14
)

// procTypeOID is the OID of an argument type; the pseudo types of
// functions over any type are shown as "any" and anyarray.
func procTypeOID(t schema.Type) uint32 {
	switch {
	case t.ID != schema.TypeInvalid:
		return t.OID()
	case t.List:
		return 2277
	}
	return 2276
}

// procRows builds pg_proc. withFunctionSources adds the prosrc of user-defined functions.
func procRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "proname", "prokind", "prorettype", "proretset", "proisstrict", "provolatile", "pronargs",
		"proargtypes", "provariadic", "prosrc", "pronamespace", "prolang", "proargnames", "proargmodes", "proallargtypes",
		"procost", "proparallel", "pronargdefaults", "proargdefaults", "proowner", "proacl", "proconfig")
	for _, p := range procs().list {
		args := make([]uint32, len(p.args))
		for i, a := range p.args {
			args[i] = procTypeOID(a)
		}
		variadic := uint32(0)
		if p.variadic {
			variadic = args[len(args)-1]
		}
		ret := uint32(2276)
		if p.ret.ID != schema.TypeInvalid {
			ret = p.ret.OID()
		}
		r.Add(p.oid, p.name, p.kind, ret, p.set, p.strict, p.volatile, len(args), args, variadic, p.name,
			oidPgCatalog, oidInternal, nil, nil, nil, 1, "s", 0, nil, oidOwner, nil, nil)
	}
	for _, p := range s.userProcs() {
		space, _ := s.namespaceOID(p.namespace)
		acl, stored := s.functionACL(p)
		grants := ifKnown(stored, append([]string{}, acl.Items(access.Function, 0, s.roleSet().admin, pgtype.QuoteIdent)...))
		source := func() string { return s.definitionSQL(p.object, nil) }
		r.Add(tableOID(p.Id), p.name, "f", p.result, p.Set, false, "v", len(p.in), p.in, 0, source, space, oidSQL,
			listOrNull(p.names), listOrNull(p.modes), listOrNull(p.all), 100, "u", len(p.defaults), optional(strings.Join(p.defaults, ", ")),
			s.ownerOID(&acl), grants, listOrNull(p.functionSettings()))
	}
	return r.Done(map[string]any{"prorows": 0, "prosupport": 0, "prosecdef": false, "proleakproof": false})
}

// directArguments holds, for each ordered-set aggregate, the number of arguments before WITHIN GROUP.
var directArguments = map[string]int{"mode": 0, "percentile_cont": 1, "percentile_disc": 1}

// aggregateRows builds pg_aggregate. Aggregates are not composed of SQL functions, so the columns
// that name support functions and state types are 0.
func aggregateRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "aggfnoid", "aggkind", "aggnumdirectargs")
	for _, p := range procs().list {
		if direct, ordered := directArguments[p.name]; ordered {
			r.Add(p.oid, "o", direct)
		} else if p.kind == "a" {
			r.Add(p.oid, "n", 0)
		}
	}
	return r.Done(map[string]any{
		"aggtransfn": 0, "aggfinalfn": 0, "aggcombinefn": 0, "aggserialfn": 0, "aggdeserialfn": 0, "aggmtransfn": 0, "aggminvtransfn": 0,
		"aggmfinalfn": 0, "aggfinalextra": false, "aggmfinalextra": false, "aggfinalmodify": "r", "aggmfinalmodify": "r", "aggsortop": 0,
		"aggtranstype": 0, "aggtransspace": 0, "aggmtranstype": 0, "aggmtransspace": 0,
	})
}

// operatorRows lists the operators of the query engine.
func operatorRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "oprname", "oprkind", "oprleft", "oprright", "oprresult")
	next := uint32(firstOperatorOID)
	for _, name := range builtins.Names() {
		if isWord(name) {
			continue
		}
		for _, f := range builtins.Overloads(name) {
			left, right, kind := uint32(0), uint32(0), "b"
			switch len(f.Args) {
			case 1:
				kind, right = "l", procTypeOID(f.Args[0])
			case 2:
				left, right = procTypeOID(f.Args[0]), procTypeOID(f.Args[1])
			}
			r.Add(next, name, kind, left, right, procTypeOID(f.Ret))
			next++
		}
	}
	return r.Done(map[string]any{
		"oprnamespace": oidPgCatalog, "oprowner": oidOwner, "oprcanmerge": false, "oprcanhash": false,
		"oprcom": 0, "oprnegate": 0, "oprcode": 0, "oprrest": 0, "oprjoin": 0,
	})
}

// viaText reports whether a cast is an I/O conversion, which PostgreSQL does not list in pg_cast.
func viaText(from, to schema.Type) bool {
	if from.IsText() == to.IsText() {
		return false
	}
	switch from.ID {
	case schema.TypeBool, schema.TypeInet, schema.TypeCIDR, schema.TypePGNodeTree:
		return false
	}
	return to.ID != schema.TypeRegclass && from.ID != schema.TypeInternalChar && to.ID != schema.TypeInternalChar
}

// castRows lists the conversions between types.
func castRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "castsource", "casttarget", "castcontext")
	next := uint32(firstCastOID)
	for _, from := range pgtype.AllTypes() {
		for _, to := range pgtype.AllTypes() {
			if from == to || from.ID == schema.TypeUnknown || !pgtype.CanCast(from, to, true) || viaText(from, to) {
				continue
			}
			context := "e"
			switch {
			case from.ID == schema.TypeJSON && to.ID == schema.TypeJSONB:
				// Report an assignment cast, as PostgreSQL does, although Alluvium also applies
				// this cast implicitly.
				context = "a"
			case pgtype.CanCast(from, to, false):
				context = "i"
			case pgtype.CanAssign(from, to):
				context = "a"
			}
			r.Add(next, from.OID(), to.OID(), context)
			next++
		}
	}
	return r.Done(map[string]any{"castfunc": 0, "castmethod": "i"})
}
