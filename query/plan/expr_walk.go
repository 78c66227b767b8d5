package plan

import "slices"

// Walk calls f for each node of e in preorder, and skips the children of a node for which f returns
// false. It does not enter subquery plans. e may be nil.
func Walk(e Expr, f func(Expr) bool) {
	if e == nil || !f(e) {
		return
	}
	EachChild(e, func(c Expr) { Walk(c, f) })
}

// EachChild calls f for the direct children of e.
func EachChild(e Expr, f func(Expr)) {
	Poll()
	switch e := e.(type) {
	case *Call:
		each(e.Args, f)
	case *Cast:
		f(e.Arg)
	case *And:
		each(e.Args, f)
	case *Or:
		each(e.Args, f)
	case *Not:
		f(e.Arg)
	case *IsNull:
		f(e.Arg)
	case *In:
		f(e.Arg)
	case *Case:
		for i := range e.Whens {
			f(e.Whens[i].Cond)
			f(e.Whens[i].Then)
		}
		if e.Else != nil {
			f(e.Else)
		}
	case *Array:
		each(e.Elems, f)
	case *Let:
		f(e.Value)
		f(e.Body)
	case *Subquery:
		if e.Arg != nil {
			f(e.Arg)
		}
	case *ColRef, *Const:
		// These common nodes have no children. Listing them avoids the slower interface check
		// below.
	case LogicalExpr:
		if children, outer := e.Children(); !outer {
			each(children, f)
		}
	}
}

func each(list []Expr, f func(Expr)) {
	for _, e := range list {
		f(e)
	}
}

// EachExpr calls f for the expressions of an aggregation.
func (c *AggCall) EachExpr(f func(Expr)) {
	each(c.Args, f)
	each(c.Params, f)
	if c.Filter != nil {
		f(c.Filter)
	}
	for i := range c.OrderBy {
		f(c.OrderBy[i].Expr)
	}
}

// Contains reports whether f is true for any node of e.
func Contains(e Expr, f func(Expr) bool) bool {
	found := false
	Walk(e, func(x Expr) bool {
		found = found || f(x)
		return !found
	})
	return found
}

// Rewrite applies f top-down. If f returns a different expression, that replaces the node and is
// not visited. e is not modified, and unchanged subtrees are shared.
func Rewrite(e Expr, f func(Expr) Expr) Expr {
	if e == nil {
		return nil
	}
	if x := f(e); x != e {
		return x
	}
	return RewriteChildren(e, func(c Expr) Expr { return Rewrite(c, f) })
}

// RewriteUp applies f bottom-up: f sees each node after its children have been rewritten.
func RewriteUp(e Expr, f func(Expr) Expr) Expr {
	if e == nil {
		return nil
	}
	return f(RewriteChildren(e, func(c Expr) Expr { return RewriteUp(c, f) }))
}

// RewriteChildren applies f to the direct children of e. It returns e if nothing changed.
func RewriteChildren(e Expr, f func(Expr) Expr) Expr {
	Poll()
	switch e := e.(type) {
	case *Call:
		if args, changed := RewriteList(e.Args, f); changed {
			return &Call{Fn: e.Fn, Args: args, Typ: e.Typ}
		}
	case *Cast:
		if a := f(e.Arg); a != e.Arg {
			return &Cast{Arg: a, Typ: e.Typ}
		}
	case *And:
		if args, changed := RewriteList(e.Args, f); changed {
			return &And{Args: args}
		}
	case *Or:
		if args, changed := RewriteList(e.Args, f); changed {
			return &Or{Args: args}
		}
	case *Not:
		if a := f(e.Arg); a != e.Arg {
			return &Not{Arg: a}
		}
	case *IsNull:
		if a := f(e.Arg); a != e.Arg {
			return &IsNull{Arg: a, Negated: e.Negated}
		}
	case *In:
		if a := f(e.Arg); a != e.Arg {
			return &In{Arg: a, List: e.List, HasNull: e.HasNull, Negated: e.Negated}
		}
	case *Case:
		return rewriteCase(e, f)
	case *Array:
		if elems, changed := RewriteList(e.Elems, f); changed {
			return &Array{Elems: elems, Typ: e.Typ}
		}
	case *Let:
		if value, body := f(e.Value), f(e.Body); value != e.Value || body != e.Body {
			return &Let{Var: e.Var, Value: value, Body: body}
		}
	case *Subquery:
		if e.Arg != nil {
			if a := f(e.Arg); a != e.Arg {
				c := *e
				c.Arg = a
				return &c
			}
		}
	case *ColRef, *Const:
		// These common nodes have no children. Listing them avoids the slower interface check
		// below.
	case LogicalExpr:
		children, _ := e.Children()
		if children, changed := RewriteList(children, f); changed {
			return e.WithChildren(children)
		}
	}
	return e
}

// RewriteList applies f to each expression and reports whether any changed. It copies the list on
// the first change.
func RewriteList(list []Expr, f func(Expr) Expr) ([]Expr, bool) {
	var out []Expr
	for i, e := range list {
		x := f(e)
		if x != e && out == nil {
			out = slices.Clone(list)
		}
		if out != nil {
			out[i] = x
		}
	}
	if out == nil {
		return list, false
	}
	return out, true
}

func rewriteCase(e *Case, f func(Expr) Expr) Expr {
	c := Case{Whens: slices.Clone(e.Whens), Else: e.Else, Typ: e.Typ}
	changed := false
	for i, w := range e.Whens {
		c.Whens[i] = When{Cond: f(w.Cond), Then: f(w.Then)}
		changed = changed || c.Whens[i] != w
	}
	if e.Else != nil {
		c.Else = f(e.Else)
		changed = changed || c.Else != e.Else
	}
	if !changed {
		return e
	}
	return &c
}

// RewriteAgg is like RewriteList for the expressions of an aggregate call.
func RewriteAgg(c *AggCall, f func(Expr) Expr) (AggCall, bool) {
	out := *c
	args, changed := RewriteList(c.Args, f)
	out.Args = args
	params, paramsChanged := RewriteList(c.Params, f)
	out.Params, changed = params, changed || paramsChanged
	if c.Filter != nil {
		out.Filter = f(c.Filter)
		changed = changed || out.Filter != c.Filter
	}
	keys, keysChanged := RewriteKeys(c.OrderBy, f)
	out.OrderBy = keys
	return out, changed || keysChanged
}

// RewriteKeys is like RewriteList for sort keys.
func RewriteKeys(keys []SortKey, f func(Expr) Expr) ([]SortKey, bool) {
	var out []SortKey
	for i, k := range keys {
		x := f(k.Expr)
		if x != k.Expr && out == nil {
			out = slices.Clone(keys)
		}
		if out != nil {
			out[i].Expr = x
		}
	}
	if out == nil {
		return keys, false
	}
	return out, true
}

// shiftColumns adds an offset to every column index in e.
func shiftColumns(e Expr, by int) Expr {
	return Rewrite(e, func(e Expr) Expr {
		if c, ok := e.(*ColRef); ok {
			return &ColRef{Index: c.Index + by, Name: c.Name, Typ: c.Typ}
		}
		return e
	})
}

// Renumber replaces each column index i in e with at[i].
func Renumber(e Expr, at []int) Expr {
	return Rewrite(e, func(x Expr) Expr {
		if c, ok := x.(*ColRef); ok && at[c.Index] != c.Index {
			return &ColRef{Index: at[c.Index], Name: c.Name, Typ: c.Typ}
		}
		return x
	})
}
