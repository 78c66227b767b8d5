package sqlbind

import (
	"cmp"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// query binds a query in the scope outer, which may be nil. Untyped literal columns stay untyped
// until ResolveUnknownColumns.
func (b *binder) query(s *pg.SelectStmt, outer *scope) (*logical.Query, error) {
	plan.Charge(b.Ctx, 4*plan.NodeBytes)
	sc := outer
	var ctes []*logical.CTEDef
	if s.WithClause != nil {
		sc = &scope{Parent: outer}
		if err := b.with(s.WithClause, sc); err != nil {
			return nil, err
		}
		ctes = sc.CTEs
	}
	if err := rejectClauses(s); err != nil {
		return nil, err
	}
	if len(s.LockingClause) > 0 && (b.nested > 0 || s != b.stmt.Node.GetSelectStmt()) {
		b.nestedLocking = true
	}
	q, err := b.queryBody(s, sc)
	if err == nil {
		err = expandSequencedLeftJoins(q, b.bindGenerated)
	}
	if err != nil {
		return nil, err
	}
	q.CTEs = ctes
	return q, b.limits(q, s, sc)
}

func (b *binder) queryBody(s *pg.SelectStmt, sc *scope) (*logical.Query, error) {
	switch {
	case s.Op == pg.SetOperation_SETOP_UNION, s.Op == pg.SetOperation_SETOP_INTERSECT, s.Op == pg.SetOperation_SETOP_EXCEPT:
		return b.setOperation(s, sc)
	case len(s.ValuesLists) > 0:
		return b.values(s, sc)
	}
	return b.selectQuery(s, sc)
}

// selectBinder binds one SELECT.
type selectBinder struct {
	*binder
	sc       *scope
	stmt     *pg.SelectStmt
	body     *logical.SelectBody
	cols     []logical.OutputColumn
	nodes    []*pg.Node // syntax of each target; nil if it was expanded from *
	windows  windowDefs
	setFuncs setFunctions
	groups   logical.ExprIndex // index over body.GroupBy
	// groupTargets maps a position in body.GroupBy to the output column that GROUP BY named there.
	// It is nil unless the query has grouping sets.
	groupTargets map[int]int
	// rowKeyFields holds the fields of the row values that are keys of grouping sets.
	rowKeyFields []plan.Expr
	// written holds the expression nodes that the query spells out, as opposed to those that the binder
	// generates; see SelectBody.OverGroups. Nodes are compared by pointer, so a step that copies a written
	// node must add the copy. The map is nil unless the query has grouping sets.
	written map[plan.Expr]bool

	sharedKeys []sharedKey
	windowKeys []sharedKey // the volatile keys of windows; see windowKey

	fills []fillCall // locf and interpolate calls whose windows are not set yet
	// subqueryClause is set while a subquery of this SELECT is being bound. It is the binder of the
	// clause, such as WHERE or HAVING, in which the subquery appears.
	subqueryClause *exprBinder
	// elements are the multi-value columns that are grouped by element. multiValues are the
	// arguments of ARRAYTOMV.
	elements, multiValues []plan.Expr

	hasAggs, hasWindows, hasGrouping bool
	callCount                        int // see countCall
}

func (b *binder) selectQuery(s *pg.SelectStmt, outer *scope) (*logical.Query, error) {
	sb := &selectBinder{
		binder: b, sc: &scope{Parent: outer}, stmt: s,
		body: &logical.SelectBody{From: &logical.FromGroup{}}, windows: windowDefs{},
	}
	sb.sc.Owner = sb
	sb.findSharedKeys(s.GroupClause)
	if sb.hasGroupingSets() {
		sb.written = map[plan.Expr]bool{}
	}
	sb.setFuncs = setFunctions{body: sb.body, written: sb.written}
	for _, step := range []func() error{
		sb.from, sb.where, sb.namedWindows, sb.targets, sb.group, sb.groupByElements, sb.having, sb.distinct,
		sb.order, sb.qualify, sb.unusedWindows, sb.gapFill, sb.placeSetFunctions, sb.expandGrouping,
		sb.checkGrouping, sb.groupRefs,
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	q := &logical.Query{Body: sb.body, Cols: sb.cols}
	q.ExpandRecords(sb.body)
	return q, nil
}

// exprs returns a binder of expressions for a clause.
func (sb *selectBinder) exprs(clause string) *exprBinder {
	return &exprBinder{binder: sb.binder, sc: sb.sc, sel: sb, clause: clause}
}

func (sb *selectBinder) from() error {
	for _, n := range sb.stmt.FromClause {
		item, names, err := sb.fromItem(n, sb.sc)
		if err != nil {
			return err
		}
		if err := addItems(sb.sc, names); err != nil {
			return err
		}
		sb.body.From.Items = append(sb.body.From.Items, item)
	}
	return nil
}

func (sb *selectBinder) where() error {
	if sb.stmt.WhereClause == nil {
		return nil
	}
	x := sb.exprs("WHERE")
	x.position = conjunct
	e, err := x.condition(sb.stmt.WhereClause, "WHERE")
	if err != nil {
		return err
	}
	sb.body.From.Where = append(sb.body.From.Where, plan.Conjuncts(e)...)
	return nil
}

const (
	// maxColumns is the maximum number of output columns that the wire protocol can describe.
	maxColumns = 1<<15 - 1
	// maxTargets is PostgreSQL's limit on the entries of a select list. Operators keep a vector for each.
	maxTargets = 1664
	// maxCalls limits the calls of aggregates and window functions in one SELECT. It is twice maxTargets, so that
	// every entry of a full select list can have two calls, as in sum(a) / sum(b).
	maxCalls = 3328
)

// targetLimit returns maxTargets, or more if the statement uses a wide table. An administrator's table can have any
// number of columns. The limit leaves room for two versions of a row, as in DIFF, and for a few other entries.
func (b *binder) targetLimit() int {
	const otherEntries = 64
	return max(maxTargets, 2*b.widestTable+otherEntries)
}

// countCall counts a call of an aggregate or a window function, and fails if there are too many.
func (sb *selectBinder) countCall(loc int) error {
	limit := maxCalls * sb.targetLimit() / maxTargets
	if sb.callCount++; sb.callCount > limit {
		return sqlerr.New(sqlerr.StatementTooComplex, "a SELECT can have at most %d aggregates and window functions", limit).At(loc)
	}
	return nil
}

func (sb *selectBinder) targets() error {
	written := 0
	for _, n := range sb.stmt.TargetList {
		rt := n.GetResTarget()
		star, err := sb.expandStar(rt.Val)
		if err != nil {
			return err
		}
		entries := max(len(star), 1)
		// Entries without a location are generated, such as one for each expression of a multi-row INSERT.
		if rt.Location >= 0 {
			written += entries
		}
		limit := sb.targetLimit()
		if len(sb.cols)+entries > maxColumns {
			written, limit = len(sb.cols)+entries, maxColumns
		}
		if written > limit {
			return sqlerr.New("54011", "target lists can have at most %d entries", limit).At(int(rt.Location))
		}
		if star != nil {
			for _, c := range star {
				sb.addTarget(c.Name, c.Expr, nil)
			}
			continue
		}
		x := sb.exprs("the select list")
		if top := sb.binder.stmt; top.ScalarClause != "" && sb.stmt == top.Node.GetSelectStmt() {
			x.clause = top.ScalarClause
		} else {
			x.aggs, x.windows, x.sets = true, true, true
		}
		e, err := x.expr(rt.Val)
		if err != nil {
			return err
		}
		sb.addTarget(sb.headerName(rt, e), e, rt.Val)
	}
	return nil
}

// headerName names an output column: its alias, the schema's spelling of a
// column, or a name made from the expression.
func (sb *selectBinder) headerName(rt *pg.ResTarget, e plan.Expr) string {
	if rt.Name != "" {
		if sb.Pinot() {
			return sb.binder.stmt.AliasSpelling(int(rt.Location), rt.Name)
		}
		return rt.Name
	}
	if plan.IsElement(e) {
		e = e.(*plan.Call).Args[0]
	}
	if v, ok := e.(*logical.ColumnVar); ok && v.Rel.Cols[v.Col].Pseudo == "" && rt.Val.GetColumnRef() != nil &&
		sb.source().VirtualName(rt.Val.GetColumnRef()) == "" {
		// Use the declared spelling only if it equals the written name, ignoring case. The alias of
		// a join or a function may have given the column a different name.
		written, _ := sb.source().FigureName(rt.Val)
		if name := v.Rel.Cols[v.Col].Name; strings.EqualFold(name, written) {
			return name
		}
	}
	return sb.source().TargetName(rt.Val)
}

func (sb *selectBinder) addTarget(name string, e plan.Expr, n *pg.Node) {
	// In Pinot's dialect, a name can be the text of an expression. The result's header copies and escapes it.
	const bytesPerCharacter = 16
	plan.Charge(sb.Ctx, plan.NodeBytes+bytesPerCharacter*len(name))
	sb.body.Targets = append(sb.body.Targets, logical.Target{Name: name, Expr: e})
	sb.cols = append(sb.cols, logical.OutputColumn{Name: name, Typ: e.Type(), Undeclared: logical.HasUndeclaredModifier(e)})
	sb.noteWritten(e)
	sb.nodes = append(sb.nodes, n)
}

// expandStar returns the columns of *, t.* or (row).*; nil for anything else.
func (sb *selectBinder) expandStar(n *pg.Node) ([]scopeColumn, error) {
	if c := n.GetColumnRef(); c != nil && c.Fields[len(c.Fields)-1].GetAStar() != nil {
		cols, err := sb.expandColumns(c)
		return cols, cmp.Or(err, checkNoneDropped(cols, int(c.Location)))
	}
	a := n.GetAIndirection()
	if a == nil || a.Indirection[len(a.Indirection)-1].GetAStar() == nil {
		return nil, nil
	}
	inner := a.Arg
	if rest := a.Indirection[:len(a.Indirection)-1]; len(rest) > 0 {
		inner = &pg.Node{Node: &pg.Node_AIndirection{AIndirection: &pg.A_Indirection{Arg: a.Arg, Indirection: rest}}}
	}
	x := sb.exprs("the select list")
	x.aggs, x.sets = true, true
	e, err := x.fieldSource(inner)
	if err != nil {
		return nil, err
	}
	r, ok := e.(*logical.RecordExpr)
	if !ok {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "type %s is not composite", e.Type()).At(sql.NodeLoc(n))
	}
	out := make([]scopeColumn, len(r.Fields))
	for i := range out {
		out[i] = scopeColumn{Name: r.Names[i], Expr: r.Fields[i]}
	}
	return out, r.StarErr
}

func (sb *selectBinder) expandColumns(c *pg.ColumnRef) ([]scopeColumn, error) {
	loc := int(c.Location)
	out := []scopeColumn{}
	if len(c.Fields) == 1 {
		if len(sb.stmt.FromClause) == 0 {
			return nil, sqlerr.New(sqlerr.SyntaxError, "SELECT * with no tables specified is not valid").At(loc)
		}
		for _, it := range sb.sc.Items {
			if it.ColsVisible {
				out = append(out, it.Columns(loc)...)
			}
		}
		return out, nil
	}
	it, err := sb.exprs("the select list").qualifiedItem(sb.source().Idents(c), loc)
	if err != nil {
		return nil, err
	}
	return append(out, it.Columns(loc)...), it.CheckWhole(loc)
}

func (sb *selectBinder) having() error {
	if sb.stmt.HavingClause == nil {
		return nil
	}
	x := sb.exprs("HAVING")
	x.aggs, x.outputs = true, sb.Pinot()
	e, err := x.condition(sb.stmt.HavingClause, "HAVING")
	sb.body.Having = e
	sb.body.Grouped = true
	return err
}

// ordinal resolves an output column by position. It returns nil if n is not a constant.
func (sb *selectBinder) ordinal(n *pg.Node, clause string) (plan.Expr, error) {
	c := n.GetAConst()
	if c == nil {
		return nil, nil
	}
	if c.GetIval() == nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "non-integer constant in %s", clause).At(int(c.Location))
	}
	i := int(c.GetIval().Ival)
	if i < 1 || i > len(sb.body.Targets) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "%s position %d is not in select list", clause, i).At(int(c.Location))
	}
	return sb.typedTarget(i - 1)
}

// typedTarget returns target i, after converting it to text if it is untyped.
func (sb *selectBinder) typedTarget(i int) (plan.Expr, error) {
	t := &sb.body.Targets[i]
	e, err := sb.ResolveUnknown(t.Expr, -1)
	if err == nil {
		t.Expr, sb.cols[i].Typ = e, e.Type()
	}
	return e, err
}

// targetNamed returns the output column with the given name, or nil. The name is ambiguous if
// several outputs have it and their expressions differ.
func (sb *selectBinder) targetNamed(id sql.Ident, loc int, clause string) (plan.Expr, error) {
	found := -1
	for i := range sb.body.Targets {
		if _, m := logical.FindName(1, func(int) (string, bool) { return sb.body.Targets[i].Name, true }, id); m == logical.NoMatch {
			continue
		}
		if found >= 0 && !plan.SameExpr(sb.body.Targets[found].Expr, sb.body.Targets[i].Expr) {
			return nil, sqlerr.New(sqlerr.AmbiguousColumn, "%s %q is ambiguous", clause, id.Name).At(loc)
		}
		if found < 0 {
			found = i
		}
	}
	if found < 0 {
		return nil, nil
	}
	return sb.typedTarget(found)
}

func (sb *selectBinder) placeSetFunctions() error {
	return sb.setFuncs.place(sb.hasAggs || sb.hasWindows)
}

// rejectClauses returns an error if a SELECT has an unsupported clause or combination of clauses.
func rejectClauses(s *pg.SelectStmt) error {
	switch {
	case s.IntoClause != nil:
		return sqlerr.Unsupported("SELECT INTO").At(int(s.IntoClause.GetRel().GetLocation()))
	case len(s.LockingClause) > 0 && lockingConflict(s) != "":
		return sqlerr.New(sqlerr.FeatureNotSupported, "FOR UPDATE and FOR SHARE are not allowed with %s", lockingConflict(s))
	case s.GroupDistinct:
		return sqlerr.Unsupported("GROUP BY DISTINCT")
	}
	return nil
}

// lockingConflict names the clause that rules out FOR UPDATE and FOR SHARE, or returns "". The
// session implements locking clauses; they do not affect the plan.
func lockingConflict(s *pg.SelectStmt) string {
	switch {
	case s.Op != pg.SetOperation_SETOP_NONE && s.Op != pg.SetOperation_SET_OPERATION_UNDEFINED:
		return "UNION/INTERSECT/EXCEPT"
	case len(s.ValuesLists) > 0:
		return "VALUES"
	case len(s.DistinctClause) > 0:
		return "DISTINCT clause"
	case len(s.GroupClause) > 0:
		return "GROUP BY clause"
	case s.HavingClause != nil:
		return "HAVING clause"
	}
	return ""
}
