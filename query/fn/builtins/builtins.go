// Package builtins assembles all function families and resolves calls to their overloads. It is the
// only package that resolves calls, so a program cannot use an incomplete registry by omitting an
// import. All functions are safe for concurrent use.
package builtins

import (
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/arrayfn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/cmpfn"
	"github.com/alluviumdb/alluvium/query/fn/formatfn"
	"github.com/alluviumdb/alluvium/query/fn/geofn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
	"github.com/alluviumdb/alluvium/query/fn/mathfn"
	"github.com/alluviumdb/alluvium/query/fn/netfn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/fn/timefn"
	"github.com/alluviumdb/alluvium/query/fn/vectorfn"
)

// families lists every function family. The order is significant: overloads of one name are kept
// in registration order, which breaks ties in resolution and is visible in the catalog.
var families = []func(*fn.Registry){
	cmpfn.Register,
	mathfn.Register,
	textfn.Register,
	castfn.Register,
	timefn.Register,
	formatfn.Register,
	arrayfn.Register,
	jsonfn.Register,
	vectorfn.Register,
	geofn.Register,
	netfn.Register,
	textfn.RegisterBinary,
	mathfn.RegisterMoney,
	sysfn.Register,
	pinotfn.Register, // last, because it reuses overloads of the other families
}

// builtinRegistry returns the complete registry, which is built on first use and never modified.
var builtinRegistry = sync.OnceValue(func() *fn.Registry {
	r := fn.NewRegistry()
	for _, family := range families {
		family(r)
	}
	return r
})

// lookup returns the overloads of a name in a dialect.
func lookup(r *fn.Registry, name string, d fn.Dialect) []fn.Overload {
	if d != fn.Pinot {
		return r.Base[name]
	}
	if o := r.Pinot[fn.PinotName(name)]; o != nil {
		return o
	}
	return postgresFallback(r, name)
}

// postgresFallback returns the PostgreSQL overloads to which a name falls back in the Pinot dialect.
func postgresFallback(r *fn.Registry, name string) []fn.Overload {
	if o := r.Base[name]; o != nil {
		return o
	}
	return r.Base[r.BaseNames[fn.PinotName(name)]]
}

// Exists reports whether a dialect has a function or operator of that name.
func Exists(name string, d fn.Dialect) bool {
	return lookup(builtinRegistry(), strings.ToLower(name), d) != nil
}

// ReturnsSet reports whether the function of that name, in lower case, returns a set.
func ReturnsSet(name string) bool {
	return slices.ContainsFunc(builtinRegistry().Base[name], func(o fn.Overload) bool { return o.Func.Set })
}

// Names returns the names of all functions and operators, sorted.
func Names() []string {
	r := builtinRegistry()
	var out []string
	for n := range r.Base {
		out = append(out, n)
	}
	for n := range r.Pinot {
		if r.Base[n] == nil {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// Overloads returns the functions of the PostgreSQL dialect with that name,
// for the catalog.
func Overloads(name string) []*fn.Func {
	var out []*fn.Func
	for _, o := range builtinRegistry().Base[name] {
		if !slices.Contains(out, o.Func) {
			out = append(out, o.Func)
		}
	}
	return out
}
