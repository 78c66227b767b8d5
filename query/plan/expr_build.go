package plan

import (
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// AddConjunct returns filter AND cond. filter may be nil, and is not modified.
func AddConjunct(filter, cond Expr) Expr {
	switch f := filter.(type) {
	case nil:
		return cond
	case *And:
		return &And{Args: append(f.Args[:len(f.Args):len(f.Args)], cond)}
	}
	return &And{Args: []Expr{filter, cond}}
}

// Conjuncts splits a predicate at its ANDs, including nested ones. It returns nil for nil.
func Conjuncts(e Expr) []Expr {
	if e == nil {
		return nil
	}
	if a, ok := e.(*And); ok {
		var out []Expr
		for _, x := range a.Args {
			out = append(out, Conjuncts(x)...)
		}
		return out
	}
	return []Expr{e}
}

// Conjoin returns the AND of the expressions in list, or nil if the list is empty.
func Conjoin(list []Expr) Expr {
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	return &And{Args: slices.Clone(list)}
}

// FoldLogic returns the OR of args if absorbing is true, and their AND otherwise. It flattens
// nested operators and folds constants.
func FoldLogic(args []Expr, absorbing bool) Expr {
	var out []Expr
	for _, a := range args {
		switch x := a.(type) {
		case *Const:
			if !x.Value.Null && (x.Value.I != 0) == absorbing {
				return x
			}
			if !x.Value.Null {
				continue
			}
		case *And:
			if !absorbing {
				out = append(out, x.Args...)
				continue
			}
		case *Or:
			if absorbing {
				out = append(out, x.Args...)
				continue
			}
		}
		out = append(out, a)
	}
	switch {
	case len(out) == 0:
		return &Const{Value: column.BoolValue(!absorbing)}
	case len(out) == 1:
		return out[0]
	case absorbing:
		return &Or{Args: out}
	}
	return &And{Args: out}
}

// NewIn builds an In node and removes duplicate values. The values must satisfy SameOrder with the
// type of left.
func NewIn(left Expr, values []column.Value, negated bool) Expr {
	return CollectIn(left, slices.Values(values), len(values), negated)
}

// CollectIn is like NewIn for a sequence of n values.
func CollectIn(left Expr, values iter.Seq[column.Value], n int, negated bool) *In {
	in := &In{Arg: left, List: column.New(left.Type(), n), Negated: negated}
	seen := make(map[string]bool, n)
	var key []byte
	for v := range values {
		if v.Null {
			in.HasNull = true
			continue
		}
		v.Type = left.Type()
		key = column.AppendValueOf(key[:0], v)
		if !seen[string(key)] {
			seen[string(key)] = true
			in.List.Append(v)
		}
	}
	return in
}

// Int32Const returns an int4 constant.
func Int32Const(i int) Expr { return &Const{Value: column.IntValue(schema.Int32, int64(i))} }

// OrElse returns an expression that yields e, or other if e is NULL.
func OrElse(e, other Expr) Expr {
	return &Case{Whens: []When{{Cond: &IsNull{Arg: e}, Then: other}}, Else: e, Typ: e.Type()}
}

// TrueOrFalse returns cond IS TRUE.
func TrueOrFalse(cond Expr) Expr {
	return &Case{Whens: []When{{Cond: cond, Then: BoolConst(true)}}, Else: BoolConst(false), Typ: schema.Bool}
}

// IsNotFalse returns cond IS NOT FALSE.
func IsNotFalse(cond Expr) Expr {
	return &Case{Whens: []When{{Cond: &Not{Arg: cond}, Then: BoolConst(false)}}, Else: BoolConst(true), Typ: schema.Bool}
}

// OperandOfIsNotFalse returns the argument from which IsNotFalse would build e, or nil.
func OperandOfIsNotFalse(e Expr) Expr {
	if c, ok := e.(*Case); ok && len(c.Whens) == 1 {
		if not, ok := c.Whens[0].Cond.(*Not); ok && SameExpr(e, IsNotFalse(not.Arg)) {
			return not.Arg
		}
	}
	return nil
}

// BoolConst returns a Boolean constant.
func BoolConst(b bool) *Const { return &Const{Value: column.BoolValue(b)} }

// NullExpr is the placeholder that is returned in place of an expression after an error.
var NullExpr = &Const{Value: column.NullValue(schema.Bool)}
