package sqlbind

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// This file binds the expressions of ingestion transforms, whose inputs are record fields of
// possibly unknown type.

// RowExpr is a deterministic expression over a row that is not in a table yet, such as a stream
// record. It cannot read the clock or any table.
type RowExpr struct {
	// Names lists the referenced fields. A dotted name, quoted or not, is a single name.
	Names []sql.Ident
	// Exact is set by a caller that stores the result as a bigint or numeric. A field that the expression can
	// return unchanged, for example through CASE or COALESCE, then does not pass through a float.
	Exact bool
	// Untyped is set by the caller. It lists the indexes in Names of the values that are text only because
	// nothing has shown their type; see ReturnsUntyped.
	Untyped []int
	// ReturnsUntyped is set by Bind if the result is text only because the fields that it can return are.
	ReturnsUntyped bool

	ctx     context.Context // that of Bind
	dialect fn.Dialect
	stmt    *sql.Statement
	root    *pg.Node // the syntax tree, with Names[i] replaced by parameter $(i+1)
}

// ParseRowExpr parses a row-level expression.
func ParseRowExpr(text string, d fn.Dialect) (*RowExpr, error) {
	stmts, err := plan.ParseStored("SELECT ("+text+"\n)", d == fn.Pinot)
	if err != nil {
		return nil, err
	}
	sel := stmts[0].Node.GetSelectStmt()
	if len(stmts) != 1 || sel == nil || sqltree.LoneExpr(sel) == nil || !sql.Balanced(text) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "expected a single scalar expression")
	}
	e := &RowExpr{dialect: d, stmt: &stmts[0], root: sqltree.LoneExpr(sel)}
	src, words := sqltree.Source{Stmt: e.stmt, Pinot: d == fn.Pinot}, map[*pg.Node]bool{}
	sqltree.Walk(e.root.ProtoReflect(), func(m protoreflect.Message) {
		n, _ := m.Interface().(*pg.Node)
		f, c := n.GetFuncCall(), n.GetColumnRef()
		var standard *pg.Node
		if d == fn.Pinot {
			standard = comparisonSyntax(f)
		}
		switch {
		case n.GetSubLink() != nil || n.GetParamRef() != nil || strings.EqualFold(strings.Join(sqltree.NameParts(f.GetFuncname()), ""), "lookup"):
			err = sqlerr.New(sqlerr.FeatureNotSupported, "subqueries, parameters and lookup() are not supported in this expression")
		case standard != nil:
			n.Node = standard.Node
		case sqltree.UnitArgument(f) != nil:
			words[f.Args[0]] = true
		case c != nil && !words[n]:
			n.Node = &pg.Node_ParamRef{ParamRef: &pg.ParamRef{Number: int32(e.number(src.Idents(c))), Location: c.Location}}
		}
	})
	return e, err
}

// comparisonSyntax returns the standard syntax for a call such as greater_than(a, b) or caseWhen(…), from which
// typeBySiblings infers the types of fields. It returns nil for other calls, and if f is nil.
func comparisonSyntax(f *pg.FuncCall) *pg.Node {
	parts := sqltree.NameParts(f.GetFuncname())
	if len(parts) != 1 || f.Over != nil || f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 {
		return nil
	}
	n := pinotSyntax(fn.PinotName(parts[0]), f.Args, f.Location)
	if compares, _ := isComparison(n.GetAExpr()); compares || n.GetCaseExpr() != nil {
		return n
	}
	return nil
}

// isComparison reports whether e, which may be nil, compares its operands, and whether it depends on their order.
func isComparison(e *pg.A_Expr) (compares, ordered bool) {
	switch strings.Join(sqltree.NameParts(e.GetName()), "") {
	case "=", "<>", "!=":
		return true, false
	case "<", "<=", ">", ">=", "BETWEEN", "NOT BETWEEN", "BETWEEN SYMMETRIC", "NOT BETWEEN SYMMETRIC":
		return true, true
	}
	return false, false
}

// number returns the one-based position of a name in Names, adding it if necessary.
func (e *RowExpr) number(parts []sql.Ident) int {
	id := sqltree.DottedName(parts)
	if !slices.Contains(e.Names, id) {
		e.Names = append(e.Names, id)
	}
	return slices.Index(e.Names, id) + 1
}

// IsName reports whether the expression is a bare field reference.
func (e *RowExpr) IsName() bool { return e.root.GetParamRef() != nil }

// clauseName names an RowExpr in errors.
const clauseName = "a row-level expression"

func (e *RowExpr) bindNode(n *pg.Node, types []schema.Type) (plan.Expr, *typecheck.Checker, error) {
	args := make([]plan.Expr, len(types))
	for i, t := range types {
		args[i] = &plan.ColRef{Index: i, Name: e.Names[i].Name, Typ: t}
	}
	ctx := &fn.Context{Context: e.ctx, Dialect: e.dialect, Memory: resource.OpenScoped(e.ctx, maxBindBytes)}
	defer func() {
		ctx.Memory.Close()
		ctx.Memory = nil // the Checker keeps ctx
	}()
	return Standalone(ctx, e.stmt, n, args, clauseName)
}

// maxBindBytes limits the memory of one attempt to bind a RowExpr. It is fixed, so that all replicas agree.
const maxBindBytes = 64 << 20

// candidateTypes are tried in order for an untyped field that does not bind as text.
var candidateTypes = []schema.Type{schema.Float64, schema.Int64, schema.Bool, schema.JSON, schema.Text.AsList(), schema.Float64.AsList(), schema.Int64.AsList()}

// Bind resolves and type-checks the expression. Input column i is the field Names[i] and has type
// types[i]; unset entries of types are inferred and filled in. Unless the parameter as is the zero
// Type, the result is converted to that type. Constant folding takes its memory from the scope of ctx
// (see resource.OpenScoped). A caller whose ctx can be canceled should use plan.Interruptible.
func (e *RowExpr) Bind(ctx context.Context, types []schema.Type, as schema.Type) (out plan.Expr, err error) {
	defer plan.Recover(&err)
	e.ctx = ctx
	var loose []int
	for i := range types {
		if types[i].ID == schema.TypeInvalid {
			types[i], loose = schema.Text, append(loose, i)
		}
	}
	if err := e.typeBySiblings(types, loose); err != nil {
		return nil, err
	}
	if out, err = e.bind(types, as); err != nil {
		if out = e.search(types, loose, as); out == nil {
			return nil, err
		}
	}
	if e.Exact {
		out = cmp.Or(e.bindExact(types, loose, as), out)
	}
	if out.Type() == schema.Text {
		untyped, _, others := e.classify(types, loose, results(e.root))
		e.ReturnsUntyped = untyped > 0 && others == 0
	}
	return out, checkDeterministic(out)
}

// bindExact binds the expression again, with numerics for the inferred floats and the decimal constants
// that it can return unchanged. It returns nil, and leaves types unchanged, if the expression returns no
// exact field or needs those floats.
func (e *RowExpr) bindExact(types []schema.Type, loose []int, as schema.Type) plan.Expr {
	exact := *e
	exact.root = proto.Clone(e.root).(*pg.Node)
	exactTypes, returned, returnsExact := slices.Clone(types), resultsBeforeCasts(exact.root), false
	for _, n := range returned {
		if i := fieldOf(n); i >= 0 {
			if types[i] == schema.Float64 && slices.Contains(loose, i) {
				exactTypes[i] = schema.Numeric
			}
			returnsExact = returnsExact || exactTypes[i] == schema.Int64 || exactTypes[i].ID == schema.TypeNumeric
		} else if k := n.GetAConst(); k.GetFval() != nil { // a float in Pinot's dialect
			n.Node = sqltree.CastNode(sqltree.TextNode(k.GetFval().Fval, k.Location), "numeric", k.Location).Node
		}
	}
	if !returnsExact {
		return nil
	}
	out, err := exact.bind(exactTypes, as)
	if err != nil {
		return nil
	}
	copy(types, exactTypes)
	return out
}

// fieldOf returns the index in RowExpr.Names of the field that n refers to, or -1 if n is no field.
func fieldOf(n *pg.Node) int { return int(n.GetParamRef().GetNumber()) - 1 }

// maxTries is the maximum number of field type combinations that RowExpr.search tries.
const maxTries = 1000

// search retries a failed binding with other types, taken from candidateTypes, for the untyped
// fields listed in loose. It changes as few entries of types as possible, and returns nil if no
// attempt succeeds.
func (e *RowExpr) search(types []schema.Type, loose []int, as schema.Type) (found plan.Expr) {
	tries := 0
	var try func(among []int, changes int) bool
	try = func(among []int, changes int) bool {
		if changes == 0 {
			tries++
			found, _ = e.bind(types, as) // if every attempt fails, the caller reports its own bind error
			return found != nil
		}
		for k, i := range among {
			was := types[i]
			for _, t := range candidateTypes {
				if types[i] = t; tries < maxTries && try(among[k+1:], changes-1) {
					return true
				}
			}
			types[i] = was
		}
		return false
	}
	for changes := 1; changes <= len(loose) && !try(loose, changes); changes++ {
	}
	return found
}

func (e *RowExpr) bind(types []schema.Type, as schema.Type) (plan.Expr, error) {
	out, x, err := e.bindNode(e.root, types)
	switch {
	case err != nil:
		return nil, err
	case as == schema.Bool:
		return x.CoerceBool(out, clauseName, -1)
	case as.ID != schema.TypeInvalid && x.Pinot():
		return x.PinotCast(out, as, -1)
	case as.ID != schema.TypeInvalid:
		return x.Coerce(out, as, true, -1)
	}
	return x.ResolveUnknown(logical.AsValue(out), -1)
}

// typeBySiblings infers the type of each untyped field from the other operands of its operator.
// Binding such fields as text might succeed, but would compare numbers as strings, so that 10 < 9.
func (e *RowExpr) typeBySiblings(types []schema.Type, loose []int) error {
	alike := func(numbers bool, nodes ...*pg.Node) {
		nodes = choices(nodes...)
		if t := e.siblingType(types, loose, nodes, numbers); t.ID != schema.TypeInvalid {
			for _, n := range nodes {
				if i := fieldOf(n); slices.Contains(loose, i) {
					types[i] = t
				}
			}
		}
	}
	type comparison struct {
		operands []*pg.Node
		ordered  bool
	}
	var comparisons []comparison
	compared := func(ordered bool, nodes ...*pg.Node) {
		alike(ordered, nodes...)
		comparisons = append(comparisons, comparison{choices(nodes...), ordered})
	}
	sqltree.Walk(e.root.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.A_Expr:
			nodes := []*pg.Node{n.Lexpr, n.Rexpr}
			if list := n.Rexpr.GetList(); list != nil {
				nodes = append(nodes[:1], list.Items...)
			}
			if compares, ordered := isComparison(n); compares {
				compared(ordered, nodes...)
			}
			switch strings.Join(sqltree.NameParts(n.Name), "") {
			case "+", "-", "*", "/", "%":
				alike(true, nodes...)
			}
		case *pg.CoalesceExpr:
			alike(false, n.Args...)
		case *pg.MinMaxExpr:
			compared(true, n.Args...)
		}
	})
	for _, c := range comparisons {
		if err := e.typeGuardedFields(types, loose, c.operands, c.ordered); err != nil {
			return err
		}
	}
	return nil
}

// typeGuardedFields handles a comparison of untyped fields that remain text, because a guard such as CASE or
// NULLIF(a, 'n/a') may be there to skip words. If the comparison also has a number, it casts the results of the guards.
// If it orders nothing but such fields, it fails, because nothing shows whether they hold numbers.
func (e *RowExpr) typeGuardedFields(types []schema.Type, loose []int, operands []*pg.Node, ordered bool) error {
	isUntyped := func(n *pg.Node) bool { return e.isUntyped(types, loose, n) }
	values := results(operands...)
	if !slices.ContainsFunc(values, isUntyped) {
		return nil
	}
	switch _, numbers, others := e.classify(types, loose, values); {
	case others > 0:
	case numbers > 0:
		for _, n := range operands {
			if slices.ContainsFunc(results(n), isUntyped) {
				n.Node = sqltree.CastNode(&pg.Node{Node: n.Node}, "numeric", -1).Node
			}
		}
	case ordered:
		return sqlerr.New(sqlerr.IndeterminateDatatype, "cannot determine whether to compare field %q as a number or as text; add a cast or declare its type",
			e.Names[fieldOf(values[0])].Name)
	}
	return nil
}

// isUntyped reports whether n is a field or an intermediate value that is text only by default.
func (e *RowExpr) isUntyped(types []schema.Type, loose []int, n *pg.Node) bool {
	i := fieldOf(n)
	return slices.Contains(e.Untyped, i) || slices.Contains(loose, i) && types[i] == schema.Text
}

// classify counts the values that are untyped, that are numbers, and that are neither.
func (e *RowExpr) classify(types []schema.Type, loose []int, values []*pg.Node) (untyped, numbers, others int) {
	for _, n := range values {
		if e.isUntyped(types, loose, n) {
			untyped++
		} else if bound, _, err := e.bindNode(n, types); err == nil && bound.Type().IsNumeric() && !bound.Type().List {
			numbers++
		} else {
			others++
		}
	}
	return untyped, numbers, others
}

// ReturnedNames lists the fields that the expression can return unchanged, or after a cast.
func (e *RowExpr) ReturnedNames() (names []string) {
	for _, n := range resultsBeforeCasts(e.root) {
		if i := fieldOf(n); i >= 0 {
			names = append(names, e.Names[i].Name)
		}
	}
	return names
}

// resultsBeforeCasts is like results, but also looks through casts.
func resultsBeforeCasts(root *pg.Node) (out []*pg.Node) {
	for _, n := range results(root) {
		if cast := n.GetTypeCast(); cast != nil {
			out = append(out, resultsBeforeCasts(cast.Arg)...)
		} else {
			out = append(out, n)
		}
	}
	return out
}

// results is like choices, but also looks through CASE and every NULLIF, and omits NULL.
func results(nodes ...*pg.Node) (out []*pg.Node) {
	for _, n := range choices(nodes...) {
		switch {
		case n == nil || n.GetAConst().GetIsnull():
		case n.GetCaseExpr() != nil:
			for _, when := range n.GetCaseExpr().Args {
				out = append(out, results(when.GetCaseWhen().Result)...)
			}
			out = append(out, results(n.GetCaseExpr().Defresult)...)
		case n.GetAExpr().GetKind() == pg.A_Expr_Kind_AEXPR_NULLIF:
			out = append(out, results(n.GetAExpr().Lexpr)...)
		default:
			out = append(out, n)
		}
	}
	return out
}

// choices replaces each COALESCE, NULLIF, GREATEST and LEAST among nodes by the arguments that it can return. It keeps
// a call such as NULLIF(price, 'n/a'), whose argument must remain text.
func choices(nodes ...*pg.Node) (out []*pg.Node) {
	for _, n := range nodes {
		switch {
		case n.GetCoalesceExpr() != nil:
			out = append(out, choices(n.GetCoalesceExpr().Args...)...)
		case n.GetMinMaxExpr() != nil:
			out = append(out, choices(n.GetMinMaxExpr().Args...)...)
		case n.GetAExpr().GetKind() == pg.A_Expr_Kind_AEXPR_NULLIF && n.GetAExpr().Rexpr.GetAConst().GetSval() == nil:
			out = append(out, choices(n.GetAExpr().Lexpr)...)
		default:
			out = append(out, n)
		}
	}
	return out
}

// siblingType returns the type for the untyped fields among some operands, or the zero Type to
// leave them unchanged. If numbers is set, the default is a float.
func (e *RowExpr) siblingType(types []schema.Type, loose []int, nodes []*pg.Node, numbers bool) schema.Type {
	numeric := false // an operand is a number, but a later one may still need more precision than a float has
	for _, n := range nodes {
		if i := fieldOf(n); n == nil || slices.Contains(loose, i) && types[i] == schema.Text {
			continue
		}
		other, _, err := e.bindNode(n, types)
		if err != nil {
			continue
		}
		switch t := other.Type(); {
		case t.List:
		case t.ID == schema.TypeNumeric && n.GetAConst() == nil, t == schema.Int64 && !numbers:
			return schema.Numeric // comparing a bigint or numeric as a float would lose precision
		case t.IsNumeric() || numeric:
			numeric = true
			continue
		case t == schema.Bool || t.IsTime():
			return typecheck.PlainType(t)
		}
		return schema.Type{}
	}
	if numbers || numeric {
		return schema.Float64
	}
	return schema.Type{}
}

// checkDeterministic rejects an expression whose value can differ between evaluations.
func checkDeterministic(e plan.Expr) (err error) {
	plan.Walk(e, func(x plan.Expr) bool {
		if norm.IsRelativeLiteral(x) {
			err = sqlerr.New("42P17", "cannot use a literal that is relative to the current time; use %srecordTimestamp for the time of a record",
				schema.MetaPrefix)
		}
		c, ok := x.(*plan.Call)
		if !ok {
			return true
		}
		f := c.Fn
		clock := len(c.Args) == 0 || f.Name == "ago" || f.Name == "agomv" || f.Name == "age" && len(c.Args) == 1
		if f.Volatility == fn.Volatile || f.NeedsSession || f.Volatility == fn.Stable && clock {
			err = sqlerr.New("42P17",
				"cannot use %s() because its result can differ between replicas or when a record is replayed; use %srecordTimestamp for the time of a record",
				f.Name, schema.MetaPrefix)
		}
		return true
	})
	return err
}
