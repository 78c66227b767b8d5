package sqlbind

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// pinotCall binds a call that needs special handling in Pinot's dialect. It returns nil for other
// calls.
func (x *exprBinder) pinotCall(f *pg.FuncCall, written string) (plan.Expr, error) {
	name, loc := fn.PinotName(written), int(f.Location)
	if err := pinotfn.CheckSupported(written); err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	if e, err := x.pinotAggregate(f, name); e != nil || err != nil {
		return e, err
	}
	if f.Over != nil || f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 {
		return nil, nil
	}
	if n := pinotSyntax(name, f.Args, f.Location); n != nil {
		if pinotOperators[name] != "" {
			defer func(before int) { x.chained = before }(x.chained)
			if x.chained += len(f.Args) - 1; x.chained > maxChained {
				return nil, sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", maxChained).At(loc)
			}
		}
		if pinotOperators[name] == "/" {
			return x.divide(f)
		}
		return x.expr(n)
	}
	switch {
	case name == "arraytomv" && len(f.Args) == 1:
		return x.arrayToMV(f.Args[0])
	case name == "filtermv" && len(f.Args) == 2:
		return x.filterMV(f)
	case pinotfn.HasTypeArg(name) && len(f.Args) > pinotfn.TypeArgIndex:
		return x.typedCall(f, name)
	case (strings.HasPrefix(name, "timestampadd") || strings.HasPrefix(name, "timestampdiff") || name == "dateadd" || name == "datediff") && len(f.Args) == 3:
		return x.unitCall(f, name, loc)
	}
	return nil, nil
}

// typedCall binds a function whose result type is named by an argument.
func (x *exprBinder) typedCall(f *pg.FuncCall, name string) (plan.Expr, error) {
	loc := int(f.Location)
	args, err := x.exprs(f.Args)
	if err != nil {
		return nil, err
	}
	says := plan.ConstText(norm.Fold(x.Ctx, args[pinotfn.TypeArgIndex], false))
	if says == "" {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "argument %d of %s must be a string constant", pinotfn.TypeArgIndex+1, name).At(loc)
	}
	typed, err := pinotfn.TypedVariant(name, says)
	if err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	if t, isType := pinotfn.TypeByName(says); isType && len(args) == 4 { // the fourth argument is the default value
		if t.List {
			t = t.Elem()
		}
		if args[3], err = x.PinotOperand(args[3], t, loc); err != nil {
			return nil, err
		}
	}
	return x.PinotFunction(typed, args, loc)
}

// unitCall binds TIMESTAMPADD and similar functions, whose unit may be an unquoted word.
func (x *exprBinder) unitCall(f *pg.FuncCall, name string, loc int) (plan.Expr, error) {
	word := sqltree.NameParts(f.Args[0].GetColumnRef().GetFields())
	if len(word) != 1 || !pinotfn.IsExtractField(word[0]) {
		return nil, nil
	}
	args, err := x.exprs(f.Args[1:])
	if err != nil {
		return nil, err
	}
	return x.PinotFunction(name, append([]plan.Expr{&plan.Const{Value: column.TextValue(word[0])}}, args...), loc)
}

// divide binds DIVIDE(a, b), which unlike the operator never truncates integers.
func (x *exprBinder) divide(f *pg.FuncCall) (plan.Expr, error) {
	args, err := x.exprs(f.Args)
	if err != nil {
		return nil, err
	}
	return x.exactQuotient(args[0], args[1], int(f.Location))
}

// exactQuotient divides integers as doubles.
func (x *exprBinder) exactQuotient(dividend, divisor plan.Expr, loc int) (_ plan.Expr, err error) {
	args := []plan.Expr{dividend, divisor}
	types := []schema.Type{x.ComputedAs(args[0], args[1]), x.ComputedAs(args[1], args[0])}
	for i := range args {
		if args[i], err = x.PinotOperand(args[i], typecheck.DividedAs(types[i], types[1-i]), loc); err != nil {
			return nil, err
		}
	}
	return x.Binary("/", args[0], args[1], loc)
}
