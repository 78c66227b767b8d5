package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/window"
)

// pinotGaps is Pinot's GAPFILL(time, format, start, end, granularity, FILL(column, mode)…,
// TIMESERIESON(column…)) of a select list. Rows are added to the output for the buckets in
// which a series has none; those outside of start and end are dropped.
type pinotGaps struct {
	// exprs are the time as written, the beginning of its bucket in ms, the columns of
	// the series, and those that take the previous value.
	exprs    []Expr
	series   int
	from, to Expr // ms
	step     int64
	// back turns ms, column 0, into the time as written.
	back Expr
	loc  int
}

// millisColumn stands for the time in ms until its column is known.
var millisColumn = &ColRef{Typ: schema.Int64}

const millisFormat = "1:MILLISECONDS:EPOCH"

func (x *exprBinder) pinotGapFill(f *pg.FuncCall) (Expr, error) {
	loc := int(f.Location)
	switch {
	case x.sel == nil || !x.windows || x.inWindow:
		return nil, sqlerr.New(sqlerr.SyntaxError, "GAPFILL is not allowed in %s", x.clause).At(loc)
	case x.sel.body.filled != nil:
		return nil, sqlerr.Unsupported("more than one GAPFILL").At(loc)
	case len(f.Args) < 6:
		return nil, sqlerr.New(sqlerr.UndefinedFunction, "GAPFILL requires a time expression, a time format, a start, an end, a granularity and TIMESERIESON").At(loc)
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
	g := &pinotGaps{loc: loc}
	if g.step, err = pinotfn.GranularityMillis(words[3]); err != nil {
		return nil, at(err, loc)
	}
	if err := x.gapTimes(g, time, words); err != nil {
		return nil, err
	}
	if err := x.gapColumns(g, f.Args[5:]); err != nil {
		return nil, err
	}
	x.sel.body.filled = g
	return time, nil
}

// gapTimes makes the expressions between the time as written and ms.
func (x *exprBinder) gapTimes(g *pinotGaps, time Expr, words [4]string) error {
	text := func(s string) Expr { return &Const{Value: column.TextValue(s)} }
	convert := func(e Expr, from, to, grain string, t schema.Type) (Expr, error) {
		c, err := x.call("datetimeconvert", []Expr{e, text(from), text(to), text(grain)}, g.loc)
		if err != nil {
			return nil, err
		}
		return x.coerce(c, t, true, g.loc)
	}
	format, grain := words[0], words[3]
	if t := time.Type(); t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ {
		format = "TIMESTAMP"
	}
	millis, err := convert(time, format, millisFormat, grain, schema.Int64)
	if err != nil {
		return err
	}
	g.exprs = []Expr{time, millis}
	if g.from, err = convert(text(words[1]), words[0], millisFormat, grain, schema.Int64); err != nil {
		return err
	}
	if g.to, err = convert(text(words[2]), words[0], millisFormat, grain, schema.Int64); err != nil {
		return err
	}
	g.back, err = convert(millisColumn, millisFormat, format, "1:MILLISECONDS", time.Type())
	return err
}

// gapColumns binds FILL and TIMESERIESON.
func (x *exprBinder) gapColumns(g *pinotGaps, args []*pg.Node) error {
	var fills []Expr
	for _, n := range args {
		f := n.GetFuncCall()
		if f == nil {
			return sqlerr.Unsupported("GAPFILL with a post-aggregation granularity").At(nodeLoc(n))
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
			g.series = len(list)
			g.exprs = append(g.exprs, list...)
		case "fill":
			e, err := x.fillColumn(f)
			if err != nil {
				return err
			}
			if e != nil {
				fills = append(fills, e)
			}
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "GAPFILL accepts FILL and TIMESERIESON, not %s", name).At(nodeLoc(n))
		}
	}
	if g.series == 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "GAPFILL requires TIMESERIESON").At(g.loc)
	}
	g.exprs = append(g.exprs, fills...)
	return nil
}

// fillColumn returns the column of FILL(column, 'FILL_PREVIOUS_VALUE'), nil for
// FILL_DEFAULT_VALUE, which all columns have.
func (x *exprBinder) fillColumn(f *pg.FuncCall) (Expr, error) {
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

// refs returns the columns of an output that hold g.exprs.
func (g *pinotGaps) refs(o *outputs) []int {
	if g == nil {
		return nil
	}
	out := make([]int, len(g.exprs))
	for i, e := range g.exprs {
		out[i] = o.ref(e).(*ColRef).Index
	}
	return out
}

// plan fills the gaps of an output whose columns refs name: rows are added, those outside
// of start and end dropped, and values put where there are none.
func (g *pinotGaps) plan(n Node, refs []int) Node {
	millis, series, fills := refs[1], refs[2:2+g.series], refs[2+g.series:]
	cols := n.Columns()
	n = &GapFill{Input: n, Time: millis, Width: intConst(g.step), Series: series, From: g.from, To: g.to}
	if len(fills) > 0 {
		w := &Window{Input: n, Out: slices.Clone(cols)}
		for _, k := range fills {
			c := WindowCall{Func: "last_value", Args: []Expr{columnRef(n, k)}, IgnoreNulls: true, Typ: cols[k].Type}
			for _, s := range series {
				c.PartitionBy = append(c.PartitionBy, columnRef(n, s))
			}
			c.OrderBy = []SortKey{{Expr: columnRef(n, millis)}}
			c.Frame = WindowFrame{Mode: window.RowsMode, End: FrameBound{Kind: window.CurrentRow}}
			w.Calls, w.Out = append(w.Calls, c), append(w.Out, cols[k])
		}
		n = w
	}
	n = &Filter{Input: n, Cond: g.within(columnRef(n, millis))}
	out := &Project{Input: n, Out: slices.Clone(cols)}
	for i := range cols {
		value := Expr(columnRef(n, i))
		if k := slices.Index(fills, i); k >= 0 {
			value = columnRef(n, len(cols)+k)
		}
		switch {
		case i == refs[0]:
			value = orElse(value, rewrite(g.back, func(e Expr) Expr {
				if e == Expr(millisColumn) {
					return columnRef(n, millis)
				}
				return e
			}))
		case !slices.Contains(series, i):
			value = orDefault(value)
		}
		out.Exprs = append(out.Exprs, value)
	}
	return out
}

// within is the condition that a time is not before the start and before the end.
func (g *pinotGaps) within(millis Expr) Expr {
	compare := func(op string, bound Expr) Expr {
		f, _, err := builtins.Resolve(op, []schema.Type{schema.Int64, schema.Int64}, fn.Pinot)
		if err != nil {
			panic(err) // whole numbers can be compared
		}
		return &Call{Fn: f, Args: []Expr{millis, bound}, Typ: schema.Bool}
	}
	return &And{Args: []Expr{compare(">=", g.from), compare("<", g.to)}}
}

func intConst(x int64) Expr { return &Const{Value: column.IntValue(schema.Int64, x)} }

// orDefault puts Pinot's default value of the type in the place of NULL.
func orDefault(e Expr) Expr {
	t := e.Type()
	v := column.Value{Type: t}
	if t.Kind() == schema.KindList {
		v.List = column.New(t.Elem(), 0)
	}
	return orElse(e, &Const{Value: v})
}

// orElse puts another value in the place of NULL.
func orElse(e, other Expr) Expr {
	return &Case{Whens: []When{{Cond: &IsNull{Arg: e}, Then: other}}, Else: e, Typ: e.Type()}
}
