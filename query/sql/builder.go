package sql

import (
	"maps"
	"math"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Builder assembles the syntax tree of one internal statement, such as the search for duplicate
// keys. Names and values become nodes without passing through SQL text, so they need no quoting and
// are matched exactly. The zero value is ready to use.
//
// The methods create the parts that need state. The functions in this file create all other nodes.
type Builder struct {
	work    parseWork
	aliases int
	// source concatenates the SQL texts passed to Expression. The locations in the parsed nodes are
	// offsets into it.
	source     string
	extensions map[int]extension
	excerpts   []placedExcerpt
}

// placedExcerpt is an Excerpt with its location in a built statement.
type placedExcerpt struct {
	Excerpt
	location int
}

const (
	// noLocation is the location of a node that was not parsed.
	noLocation = -1
	// firstKey is the first fake source location. Clauses such as FOR SYSTEM_TIME are looked up by
	// the location of their table reference, so a generated reference needs a unique one. Fake
	// locations count down from here, to avoid real offsets and reserved values such as noLocation.
	firstKey = -16
)

// Alias returns a new name for a relation or an output column. It differs from the builder's other
// aliases and from every table and column name, because those cannot begin with a dollar sign.
func (b *Builder) Alias(hint string) string {
	b.aliases++
	return "$" + hint + strconv.Itoa(b.aliases)
}

// HiddenName returns the name under which a built tree refers to a relation that exists only for
// one statement. SQL text cannot contain the result, so the relation neither hides a table from the
// client's part of the statement nor is hidden by a common table expression. The name is only a
// key: it must not be shown.
func HiddenName(name string) string { return "\x00" + name }

// Expression parses an expression that is stored as text, such as a CHECK constraint. The builder
// records the original spelling of names and any extension syntax, so the result must be used only
// in this builder's Statement.
func (b *Builder) Expression(text string) (*pg.Node, error) {
	own := expressionPrefix + text + expressionSuffix
	padded, err := b.work.pad(len(b.source), own)
	if err != nil {
		return nil, err
	}
	list, err := Parse(padded, false)
	if err != nil {
		return nil, err
	}
	if len(list) != 1 || !Balanced(text) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "expected a single expression: %s", text)
	}
	b.source += own
	b.extend(list[0].extensions)
	return list[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val, nil
}

// Excerpt is like Expression, and records where the text came from. See Statement.Origin.
func (b *Builder) Excerpt(e Excerpt) (*pg.Node, error) {
	if e.Offset > 0 {
		b.excerpts = append(b.excerpts, placedExcerpt{e, len(b.source) + len(expressionPrefix)})
	}
	return b.Expression(e.Text)
}

// HasExcerpts reports whether s was built with parts of another statement.
func (s *Statement) HasExcerpts() bool { return len(s.excerpts) > 0 }

// Origin converts a location in s to the location in the statement that supplied its excerpts. It returns -1 for a
// location outside the excerpts.
func (s *Statement) Origin(location int) int {
	for _, e := range s.excerpts {
		if at := location - e.location; 0 <= at && at < len(e.Text) {
			return e.Offset + at
		}
	}
	return noLocation
}

// WithTimes returns a copy of table that has FOR SYSTEM_TIME or FOR VALID_TIME clauses in the
// builder's statement.
func (b *Builder) WithTimes(table *pg.RangeVar, times Times) *pg.RangeVar {
	key := firstKey - len(b.extensions)
	times.At = noLocation
	b.extend(map[int]extension{key: {Kind: extTimes, Start: key, End: key, Times: &times}})
	return &pg.RangeVar{
		Schemaname: table.Schemaname, Relname: table.Relname, Relpersistence: table.Relpersistence, Alias: table.Alias, Inh: true, Location: int32(key),
	}
}

// Put returns PUT INTO table (columns) rows, which must be the root of the builder's statement. The
// rows can set identity columns.
func (b *Builder) Put(table *pg.RangeVar, columns []string, rows Select) *pg.Node {
	ins := &pg.InsertStmt{Relation: table, Override: pg.OverridingKind_OVERRIDING_SYSTEM_VALUE}
	for _, name := range columns {
		ins.Cols = append(ins.Cols, As(nil, name))
	}
	b.extend(map[int]extension{firstKey - len(b.extensions): {Kind: extPut}})
	return wrapPut(rows.Node(), ins)
}

func (b *Builder) extend(extensions map[int]extension) {
	if b.extensions == nil {
		b.extensions = maps.Clone(extensions)
		return
	}
	maps.Copy(b.extensions, extensions)
}

// Statement returns the statement whose tree is root. Its Text is empty.
func (b *Builder) Statement(root *pg.Node) *Statement {
	return &Statement{Node: root, extensions: b.extensions, Built: true, located: b.source, excerpts: b.excerpts}
}

// PrintedStatement is like Statement, but also deparses the tree into Text, so that the statement
// can be logged. The text omits extension syntax.
func (b *Builder) PrintedStatement(root *pg.Node) (*Statement, error) {
	text, err := pg.Deparse(&pg.ParseResult{Stmts: []*pg.RawStmt{{Stmt: root}}})
	if err != nil {
		return nil, sqlerr.New(sqlerr.InternalError, "could not deparse an internally generated statement: %w", err)
	}
	stmt := b.Statement(root)
	stmt.Text, stmt.End = text, len(text)
	return stmt, nil
}

// Select describes a query. Only the clauses that are set appear in it.
type Select struct {
	// With lists the common table expressions, built with CTE.
	With []*pg.Node
	// Columns lists the output expressions, optionally named with As.
	Columns []*pg.Node
	From    []*pg.Node
	// Where lists conditions that must all hold.
	Where   []*pg.Node
	GroupBy []*pg.Node
	Having  *pg.Node
	// OrderBy lists ascending sort keys.
	OrderBy []*pg.Node
	Limit   *pg.Node
}

// Node returns the syntax tree of the query.
func (q Select) Node() *pg.Node {
	sel := &pg.SelectStmt{
		FromClause: q.From, WhereClause: And(q.Where...), GroupClause: q.GroupBy, HavingClause: q.Having,
		SortClause: ascending(q.OrderBy), LimitCount: q.Limit, LimitOption: pg.LimitOption_LIMIT_OPTION_DEFAULT, Op: pg.SetOperation_SETOP_NONE,
	}
	if q.With != nil {
		sel.WithClause = &pg.WithClause{Ctes: q.With, Location: noLocation}
	}
	if q.Limit != nil {
		sel.LimitOption = pg.LimitOption_LIMIT_OPTION_COUNT
	}
	for _, c := range q.Columns {
		if c.GetResTarget() == nil {
			c = As(c, "")
		}
		sel.TargetList = append(sel.TargetList, c)
	}
	return SelectNode(sel)
}

// SelectNode wraps a query in a node.
func SelectNode(sel *pg.SelectStmt) *pg.Node {
	return &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}
}

func ascending(keys []*pg.Node) (order []*pg.Node) {
	for _, key := range keys {
		by := &pg.SortBy{Node: key, SortbyDir: pg.SortByDir_SORTBY_DEFAULT, SortbyNulls: pg.SortByNulls_SORTBY_NULLS_DEFAULT, Location: noLocation}
		order = append(order, &pg.Node{Node: &pg.Node_SortBy{SortBy: by}})
	}
	return order
}

// CTE returns an item of WITH.
func CTE(name string, query *pg.Node) *pg.Node {
	cte := &pg.CommonTableExpr{Ctename: name, Ctequery: query, Ctematerialized: pg.CTEMaterialize_CTEMaterializeDefault, Location: noLocation}
	return &pg.Node{Node: &pg.Node_CommonTableExpr{CommonTableExpr: cte}}
}

// Union returns the UNION, or UNION ALL, of queries.
func Union(all bool, first Select, others ...Select) *pg.Node {
	sel := first.Node().GetSelectStmt()
	for _, q := range others {
		sel = &pg.SelectStmt{
			Op:          pg.SetOperation_SETOP_UNION,
			All:         all,
			Larg:        sel,
			Rarg:        q.Node().GetSelectStmt(),
			LimitOption: pg.LimitOption_LIMIT_OPTION_DEFAULT,
		}
	}
	return SelectNode(sel)
}

// As returns the query as an item of FROM.
func (q Select) As(alias string) *pg.Node { return Subquery(q.Node(), alias) }

// Subquery returns any query as an item of FROM.
func Subquery(query *pg.Node, alias string) *pg.Node {
	return &pg.Node{Node: &pg.Node_RangeSubselect{RangeSubselect: &pg.RangeSubselect{Subquery: query, Alias: &pg.Alias{Aliasname: alias}}}}
}

// Exists returns EXISTS of the query.
func (q Select) Exists() *pg.Node { return q.subLink(pg.SubLinkType_EXISTS_SUBLINK) }

// Scalar returns the query as a scalar subquery.
func (q Select) Scalar() *pg.Node { return q.subLink(pg.SubLinkType_EXPR_SUBLINK) }

func (q Select) subLink(kind pg.SubLinkType) *pg.Node {
	return &pg.Node{Node: &pg.Node_SubLink{SubLink: &pg.SubLink{SubLinkType: kind, Subselect: q.Node(), Location: noLocation}}}
}

// Update returns an UPDATE statement without a WHERE clause. Build each assignment with As(value,
// column).
func Update(table *pg.RangeVar, assignments []*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_UpdateStmt{UpdateStmt: &pg.UpdateStmt{Relation: table, TargetList: assignments}}}
}

// Table names a relation. The schema and the alias may be empty.
func Table(schema, name, alias string) *pg.RangeVar {
	table := &pg.RangeVar{Schemaname: schema, Relname: name, Inh: true, Location: noLocation}
	if alias != "" {
		table.Alias = &pg.Alias{Aliasname: alias}
	}
	return table
}

// TableWithID is like Table, for the permanent table with the given ID. Another session can give the name to
// another relation before the statement is planned, which plan.Guard detects with TableID.
func TableWithID(id uint32, schema, name, alias string) *pg.RangeVar {
	table := Table(schema, name, alias)
	table.Relpersistence = strconv.FormatUint(uint64(id), 10) // only CREATE uses this field, and the parser sets it to a letter
	return table
}

// TableID returns the ID in a result of TableWithID, and 0 for any other reference, which may be nil.
func TableID(table *pg.RangeVar) uint32 {
	id, _ := strconv.ParseUint(table.GetRelpersistence(), 10, 32)
	return uint32(id)
}

// From returns tables as items of FROM.
func From(tables ...*pg.RangeVar) []*pg.Node {
	items := make([]*pg.Node, len(tables))
	for i, table := range tables {
		items[i] = &pg.Node{Node: &pg.Node_RangeVar{RangeVar: table}}
	}
	return items
}

// LeftJoin returns left LEFT JOIN right ON condition as a FROM clause.
func LeftJoin(left *pg.Node, right *pg.RangeVar, condition *pg.Node) []*pg.Node {
	join := &pg.JoinExpr{Jointype: pg.JoinType_JOIN_LEFT, Larg: left, Rarg: From(right)[0], Quals: condition}
	return []*pg.Node{{Node: &pg.Node_JoinExpr{JoinExpr: join}}}
}

// Join is like LeftJoin for an inner join.
func Join(left *pg.Node, right *pg.RangeVar, condition *pg.Node) []*pg.Node {
	from := LeftJoin(left, right, condition)
	from[0].GetJoinExpr().Jointype = pg.JoinType_JOIN_INNER
	return from
}

// As returns "value AS name" for a select list. In an UPDATE, the same node means "SET name =
// value".
func As(value *pg.Node, name string) *pg.Node {
	return &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Name: name, Val: value, Location: noLocation}}}
}

// Column returns a column reference, optionally qualified by a relation name.
func Column(parts ...string) *pg.Node {
	return &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: &pg.ColumnRef{Fields: nameNodes(parts...), Location: noLocation}}}
}

// Star returns the * of SELECT *.
func Star() *pg.Node {
	star := &pg.Node{Node: &pg.Node_AStar{AStar: &pg.A_Star{}}}
	return &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: &pg.ColumnRef{Fields: []*pg.Node{star}, Location: noLocation}}}
}

func nameNodes(parts ...string) []*pg.Node {
	nodes := make([]*pg.Node, len(parts))
	for i, part := range parts {
		nodes[i] = &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: part}}}
	}
	return nodes
}

func constantNode(c *pg.A_Const) *pg.Node {
	c.Location = noLocation
	return &pg.Node{Node: &pg.Node_AConst{AConst: c}}
}

// Int returns an integer constant.
func Int(n int64) *pg.Node {
	if n < math.MinInt32 || n > math.MaxInt32 { // The parser stores an integer outside the int32 range as a string.
		return constantNode(&pg.A_Const{Val: &pg.A_Const_Fval{Fval: &pg.Float{Fval: strconv.FormatInt(n, 10)}}})
	}
	return constantNode(&pg.A_Const{Val: &pg.A_Const_Ival{Ival: &pg.Integer{Ival: int32(n)}}})
}

// String returns a string constant.
func String(s string) *pg.Node {
	return constantNode(&pg.A_Const{Val: &pg.A_Const_Sval{Sval: &pg.String{Sval: s}}})
}

// True returns the constant TRUE.
func True() *pg.Node {
	return constantNode(&pg.A_Const{Val: &pg.A_Const_Boolval{Boolval: &pg.Boolean{Boolval: true}}})
}

// Null returns the constant NULL.
func Null() *pg.Node { return constantNode(&pg.A_Const{Isnull: true}) }

// Default returns the DEFAULT of an assignment.
func Default() *pg.Node {
	return &pg.Node{Node: &pg.Node_SetToDefault{SetToDefault: &pg.SetToDefault{Location: noLocation}}}
}

// Version returns the point in system time at the given commit number, as in AS OF VERSION n.
func Version(commit uint64) TimePoint { return TimePoint{Kind: PointVersion, Node: Int(int64(commit))} }

// Op applies a binary operator.
func Op(a *pg.Node, operator string, b *pg.Node) *pg.Node {
	e := &pg.A_Expr{Kind: pg.A_Expr_Kind_AEXPR_OP, Name: nameNodes(operator), Lexpr: a, Rexpr: b, Location: noLocation}
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: e}}
}

// Equal returns a = b.
func Equal(a, b *pg.Node) *pg.Node { return Op(a, "=", b) }

// Distinct returns a IS DISTINCT FROM b.
func Distinct(a, b *pg.Node) *pg.Node {
	n := Equal(a, b)
	n.GetAExpr().Kind = pg.A_Expr_Kind_AEXPR_DISTINCT
	return n
}

// NotDistinct returns a IS NOT DISTINCT FROM b.
func NotDistinct(a, b *pg.Node) *pg.Node {
	n := Equal(a, b)
	n.GetAExpr().Kind = pg.A_Expr_Kind_AEXPR_NOT_DISTINCT
	return n
}

// IsNull returns value IS NULL.
func IsNull(value *pg.Node) *pg.Node { return nullTest(value, pg.NullTestType_IS_NULL) }

// IsNotNull returns value IS NOT NULL.
func IsNotNull(value *pg.Node) *pg.Node { return nullTest(value, pg.NullTestType_IS_NOT_NULL) }

func nullTest(value *pg.Node, kind pg.NullTestType) *pg.Node {
	return &pg.Node{Node: &pg.Node_NullTest{NullTest: &pg.NullTest{Arg: value, Nulltesttype: kind, Location: noLocation}}}
}

// And returns the conjunction of the conditions that are not nil, or nil if there is none.
func And(conditions ...*pg.Node) *pg.Node { return connect(pg.BoolExprType_AND_EXPR, conditions) }

// Or is like And for a disjunction.
func Or(conditions ...*pg.Node) *pg.Node { return connect(pg.BoolExprType_OR_EXPR, conditions) }

func connect(op pg.BoolExprType, conditions []*pg.Node) *pg.Node {
	conditions = slices.DeleteFunc(slices.Clone(conditions), func(n *pg.Node) bool { return n == nil })
	switch len(conditions) {
	case 0:
		return nil
	case 1:
		return conditions[0]
	}
	return boolExpr(op, conditions...)
}

// Not returns NOT condition.
func Not(condition *pg.Node) *pg.Node { return boolExpr(pg.BoolExprType_NOT_EXPR, condition) }

func boolExpr(op pg.BoolExprType, args ...*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_BoolExpr{BoolExpr: &pg.BoolExpr{Boolop: op, Args: args, Location: noLocation}}}
}

// Case returns a CASE expression. args are pairs of a condition and its result, optionally followed
// by the result of ELSE.
func Case(args ...*pg.Node) *pg.Node {
	c := &pg.CaseExpr{Location: noLocation}
	for ; len(args) > 1; args = args[2:] {
		c.Args = append(c.Args, &pg.Node{Node: &pg.Node_CaseWhen{CaseWhen: &pg.CaseWhen{Expr: args[0], Result: args[1], Location: noLocation}}})
	}
	if len(args) == 1 {
		c.Defresult = args[0]
	}
	return &pg.Node{Node: &pg.Node_CaseExpr{CaseExpr: c}}
}

// Array returns ARRAY[elements].
func Array(elements ...*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_AArrayExpr{AArrayExpr: &pg.A_ArrayExpr{Elements: elements, Location: noLocation}}}
}

// Coalesce returns COALESCE of its arguments.
func Coalesce(args ...*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_CoalesceExpr{CoalesceExpr: &pg.CoalesceExpr{Args: args, Location: noLocation}}}
}

// Greatest returns GREATEST of its arguments.
func Greatest(args ...*pg.Node) *pg.Node { return minMax(pg.MinMaxOp_IS_GREATEST, args) }

// Least returns LEAST of its arguments.
func Least(args ...*pg.Node) *pg.Node { return minMax(pg.MinMaxOp_IS_LEAST, args) }

func minMax(op pg.MinMaxOp, args []*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_MinMaxExpr{MinMaxExpr: &pg.MinMaxExpr{Op: op, Args: args, Location: noLocation}}}
}

// TypeName names a built-in type, or an array of it, whatever the search path is.
func TypeName(name string, array bool) *pg.TypeName {
	t := &pg.TypeName{Names: nameNodes("pg_catalog", name), Typemod: -1, Location: noLocation}
	if array {
		t.ArrayBounds = []*pg.Node{{Node: &pg.Node_Integer{Integer: &pg.Integer{Ival: -1}}}}
	}
	return t
}

// Cast converts a value to a type.
func Cast(value *pg.Node, to *pg.TypeName) *pg.Node {
	return &pg.Node{Node: &pg.Node_TypeCast{TypeCast: &pg.TypeCast{Arg: value, TypeName: to, Location: noLocation}}}
}

// Call calls a built-in function, whatever the search path is.
func Call(name string, args ...*pg.Node) *pg.Node {
	return CallNamed([]string{"pg_catalog", name}, args...)
}

// CallNamed calls the function that a possibly qualified name resolves to.
func CallNamed(name []string, args ...*pg.Node) *pg.Node {
	call := &pg.FuncCall{Funcname: nameNodes(name...), Args: args, Funcformat: pg.CoercionForm_COERCE_EXPLICIT_CALL, Location: noLocation}
	return &pg.Node{Node: &pg.Node_FuncCall{FuncCall: call}}
}

// defaultFrame is PostgreSQL's FRAMEOPTION_DEFAULTS: RANGE UNBOUNDED PRECEDING.
const defaultFrame = 0x422

// Over turns call into a window function with the default frame, and returns it.
func Over(call *pg.Node, partitionBy []*pg.Node, orderBy ...*pg.Node) *pg.Node {
	call.GetFuncCall().Over = &pg.WindowDef{PartitionClause: partitionBy, OrderClause: ascending(orderBy), FrameOptions: defaultFrame, Location: noLocation}
	return call
}

// DistinctSorted adds DISTINCT and ORDER BY its arguments to the call of an aggregate, and returns it.
func DistinctSorted(call *pg.Node) *pg.Node {
	f := call.GetFuncCall()
	f.AggDistinct, f.AggOrder = true, ascending(f.Args)
	return call
}

// CountAll returns count(*).
func CountAll() *pg.Node {
	n := Call("count")
	n.GetFuncCall().AggStar = true
	return n
}

// FromCall returns a call of a set-returning function as a FROM clause.
func FromCall(call *pg.Node) []*pg.Node {
	// The grammar pairs each call with its column definitions, which are an empty node here.
	pair := &pg.Node{Node: &pg.Node_List{List: &pg.List{Items: []*pg.Node{call, {}}}}}
	return []*pg.Node{{Node: &pg.Node_RangeFunction{RangeFunction: &pg.RangeFunction{Functions: []*pg.Node{pair}}}}}
}
