package plan

import (
	"cmp"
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
	"github.com/alluviumdb/alluvium/query/sql"
)

// pinotAggAliases are Pinot's aggregations that are others here. Where Pinot chooses between an exact
// answer and a sketch, or has another sketch for the same estimate, the parameters that tune that
// are not needed: args is how many arguments count, 0 for all.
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

// percentileName is the old form that has the percentile in the name, such as PERCENTILEEST95MV.
var percentileName = regexp.MustCompile(`^(percentile[a-z]*?)(\d{1,3})(mv)?$`)

// callOf returns a call like f of another aggregation.
func callOf(f *pg.FuncCall, name string, args ...*pg.Node) *pg.FuncCall {
	return &pg.FuncCall{
		Funcname: []*pg.Node{stringNode(name)}, Args: args, AggOrder: f.AggOrder, AggFilter: f.AggFilter, Over: f.Over,
		AggWithinGroup: f.AggWithinGroup, AggStar: f.AggStar, AggDistinct: f.AggDistinct, Location: f.Location,
	}
}

func textNode(s string, loc int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AConst{AConst: &pg.A_Const{Val: &pg.A_Const_Sval{Sval: &pg.String{Sval: s}}, Location: loc}}}
}

func castNode(n *pg.Node, to string, loc int32) *pg.Node {
	t := &pg.TypeName{Names: []*pg.Node{stringNode(to)}, Typemod: -1, Location: -1}
	return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: n, TypeName: t, Location: loc}}}
}

// pinotAggregate binds an aggregation by one of Pinot's names; nil if the name is none.
func (x *exprBinder) pinotAggregate(f *pg.FuncCall, name string) (Expr, error) {
	if strings.HasPrefix(name, "percentile") && len(f.Args) == 1 {
		if m := percentileName.FindStringSubmatch(name); m != nil {
			name = m[1] + m[3]
			f = callOf(f, name, f.Args[0], textNode(m[2], f.Location))
		}
	}
	if alias, ok := pinotAggAliases[name]; ok {
		f = callOf(f, alias.name, f.Args...)
		if name, f.AggDistinct = alias.name, f.AggDistinct || alias.distinct; alias.args > 0 {
			f.Args = f.Args[:min(alias.args, len(f.Args))]
		}
	}
	if len(f.Args) > 0 {
		if e, err := x.composedPinotAgg(f, name); e != nil || err != nil {
			return e, err
		}
	}
	own := agg.InPinot(name)
	if own == "" || strings.HasPrefix(own, "expr") || len(f.Args) > 1 && builtins.Exists(name, fn.Pinot) { // BITAND(a, b) is no bit_and
		return nil, nil
	}
	return x.pinotAgg(f, own)
}

// composedPinotAgg binds the aggregations that are expressions over others; nil for the rest.
func (x *exprBinder) composedPinotAgg(f *pg.FuncCall, name string) (Expr, error) {
	loc, n := int(f.Location), len(f.Args)
	switch {
	case (name == "minmaxrange" || name == "minmaxrangemv") && n == 1:
		defer x.setRepeats(x.repeats)
		if err := x.bindTimes(2, loc); err != nil {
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
		return x.binary("-", most, least, loc)
	case (name == "minlong" || name == "maxlong" || name == "sumlong" || name == "sumint") && n == 1:
		e, err := x.pinotAgg(callOf(f, name, castNode(f.Args[0], "int8", f.Location)), name[:3]+"exact")
		if err != nil {
			return nil, err
		}
		return x.coerce(e, schema.Int64, true, loc)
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
		return orElse(sum, &Const{Value: column.Value{Type: sum.Type()}}), nil
	case name == "fasthll" && n == 1:
		return x.pinotAgg(callOf(f, name, callNode(scalarCall("fasthllbytes", f.Location, f.Args[0]))), "distinctcounthll")
	case name == "idset" && n <= 2:
		return x.ofDistinct(f, "idsetof", append(f.Args[1:n:n], textNode("", f.Location))[0])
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

// maxRepeats bounds how often an expression is bound. An aggregation that is made of several binds its
// arguments for each, and through subqueries such aggregations can lie within each other.
const maxRepeats = 4 * pinotfn.MaxFunnelSteps

// bindTimes notes that what is bound from now on is bound n times, until setRepeats.
func (b *binder) bindTimes(n, loc int) error {
	if b.repeats = max(b.repeats, 1) * n; b.repeats > maxRepeats {
		return sqlerr.New(sqlerr.StatementTooComplex, "funnel and range aggregates are nested too deeply").At(loc).
			WithHint("Compute the inner aggregates in a subquery or a WITH clause.")
	}
	return nil
}

func (b *binder) setRepeats(n int) { b.repeats = n }

// ofDistinct binds an aggregation that is a function of the list of the distinct values of its first argument.
func (x *exprBinder) ofDistinct(f *pg.FuncCall, function string, more ...*pg.Node) (Expr, error) {
	list := callOf(f, "array_agg", f.Args[0])
	list.AggDistinct = true
	return x.funcCall(scalarCall(function, f.Location, append([]*pg.Node{callNode(list)}, more...)...))
}

// stUnion is ST_UNION. Where Pinot has no NULL, that of no rows is an empty point.
func (x *exprBinder) stUnion(f *pg.FuncCall) (Expr, error) {
	e, err := x.ofDistinct(f, "stunionof")
	if err != nil || !x.showsDefaults() {
		return e, err
	}
	none := geo.Geometry{Kind: geo.KindPoint}
	return orElse(e, &Const{Value: column.BytesValue(schema.Bytea, none.AppendBytes(nil))}), nil
}

// extremeRows is EXPRMIN(x, by, …) or EXPRMAX, which give a row for each that has the extreme.
func (x *exprBinder) extremeRows(f *pg.FuncCall, name string) (Expr, error) {
	list, err := x.aggregate(f, name)
	if err != nil {
		return nil, err
	}
	rows, err := x.call("unnest", []Expr{list}, int(f.Location))
	if err != nil {
		return nil, err
	}
	return x.setCall(rows.(*Call), int(f.Location))
}

// sumPrecision is SUMPRECISION(x [, precision [, scale]]).
func (x *exprBinder) sumPrecision(f *pg.FuncCall) (Expr, error) {
	sum, err := x.pinotAgg(callOf(f, "sum", castNode(f.Args[0], "numeric", f.Location)), "sum")
	if err != nil || len(f.Args) == 1 {
		return sum, err
	}
	digits, err := x.exprs(f.Args[1:])
	if err != nil {
		return nil, err
	}
	return x.pinotFunction("toprecision", append([]Expr{sum}, digits...), int(f.Location))
}

// mode is MODE(x [, 'MIN' | 'MAX']), where the text chooses among values that are equally frequent.
func (x *exprBinder) mode(f *pg.FuncCall) (Expr, error) {
	order := &pg.SortBy{Node: castNode(f.Args[0], "float8", f.Location), SortbyDir: pg.SortByDir_SORTBY_ASC}
	if len(f.Args) == 2 {
		switch strings.ToUpper(f.Args[1].GetAConst().GetSval().GetSval()) {
		case "MIN":
		case "MAX":
			order.SortbyDir = pg.SortByDir_SORTBY_DESC
		default:
			return nil, sqlerr.Unsupported("mode with a second argument other than 'MIN' or 'MAX'").At(nodeLoc(f.Args[1]))
		}
	}
	c := callOf(f, "mode")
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
	return false, sqlerr.New(sqlerr.InvalidParameter, "the third argument must be true or false").At(nodeLoc(f.Args[2]))
}

// listAgg is LISTAGG(x, separator [, distinct]), also WITHIN GROUP.
func (x *exprBinder) listAgg(f *pg.FuncCall) (Expr, error) {
	separator := textNode(",", f.Location)
	if len(f.Args) > 1 {
		separator = f.Args[1]
	}
	distinct, err := distinctArg(f)
	if err != nil {
		return nil, err
	}
	c := callOf(f, "string_agg", castNode(f.Args[0], "text", f.Location), separator)
	c.AggDistinct, c.AggWithinGroup = distinct, false
	return x.pinotAgg(c, "string_agg")
}

// arrayAgg is ARRAYAGG(x, 'type' [, distinct]).
func (x *exprBinder) arrayAgg(f *pg.FuncCall) (Expr, error) {
	t, ok := pinotfn.TypeByName(f.Args[1].GetAConst().GetSval().GetSval())
	if !ok || t.List {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "the second argument of arrayAgg must name a type, such as 'LONG'").At(nodeLoc(f.Args[1]))
	}
	distinct, err := distinctArg(f)
	if err != nil {
		return nil, err
	}
	c := callOf(f, "array_agg", f.Args[0])
	c.AggDistinct = distinct
	e, err := x.pinotAgg(c, "array_agg")
	if err != nil {
		return nil, err
	}
	return x.coerce(e, t.AsList(), true, int(f.Location))
}

// pinotAgg binds an aggregation by its name here, with the result that Pinot gives.
func (x *exprBinder) pinotAgg(f *pg.FuncCall, name string) (Expr, error) {
	if f.Over != nil {
		return x.summed(f, name, x.windowCall)
	}
	e, err := x.summed(f, name, x.aggregate)
	if err != nil || !x.singleStage() {
		return e, err
	}
	if (name == "min" || name == "max") && e.Type() == schema.Timestamp {
		if e, err = x.pinotCast(e, schema.Float64, int(f.Location)); err != nil {
			return nil, err
		}
	}
	// A group has rows, and these have values.
	hasRows := x.sel != nil && len(x.sel.stmt.GroupClause) > 0 && f.AggFilter == nil && !strings.HasSuffix(name, "_samp") && !strings.HasSuffix(name, "mv")
	if v, ok := resultOfNone(strings.TrimSuffix(strings.TrimSuffix(name, "mv"), "exact"), f.AggDistinct, e.Type()); ok && x.showsDefaults() && !hasRows {
		return orElse(e, &Const{Value: v}), nil
	}
	return e, nil
}

// resultOfNone is what an aggregation gives for no rows where Pinot has no NULL.
func resultOfNone(name string, distinct bool, t schema.Type) (v column.Value, ok bool) {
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
	case slices.Contains([]string{"max", "avg", "mode", "percentile", "percentileest", "stddev_pop", "stddev_samp", "var_pop", "var_samp", "covar_pop", "covar_samp"}, name):
		v.I, v.F = math.MinInt64, math.Inf(-1)
	default:
		return v, false
	}
	if t == schema.Float64 {
		return column.FloatValue(t, v.F), true
	}
	return column.IntValue(t, v.I), t == schema.Int64
}

// ofStoredSketches are the aggregations that take the place of others over a column of sketches.
var ofStoredSketches = map[string]string{
	"distinctcounthll": "distinctcountstoredhll", "distinctcountthetasketch": "distinctcountstoredthetasketch",
	"distinctcountcpcsketch": "distinctcountstoredcpcsketch",
	"percentilekll":          "percentilestoredkll", "percentiletdigest": "percentilestoredtdigest", "percentileest": "percentilestoredest",
}

// pinotArgType returns the type to which Pinot converts an argument that an aggregation does not take, if it does.
// Raw sketches hash the form in which it is stored.
func pinotArgType(name string, t schema.Type) (to schema.Type, ok bool) {
	switch stored := strings.HasPrefix(name, "distinctcountraw") || name == "frequentlongssketch" || name == "percentilerawest"; {
	case name == "frequentstringssketch":
		return schema.Text, !t.List
	case stored && t == schema.Bool:
		return schema.Int32, true
	case stored && isInstant(t):
		return schema.Int64, true
	}
	return schema.Float64, isInstant(t) || t == schema.Bool || t.IsText()
}

// pinotAggArgs chooses the aggregation over elements for a multi-value column, and makes numbers
// of what an aggregation takes as nothing else.
func (x *exprBinder) pinotAggArgs(name string, args []Expr, distinct bool, loc int) (_ string, _ []Expr, _ bool, err error) {
	switch {
	case len(args) == 1 && args[0].Type() == schema.Bytea: // to Pinot these are sketches
		name = cmp.Or(ofStoredSketches[name], name)
	case name == "distinctcounthllplus" || name == "distinctcountull":
		name = "distinctcounthll"
	}
	if len(args) == 1 && args[0].Type().List && (name != "count" || distinct) {
		over := fn.PinotName(name)
		if over = strings.TrimSuffix(strings.TrimPrefix(over, "segmentpartitioned"), "bitmap"); !strings.HasSuffix(over, "mv") {
			over += "mv"
		}
		if distinct && agg.InPinot("distinct"+over) != "" {
			over = "distinct" + over
		}
		if agg.InPinot(over) != "" {
			name, distinct = over, false
		}
	}
	if _, _, err := agg.Resolve(name, exprTypes(args), distinct, fn.Pinot); sqlerr.Code(err) != sqlerr.UndefinedFunction {
		return name, args, distinct, nil
	}
	numbers := slices.Clone(args)
	for i, a := range args {
		if to, ok := pinotArgType(name, a.Type()); ok {
			if numbers[i], err = x.pinotCast(a, to, loc); err != nil {
				return "", nil, false, err
			}
		}
	}
	if _, _, err := agg.Resolve(name, exprTypes(numbers), distinct, fn.Pinot); err == nil {
		args = numbers
	}
	return name, args, distinct, nil
}
