package builtins

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Resolve selects the overload of a function or operator by PostgreSQL's rules ("Type Conversion"
// in its documentation): an exact match first, then the best candidate reachable by implicit casts.
// castTo holds the type to which each argument must be cast, which is the argument's own type if no
// cast is needed. The results are shared and must not be modified.
//
// The error has SQLSTATE 42883 if nothing matches, 42725 if the call is ambiguous, and 0A000 if
// PostgreSQL has a matching overload that Alluvium does not implement.
func Resolve(name string, args []schema.Type, d fn.Dialect) (f *fn.Func, castTo []schema.Type, err error) {
	if len(args) == 0 || len(args) > 2 {
		return resolve(name, args, d)
	}
	key := resolveKey{name: name, n: len(args), first: args[0], last: args[len(args)-1], dialect: d}
	if r, ok := resolved.Load(key); ok {
		r := r.(*resolution)
		return r.fn, r.castTo, nil
	}
	f, castTo, err = resolve(name, args, d)
	if err == nil && resolvedCount.Load() < maxResolved {
		resolvedCount.Add(1)
		key.name = strings.Clone(name)
		resolved.Store(key, &resolution{f, castTo})
	}
	return f, castTo, err
}

// resolved caches the resolution of calls with one or two arguments, because generated SQL can
// contain thousands of identical operators.
var (
	resolved      sync.Map // maps a call's resolveKey to its *resolution
	resolvedCount atomic.Int32
)

const maxResolved = 4096

type resolveKey struct {
	name        string
	n           int
	first, last schema.Type
	dialect     fn.Dialect
}

type resolution struct {
	fn     *fn.Func
	castTo []schema.Type
}

func resolve(name string, args []schema.Type, d fn.Dialect) (f *fn.Func, castTo []schema.Type, err error) {
	name = canonicalName(name)
	f, castTo, err = resolveAmong(lookup(builtinRegistry(), name, d), name, args, d)
	if err != nil && d == fn.Pinot {
		if f, castTo, other := resolveAmong(postgresFallback(builtinRegistry(), name), name, args, d); other == nil {
			return f, castTo, nil
		}
	}
	return f, castTo, err
}

func resolveAmong(all []fn.Overload, name string, args []schema.Type, d fn.Dialect) (f *fn.Func, castTo []schema.Type, err error) {
	if all == nil {
		return nil, nil, undefined(name, args, d)
	}
	cands := candidates(all, args)
	if len(cands) == 0 && len(args) == 1 && name == "-" {
		return nil, nil, undefined(name, args, d)
	}
	c, err := choose(name, cands, args)
	if err != nil {
		return nil, nil, err
	}
	if c == nil {
		return nil, nil, undefined(name, args, d)
	}
	castTo, ok := c.bind(args)
	if !ok {
		return nil, nil, undefined(name, args, d)
	}
	return c.Func, castTo, nil
}

func canonicalName(name string) string {
	name = strings.ToLower(name)
	if rest, ok := strings.CutPrefix(name, "pg_catalog."); ok {
		return rest
	}
	if rest, ok := strings.CutPrefix(name, "information_schema."); ok {
		return rest
	}
	return name
}

func isOperator(name string) bool {
	return name != "" && strings.IndexByte("+-*/%^=<>~!@#&|?`", name[0]) >= 0
}

// candidate is an overload whose variadic parameter is expanded to the number of arguments.
type candidate struct {
	fn.Overload
	params []schema.Type // parameter type for each argument of the call
}

// candidates returns the overloads that could take the arguments by implicit
// casts.
func candidates(all []fn.Overload, args []schema.Type) []candidate {
	var out []candidate
	for _, o := range all {
		params, ok := expandParams(o, len(args))
		if !ok {
			continue
		}
		c := candidate{Overload: o, params: params}
		if c.accepts(args) {
			out = append(out, c)
		}
	}
	return out
}

func expandParams(o fn.Overload, n int) ([]schema.Type, bool) {
	if !o.Func.Variadic {
		return o.Args, len(o.Args) == n
	}
	fixed := len(o.Args) - 1
	if n < fixed {
		return nil, false
	}
	params := slices.Clone(o.Args[:fixed])
	for len(params) < n {
		params = append(params, o.Args[fixed])
	}
	return params, true
}

func (c *candidate) accepts(args []schema.Type) bool {
	for i, p := range c.params {
		if pgtype.IsPseudo(p) {
			list := args[i].Kind() == schema.KindList
			if p == pgtype.AnyArray && !list && args[i].ID != schema.TypeUnknown || p == pgtype.AnyNonArray && list {
				return false
			}
			continue
		}
		if !pgtype.CanCast(args[i], p, false) {
			return false
		}
	}
	_, ok := c.elementType(args)
	return ok
}

// elementType resolves the polymorphic type AnyElement from the arguments.
func (c *candidate) elementType(args []schema.Type) (schema.Type, bool) {
	var types []schema.Type
	for i, p := range c.params {
		switch {
		case p == pgtype.AnyElement:
			types = append(types, args[i])
		case p == pgtype.AnyArray:
			// An untyped literal counts too. It makes CommonType drop a length or scale, which would truncate it.
			types = append(types, args[i].Elem())
		}
	}
	if len(types) == 0 {
		return schema.Text, true
	}
	return pgtype.CommonType(types)
}

// bind returns the types that the arguments are cast to.
func (c *candidate) bind(args []schema.Type) ([]schema.Type, bool) {
	elem, ok := c.elementType(args)
	if !ok {
		return nil, false
	}
	target, ok := expandParams(fn.Overload{Args: c.Func.Args, Func: c.Func}, len(args))
	if !ok {
		return nil, false
	}
	out := make([]schema.Type, len(args))
	for i, p := range target {
		out[i] = bindOne(p, args[i], elem)
	}
	return out, true
}

func bindOne(p, arg, elem schema.Type) schema.Type {
	switch {
	case p == pgtype.AnyType || p == pgtype.AnyNonArray:
		if arg.ID == schema.TypeUnknown {
			return schema.Text
		}
		return arg
	case p == pgtype.AnyElement:
		if servesAsElement(arg, elem) {
			return arg
		}
		return elem
	case p == pgtype.AnyArray:
		if arg.ID != schema.TypeUnknown && servesAsElement(arg.Elem(), elem) {
			return arg
		}
		return elem.AsList()
	case pgtype.SameStorage(arg, p) && arg.ID != schema.TypeUnknown:
		return arg
	}
	return p
}

// servesAsElement reports whether a polymorphic function can take arg as its element type without a
// cast. char(n) needs the cast to bpchar, or the function would compare the padding.
func servesAsElement(arg, elem schema.Type) bool {
	return arg == elem || arg.ID != schema.TypeChar && pgtype.SameStorage(arg, elem)
}

// choose selects a candidate by PostgreSQL's tie-breaking rules. It returns nil if there is none,
// and an error if the call is ambiguous.
func choose(name string, cands []candidate, args []schema.Type) (*candidate, error) {
	types := make([]schema.Type, len(args))
	for i, a := range args {
		types[i] = pgtype.Unmodified(a)
	}
	if c := exactMatch(name, cands, types); c != nil {
		return c, nil
	}
	for _, rule := range []func([]candidate, []schema.Type) []candidate{
		mostExact, mostPreferred, byUnknownCategory, byKnownType,
	} {
		if len(cands) <= 1 {
			break
		}
		if kept := rule(cands, types); len(kept) > 0 {
			cands = kept
		}
	}
	switch len(cands) {
	case 0:
		return nil, nil
	case 1:
		return &cands[0], nil
	}
	sig := signature(name, args)
	message := sig + " is not unique"
	if operation, ok := strings.CutPrefix(sig, "operator "); ok {
		message = "operator is not unique: " + operation
	}
	return nil, sqlerr.New(sqlerr.AmbiguousFunction, "%s", message).
		WithHint("Could not choose a best candidate %s. You might need to add explicit type casts.", noun(name))
}

// exactMatch finds a candidate whose parameters equal the argument types. An untyped operand of a
// binary operator is assumed to have the type of the other operand.
func exactMatch(name string, cands []candidate, types []schema.Type) *candidate {
	want := types
	if isOperator(name) && len(types) == 2 {
		want = slices.Clone(types)
		for i := range want {
			// PostgreSQL compares varchar with char(n) as char(n), ignoring trailing spaces.
			if want[i].ID == schema.TypeUnknown || want[i] == schema.Varchar && types[1-i] == (schema.Type{ID: schema.TypeChar}) {
				want[i] = types[1-i]
			}
		}
	}
	for i := range cands {
		if slices.EqualFunc(cands[i].params, want, matchesExactly) && !slices.Contains(want, schema.Unknown) {
			return &cands[i]
		}
	}
	return nil
}

// matchesExactly reports whether arg has the type param. anyarray matches every array.
func matchesExactly(param, arg schema.Type) bool {
	return param == arg || param == pgtype.AnyArray && arg.List
}

// keepBest keeps the candidates with the highest score.
func keepBest(cands []candidate, score func(*candidate) int) []candidate {
	best := -1
	var out []candidate
	for i := range cands {
		switch s := score(&cands[i]); {
		case s > best:
			best, out = s, append(out[:0:0], cands[i])
		case s == best:
			out = append(out, cands[i])
		}
	}
	return out
}

func mostExact(cands []candidate, types []schema.Type) []candidate {
	return keepBest(cands, func(c *candidate) int {
		n := 0
		for i, p := range c.params {
			if p == types[i] || varcharAsText(types[i], p) {
				n++
			}
		}
		return n
	})
}

// varcharAsText reports whether a varchar argument is passed to a text parameter. PostgreSQL uses
// the text functions for varchar, because the types are binary coercible.
func varcharAsText(arg, param schema.Type) bool {
	return arg == schema.Varchar && param == schema.Text
}

func mostPreferred(cands []candidate, types []schema.Type) []candidate {
	return keepBest(cands, func(c *candidate) int {
		n := 0
		for i, p := range c.params {
			if p == types[i] || types[i].ID != schema.TypeUnknown && pgtype.Preferred(p) && pgtype.CategoryOf(p) == pgtype.CategoryOf(types[i]) {
				n++
			}
		}
		return n
	})
}

// byUnknownCategory narrows the candidates at each untyped literal. It selects the string category
// if any candidate accepts it, or else the category that all candidates share, and then preferred
// types.
func byUnknownCategory(cands []candidate, types []schema.Type) []candidate {
	for i, t := range types {
		if t.ID != schema.TypeUnknown {
			continue
		}
		cat, ok := agreedCategory(cands, i)
		if !ok {
			return cands
		}
		kept := filterCands(cands, func(c *candidate) bool { return pgtype.CategoryOf(c.params[i]) == cat })
		if len(kept) > 0 {
			cands = kept
		}
		if kept := filterCands(cands, func(c *candidate) bool { return pgtype.Preferred(c.params[i]) }); len(kept) > 0 {
			cands = kept
		}
	}
	return cands
}

func agreedCategory(cands []candidate, i int) (pgtype.Category, bool) {
	cat := pgtype.CategoryOf(cands[0].params[i])
	same := true
	for k := range cands {
		switch pgtype.CategoryOf(cands[k].params[i]) {
		case pgtype.CategoryString:
			return pgtype.CategoryString, true
		case cat:
		default:
			same = false
		}
	}
	return cat, same
}

func byKnownType(cands []candidate, types []schema.Type) []candidate {
	var known schema.Type
	for _, t := range types {
		switch {
		case t.ID == schema.TypeUnknown:
		case known.ID == schema.TypeInvalid:
			known = t
		case known != t:
			return cands
		}
	}
	if known.ID == schema.TypeInvalid {
		return cands
	}
	return filterCands(cands, func(c *candidate) bool {
		for i, p := range c.params {
			if types[i].ID == schema.TypeUnknown && !pgtype.IsPseudo(p) && !pgtype.CanCast(known, p, false) {
				return false
			}
		}
		return true
	})
}

func filterCands(cands []candidate, keep func(*candidate) bool) []candidate {
	var out []candidate
	for i := range cands {
		if keep(&cands[i]) {
			out = append(out, cands[i])
		}
	}
	return out
}

func noun(name string) string {
	if isOperator(name) {
		return "operator"
	}
	return "function"
}

// signature formats a call for an error message, as PostgreSQL does.
func signature(name string, args []schema.Type) string {
	names := make([]string, len(args))
	for i, a := range args {
		names[i] = pgtype.Unmodified(a).String()
	}
	switch {
	case !isOperator(name):
		return "function " + name + "(" + strings.Join(names, ", ") + ")"
	case len(args) == 2:
		return "operator " + names[0] + " " + name + " " + names[1]
	}
	return "operator " + name + " " + strings.Join(names, ", ")
}

func undefined(name string, args []schema.Type, d fn.Dialect) error {
	if d == fn.Postgres {
		if err := UnsupportedOverload(name, args); err != nil {
			return err
		}
	}
	sig := signature(name, args)
	if isOperator(name) && len(args) == 2 {
		sig = "operator does not exist: " + pgtype.Unmodified(args[0]).String() + " " + name + " " + pgtype.Unmodified(args[1]).String()
		return sqlerr.New(sqlerr.UndefinedFunction, "%s", sig).
			WithHint("No operator matches the given name and argument types. You might need to add explicit type casts.")
	}
	e := sqlerr.New(sqlerr.UndefinedFunction, "%s does not exist", sig)
	if lookup(builtinRegistry(), name, d) == nil {
		if err := UnsupportedName(name); err != nil {
			return err
		}
		if lookup(builtinRegistry(), name, fn.Pinot) != nil {
			return e.WithHint("This is a Pinot function. Use SET dialect = pinot to make it available.")
		}
		if near, ok := sqlerr.Nearest(name, functionNames(d)); ok {
			return e.WithHint("Did you mean %q?", near)
		}
	}
	return e.WithHint("No %s matches the given name and argument types. You might need to add explicit type casts.", noun(name))
}

// functionNames returns the function names of a dialect, without operators.
func functionNames(d fn.Dialect) []string {
	return slices.DeleteFunc(Names(), func(n string) bool { return isOperator(n) || lookup(builtinRegistry(), n, d) == nil })
}
