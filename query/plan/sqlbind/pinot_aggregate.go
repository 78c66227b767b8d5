package sqlbind

import (
	"math"
	"regexp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// pinotAggAliases maps Pinot aggregates to native ones. args is the number of arguments to keep, or
// 0 for all. The dropped arguments only tune Pinot's choice of algorithm.
var pinotAggAliases = map[string]struct {
	name     string
	distinct bool
	args     int
}{
	"distinctsum": {"sum", true, 0}, "distinctavg": {"avg", true, 0}, "minstring": {"min", false, 0}, "maxstring": {"max", false, 0},
	"distinctcountbitmapmv": {"distinctcountmv", false, 0}, "distinctcountoffheap": {"count", true, 1},
	"distinctcountsmarthll": {"count", true, 1}, "distinctcountsmarthllplus": {"count", true, 1}, "distinctcountsmartull": {"count", true, 1},
	"distinctcounthllplus": {"distinctcounthllplus", false, 2}, "distinctcounthllplusmv": {"distinctcounthllmv", false, 2},
	"percentilesmarttdigest": {"percentile", false, 2},
}

// percentileName matches the legacy aggregate names that include the percentile, such as
// PERCENTILEEST95MV.
var percentileName = regexp.MustCompile(`^(percentile[a-z]*?)(\d{1,3})(mv)?$`)

// pinotAggregate binds an aggregate by its Pinot name. It returns nil for other functions.
func (x *exprBinder) pinotAggregate(f *pg.FuncCall, name string) (plan.Expr, error) {
	if strings.HasPrefix(name, "percentile") && len(f.Args) == 1 {
		if m := percentileName.FindStringSubmatch(name); m != nil {
			name = m[1] + m[3]
			f = sqltree.CallOf(f, name, f.Args[0], sqltree.TextNode(m[2], f.Location))
		}
	}
	if alias, ok := pinotAggAliases[name]; ok {
		f = sqltree.CallOf(f, alias.name, f.Args...)
		if name, f.AggDistinct = alias.name, f.AggDistinct || alias.distinct; alias.args > 0 {
			f.Args = f.Args[:min(alias.args, len(f.Args))]
		}
	}
	if len(f.Args) > 0 {
		if e, err := x.composedPinotAgg(f, name); e != nil || err != nil {
			return e, err
		}
	}
	own := agg.ResolvePinotName(name)
	// A call with several arguments prefers a scalar function of the same name. For example,
	// BITAND(a, b) must not resolve to the aggregate bit_and.
	if own == "" || strings.HasPrefix(own, "expr") || len(f.Args) > 1 && builtins.Exists(name, fn.Pinot) {
		return nil, nil
	}
	return x.pinotAgg(f, own)
}

// composedPinotAgg binds an aggregate that expands to an expression over other aggregates. It
// returns nil for any other aggregate.
func (x *exprBinder) composedPinotAgg(f *pg.FuncCall, name string) (plan.Expr, error) {
	loc, n := int(f.Location), len(f.Args)
	switch {
	case (name == "minmaxrange" || name == "minmaxrangemv") && n == 1:
		defer x.setRepeats(x.repeats)
		if err := x.multiplyRepeats(2, loc); err != nil {
			return nil, err
		}
		most, err := x.pinotAgg(f, "max")
		if err != nil {
			return nil, err
		}
		least, err := x.pinotAgg(f, "min")
		if err != nil {
			return nil, err
		}
		return x.Binary("-", most, least, loc)
	case (name == "minlong" || name == "maxlong" || name == "sumlong" || name == "sumint") && n == 1:
		e, err := x.pinotAgg(sqltree.CallOf(f, name, sqltree.CastNode(f.Args[0], "int8", f.Location)), name[:3]+"exact")
		if err != nil {
			return nil, err
		}
		return x.Coerce(e, schema.Int64, true, loc)
	case (name == "exprmin" || name == "exprmax") && f.Over == nil:
		return x.extremeRows(f, name)
	case slices.Contains(windowFunnels, name):
		return x.windowFunnel(f, name)
	case name == "funnelcount":
		return x.funnelCount(f)
	case (name == "distinctcountthetasketch" || name == "distinctcountrawthetasketch") && n > 3:
		return x.thetaOfSets(f, name != "distinctcountthetasketch")
	case (name == "sum0" || name == "$sum0") && n == 1:
		sum, err := x.pinotAgg(f, "sum")
		if err != nil {
			return nil, err
		}
		return plan.OrElse(sum, &plan.Const{Value: column.Value{Type: sum.Type()}}), nil
	case name == "fasthll" && n == 1:
		return x.pinotAgg(sqltree.CallOf(f, name, sqltree.CallNode(sqltree.ScalarCall("fasthllbytes", f.Location, f.Args[0]))), "distinctcounthll")
	case name == "stunion" && n == 1:
		return x.stUnion(f)
	case name == "sumprecision" && n <= 3:
		return x.sumPrecision(f)
	case name == "mode" && n <= 2 && !f.AggWithinGroup:
		return x.mode(f)
	case name == "listagg" && n <= 3:
		return x.listAgg(f)
	case name == "arrayagg" && (n == 2 || n == 3):
		return x.arrayAgg(f)
	}
	return nil, nil
}

// maxRepeats limits how often one expression is bound. A composed aggregate binds its arguments
// several times, and nesting through subqueries multiplies that.
const maxRepeats = 4 * pinotfn.MaxFunnelSteps

// multiplyRepeats records that the following expressions are bound n times, until setRepeats
// restores the count.
func (b *binder) multiplyRepeats(n, loc int) error {
	if b.repeats = max(b.repeats, 1) * n; b.repeats > maxRepeats {
		return sqlerr.New(sqlerr.StatementTooComplex, "aggregates are nested too deeply").At(loc).
			WithHint("Compute the inner aggregates in a subquery or a WITH clause.")
	}
	return nil
}

func (b *binder) setRepeats(n int) { b.repeats = n }

// stUnion binds ST_UNION. Without null handling, the result for no rows is an empty point.
func (x *exprBinder) stUnion(f *pg.FuncCall) (plan.Expr, error) {
	e, err := x.pinotAgg(f, "stunion")
	if err != nil || !x.ShowsDefaults() {
		return e, err
	}
	none := geo.Geometry{Kind: geo.KindPoint}
	return plan.OrElse(e, &plan.Const{Value: column.BytesValue(schema.Bytea, none.AppendBytes(nil))}), nil
}

// extremeRows binds Pinot's EXPRMIN(x, key, …) and EXPRMAX, which return x from the row with the
// smallest or largest key. If several rows tie, each yields a result row.
func (x *exprBinder) extremeRows(f *pg.FuncCall, name string) (plan.Expr, error) {
	list, err := x.aggregate(f, name)
	if err != nil {
		return nil, err
	}
	rows, err := x.Call("unnest", []plan.Expr{list}, int(f.Location))
	if err != nil {
		return nil, err
	}
	return x.setCall(rows.(*plan.Call), int(f.Location))
}

// sumPrecision binds Pinot's SUMPRECISION(x [, precision [, scale]]).
func (x *exprBinder) sumPrecision(f *pg.FuncCall) (plan.Expr, error) {
	sum, err := x.pinotAgg(sqltree.CallOf(f, "sum", sqltree.CastNode(f.Args[0], "numeric", f.Location)), "sum")
	if err != nil || len(f.Args) == 1 {
		return sum, err
	}
	digits, err := x.exprs(f.Args[1:])
	if err != nil {
		return nil, err
	}
	return x.PinotFunction("toprecision", append([]plan.Expr{sum}, digits...), int(f.Location))
}

// mode binds MODE(x [, 'MIN' | 'MAX']). The second argument breaks ties.
func (x *exprBinder) mode(f *pg.FuncCall) (plan.Expr, error) {
	order := &pg.SortBy{Node: sqltree.CastNode(f.Args[0], "float8", f.Location), SortbyDir: pg.SortByDir_SORTBY_ASC}
	if len(f.Args) == 2 {
		switch strings.ToUpper(f.Args[1].GetAConst().GetSval().GetSval()) {
		case "MIN":
		case "MAX":
			order.SortbyDir = pg.SortByDir_SORTBY_DESC
		default:
			return nil, sqlerr.Unsupported("calling mode() with a second argument other than 'MIN' or 'MAX'").At(sql.NodeLoc(f.Args[1]))
		}
	}
	c := sqltree.CallOf(f, "mode")
	c.AggOrder, c.AggWithinGroup = []*pg.Node{{Node: &pg.Node_SortBy{SortBy: order}}}, true
	return x.pinotAgg(c, "mode")
}

// distinctArg reads the third argument of LISTAGG and ARRAYAGG.
func distinctArg(f *pg.FuncCall) (bool, error) {
	if len(f.Args) < 3 {
		return f.AggDistinct, nil
	}
	if c := f.Args[2].GetAConst(); c != nil {
		if text := strings.ToLower(sql.ConstText(c)); text == "true" || text == "false" {
			return text == "true" || f.AggDistinct, nil
		}
	}
	return false, sqlerr.New(sqlerr.InvalidParameter, "the third argument of listAgg or arrayAgg must be true or false").At(sql.NodeLoc(f.Args[2]))
}

// listAgg binds Pinot's LISTAGG(x, separator [, distinct]), with an optional WITHIN GROUP.
func (x *exprBinder) listAgg(f *pg.FuncCall) (plan.Expr, error) {
	separator := sqltree.TextNode(",", f.Location)
	if len(f.Args) > 1 {
		separator = f.Args[1]
	}
	distinct, err := distinctArg(f)
	if err != nil {
		return nil, err
	}
	c := sqltree.CallOf(f, "string_agg", sqltree.CastNode(f.Args[0], "text", f.Location), separator)
	c.AggDistinct, c.AggWithinGroup = distinct, false
	return x.pinotAgg(c, "string_agg")
}

// arrayAgg binds Pinot's ARRAYAGG(x, 'type' [, distinct]).
func (x *exprBinder) arrayAgg(f *pg.FuncCall) (plan.Expr, error) {
	t, ok := pinotfn.TypeByName(f.Args[1].GetAConst().GetSval().GetSval())
	if !ok || t.List {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the second argument of arrayAgg must name a type, such as 'LONG'").At(sql.NodeLoc(f.Args[1]))
	}
	distinct, err := distinctArg(f)
	if err != nil {
		return nil, err
	}
	c := sqltree.CallOf(f, "array_agg", f.Args[0])
	c.AggDistinct = distinct
	e, err := x.pinotAgg(c, "array_agg")
	if err != nil {
		return nil, err
	}
	return x.Coerce(e, t.AsList(), true, int(f.Location))
}

// pinotAgg binds an aggregate by its native name, with Pinot's result type and empty-input value.
func (x *exprBinder) pinotAgg(f *pg.FuncCall, name string) (plan.Expr, error) {
	if f.Over != nil {
		return x.withSumFallback(f, name, x.windowCall)
	}
	e, err := x.withSumFallback(f, name, x.aggregate)
	if err != nil || !x.SingleStage() {
		return e, err
	}
	if (name == "min" || name == "max") && e.Type() == schema.Timestamp {
		if e, err = x.PinotCast(e, schema.Float64, int(f.Location)); err != nil {
			return nil, err
		}
	}
	// With GROUP BY, every group has at least one row, so most aggregates do not need Pinot's
	// default result for empty input.
	hasRows := x.sel != nil && len(x.sel.stmt.GroupClause) > 0 && f.AggFilter == nil && !strings.HasSuffix(name, "_samp") && !strings.HasSuffix(name, "mv")
	if v, ok := pinotEmptyResult(strings.TrimSuffix(strings.TrimSuffix(name, "mv"), "exact"), f.AggDistinct, e.Type()); ok && x.ShowsDefaults() && !hasRows {
		return plan.OrElse(e, &plan.Const{Value: v}), nil
	}
	return e, nil
}

// pinotEmptyResult returns Pinot's result for an aggregate over no rows without null handling.
func pinotEmptyResult(name string, distinct bool, t schema.Type) (v column.Value, ok bool) {
	v = column.Value{Type: t}
	switch {
	case name == "sum" || name == "distinctsum":
		return v, t == schema.Float64 || t == schema.Numeric
	case name == "bool_and" || name == "bool_or":
		return column.BoolValue(name == "bool_and"), true
	case name == "string_agg":
		return v, true
	case name == "array_agg" || strings.HasPrefix(name, "sumarray"):
		v.List = column.New(t.Elem(), 0)
		return v, true
	case name == "min":
		v.I, v.F = math.MaxInt64, math.Inf(1)
	case slices.Contains([]string{"distinctavg", "skewness", "kurtosis", "percentiletdigest"}, name) || name == "avg" && distinct:
		v.F = math.NaN()
	case slices.Contains([]string{
		"max", "avg", "mode", "percentile", "percentileest", "stddev_pop", "stddev_samp", "var_pop",
		"var_samp", "covar_pop", "covar_samp",
	}, name):
		v.I, v.F = math.MinInt64, math.Inf(-1)
	default:
		return v, false
	}
	if t == schema.Float64 {
		return column.FloatValue(t, v.F), true
	}
	return column.IntValue(t, v.I), t == schema.Int64
}
