package builtins

import (
	_ "embed" // for go:embed
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// signatureList has a line for each function, aggregate and operator of PostgreSQL 15: its name,
// then the argument types of each overload. scripts/compat/pg-regress/signatures.sql generates it.
//
//go:embed data/signatures.txt
var signatureList string

// postgresOverloads holds the overloads of signatureList by name, for error reporting only. They
// have no implementation. Overloads with argument types that Alluvium lacks are omitted, because no
// call can match them.
var postgresOverloads = sync.OnceValue(func() map[string][]fn.Overload {
	m := map[string][]fn.Overload{}
	for line := range strings.Lines(signatureList) {
		fields := strings.Fields(line)
		m[fields[0]] = nil
	overloads:
		for _, sig := range fields[1:] {
			list, variadic := strings.CutSuffix(strings.Trim(sig, "()"), "...")
			o := fn.Overload{Func: &fn.Func{Variadic: variadic}}
			for name := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
				base, array := strings.CutPrefix(name, "_")
				t, ok := pgtype.ByInternalName[base]
				if !ok {
					continue overloads
				}
				o.Args = append(o.Args, t.AsListIf(array))
			}
			m[fields[0]] = append(m[fields[0]], o)
		}
	}
	return m
})

// UnsupportedName returns an error with SQLSTATE 0A000 if PostgreSQL has a function of that name,
// and nil otherwise. Call it for a function name that Alluvium does not have.
func UnsupportedName(name string) error {
	// PostgreSQL also accepts a type name as a function-style cast.
	if _, ok := postgresOverloads()[name]; ok || pgtype.PGTypesByName()[name] != nil {
		return sqlerr.Unsupported("the " + noun(name) + " " + name)
	}
	return nil
}

// UnsupportedOverload returns an error with SQLSTATE 0A000 if PostgreSQL accepts a call, and nil
// otherwise. Call it when no Alluvium overload matches, to distinguish a missing feature from a
// user error.
func UnsupportedOverload(name string, args []schema.Type) error {
	args = slices.Clone(args)
	for i := range args {
		args[i].More = 0 // PostgreSQL has one array type for any number of dimensions
	}
	if len(candidates(postgresOverloads()[name], args)) == 0 {
		return nil
	}
	if isOperator(name) && len(args) == 2 {
		return sqlerr.Unsupported("the operator " + pgtype.Unmodified(args[0]).String() + " " + name + " " + pgtype.Unmodified(args[1]).String())
	}
	return sqlerr.Unsupported("the " + signature(name, args))
}
