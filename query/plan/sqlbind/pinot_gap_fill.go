package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

const millisFormat = "1:MILLISECONDS:EPOCH"

func (x *exprBinder) pinotGapFill(f *pg.FuncCall) (plan.Expr, error) {
	loc := int(f.Location)
	switch {
	case x.sel == nil || !x.windows || x.inWindow:
		return nil, sqlerr.New(sqlerr.SyntaxError, "GAPFILL is not allowed in %s", x.clause).At(loc)
	case x.sel.body.PinotGaps != nil:
		return nil, sqlerr.Unsupported("more than one GAPFILL").At(loc)
	case len(f.Args) < 6:
		return nil, sqlerr.New(sqlerr.UndefinedFunction,
			"GAPFILL requires a time expression, a time format, a start, an end, a granularity and TIMESERIESON").At(loc)
	}
	time, err := x.expr(f.Args[0])
	if err != nil {
		return nil, err
	}
	var words [4]string // format, start, end, granularity
	for i := range words {
		c := f.Args[1+i].GetAConst()
		if c.GetSval() == nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "argument %d of GAPFILL must be a string", i+2).At(loc)
		}
		words[i] = c.GetSval().Sval
	}
	g := &logical.PinotGaps{Loc: loc}
	if g.Step, err = pinotfn.GranularityMillis(words[3]); err != nil {
		return nil, typecheck.ErrorAt(err, loc)
	}
	if err := x.gapTimes(g, time, words); err != nil {
		return nil, err
	}
	if err := x.gapColumns(g, f.Args[5:]); err != nil {
		return nil, err
	}
	x.sel.body.PinotGaps = g
	return time, nil
}

// gapTimes builds the conversions between the time format and epoch milliseconds.
func (x *exprBinder) gapTimes(g *logical.PinotGaps, time plan.Expr, words [4]string) error {
	text := func(s string) plan.Expr { return &plan.Const{Value: column.TextValue(s)} }
	convert := func(e plan.Expr, from, to, grain string, t schema.Type) (plan.Expr, error) {
		c, err := x.Call("datetimeconvert", []plan.Expr{e, text(from), text(to), text(grain)}, g.Loc)
		if err != nil {
			return nil, err
		}
		return x.Coerce(c, t, true, g.Loc)
	}
	format, grain := words[0], words[3]
	if t := time.Type(); t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ {
		format = "TIMESTAMP"
	}
	millis, err := convert(time, format, millisFormat, grain, schema.Int64)
	if err != nil {
		return err
	}
	g.Exprs = []plan.Expr{time, millis}
	if g.From, err = convert(text(words[1]), words[0], millisFormat, grain, schema.Int64); err != nil {
		return err
	}
	if g.To, err = convert(text(words[2]), words[0], millisFormat, grain, schema.Int64); err != nil {
		return err
	}
	g.Back, err = convert(logical.MillisColumn, millisFormat, format, "1:MILLISECONDS", time.Type())
	return err
}

// gapColumns binds FILL and TIMESERIESON.
func (x *exprBinder) gapColumns(g *logical.PinotGaps, args []*pg.Node) error {
	var fills []plan.Expr
	for _, n := range args {
		f := n.GetFuncCall()
		if f == nil {
			return sqlerr.Unsupported("GAPFILL with a post-aggregation granularity").At(sql.NodeLoc(n))
		}
		name, err := x.funcName(f)
		if err != nil {
			return err
		}
		switch name {
		case "timeserieson":
			list, err := x.exprs(f.Args)
			if err != nil {
				return err
			}
			g.Series = len(list)
			g.Exprs = append(g.Exprs, list...)
		case "fill":
			e, err := x.fillColumn(f)
			if err != nil {
				return err
			}
			if e != nil {
				fills = append(fills, e)
			}
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "GAPFILL accepts FILL and TIMESERIESON, not %s", name).At(sql.NodeLoc(n))
		}
	}
	if g.Series == 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "GAPFILL requires TIMESERIESON").At(g.Loc)
	}
	g.Exprs = append(g.Exprs, fills...)
	return nil
}

// fillColumn returns the column of FILL(column, 'FILL_PREVIOUS_VALUE'). It returns nil for
// FILL_DEFAULT_VALUE, which is the default mode.
func (x *exprBinder) fillColumn(f *pg.FuncCall) (plan.Expr, error) {
	loc := int(f.Location)
	if len(f.Args) != 2 || f.Args[1].GetAConst().GetSval() == nil {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "FILL requires a column and a fill mode").At(loc)
	}
	e, err := x.expr(f.Args[0])
	if err != nil {
		return nil, err
	}
	switch mode := f.Args[1].GetAConst().GetSval().Sval; mode {
	case "FILL_PREVIOUS_VALUE":
		return e, nil
	case "FILL_DEFAULT_VALUE":
		return nil, nil
	default:
		return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid FILL mode %q", mode).At(loc).
			WithHint("Valid modes are FILL_PREVIOUS_VALUE and FILL_DEFAULT_VALUE.")
	}
}
