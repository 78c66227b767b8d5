package sql

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Period predicates compare VALID_TIME with another VALID_TIME or with PERIOD (a, b). Their
// keywords are replaced by an operator for parsing, and the resulting node is expanded to endpoint
// comparisons.

// end identifies an endpoint of the left or right operand.
type end uint8

const (
	leftFrom end = iota
	leftTo
	rightFrom
	rightTo
)

type endComparison struct {
	left  end
	op    string
	right end
}

var periodPredicates = map[string][]endComparison{
	"equals":               {{leftFrom, "=", rightFrom}, {leftTo, "=", rightTo}},
	"contains":             {{leftFrom, "<=", rightFrom}, {leftTo, ">=", rightTo}},
	"contains a moment":    {{leftFrom, "<=", rightFrom}, {leftTo, ">", rightFrom}},
	"overlaps":             {{leftFrom, "<", rightTo}, {leftTo, ">", rightFrom}},
	"precedes":             {{leftTo, "<=", rightFrom}},
	"succeeds":             {{leftFrom, ">=", rightTo}},
	"immediately precedes": {{leftTo, "=", rightFrom}},
	"immediately succeeds": {{leftFrom, "=", rightTo}},
	"within":               {{leftFrom, ">=", rightFrom}, {leftTo, "<=", rightTo}},
	"a moment within":      {{leftFrom, ">=", rightFrom}, {leftFrom, "<", rightTo}},
	// This entry is for "p CONTAINS name". The parser cannot know whether the name is a period or a
	// column that holds a point in time, so these comparisons are correct for both.
	"contains a name": {{leftFrom, "<=", rightFrom}, {leftTo, ">", rightFrom}, {leftTo, ">=", rightTo}},
	// This entry is for WITHIN in an ASOF JOIN. It compares only with the start of the right
	// period. The planner adds the comparison with the end, which depends on the join's TOLERANCE
	// clause.
	"the nearest within": {{leftFrom, ">=", rightFrom}},
}

// startsPeriod reports whether two adjacent tokens begin PERIOD (a, b) or PERIOD FOR. The word "period"
// alone does not trigger the slower extension parsing, because it is a common column name.
func startsPeriod(text string, a, b token) bool {
	return isWord(text, a, "period") && (b.kind == '(' || isWord(text, b, "for"))
}

// period parses a predicate keyword after VALID_TIME or PERIOD (a, b).
func period(s *source, toks []token, i int) (int, error) {
	next := i + 1
	if s.is(toks, i, "period") {
		if next >= len(toks) || toks[next].kind != '(' {
			return 0, nil
		}
		next = s.closed(toks, next)
	}
	if i > 0 && s.operator(toks, i-1) == "*" || s.operator(toks, next) == "*" {
		s.products = true
	}
	if n := s.predicateAt(toks, next); n > 0 {
		return next + n - i, nil
	}
	return 0, nil
}

// markNamedPeriods records the period predicates whose left operand is a name, as in job OVERLAPS
// PERIOD (a, b), and reports whether there are any. Keywords such as CONTAINS are also valid
// aliases, so this function runs only after a syntax error. parse is the text that failed to parse.
func (s *source) markNamedPeriods(parse string) bool {
	s.parse = []byte(parse)
	toks, before := tokens(parse), len(s.periods)
	for i := 1; i+1 < len(toks); i++ {
		if k := toks[i+1].kind; k != ',' && k != ')' && toks[i-1].kind != '.' && toks[i].kind == tokWord &&
			!s.is(toks, i+1, "from") && s.nameBefore(toks, i) >= 0 {
			i += s.predicateAt(toks, i)
		}
	}
	return len(s.periods) > before
}

// predicateAt records the predicate whose keyword begins at token next, and returns the number of
// tokens in the keyword, or 0.
func (s *source) predicateAt(toks []token, next int) int {
	if next+1 >= len(toks) || toks[next].kind != tokWord {
		return 0
	}
	last := next
	word := strings.ToLower(s.text[toks[last].start:toks[last].end])
	if word == "immediately" {
		last++
		word += " " + strings.ToLower(s.text[toks[last].start:toks[last].end])
	}
	if word == "within" || periodPredicates[word] == nil { // WITHIN has a rule of its own
		return 0
	}
	s.predicate(toks, next, last, word)
	return last + 1 - next
}

func (s *source) operator(toks []token, i int) string {
	if i >= len(toks) || toks[i].kind != tokOp {
		return ""
	}
	return s.text[toks[i].start:toks[i].end]
}

// predicate records a period predicate such as OVERLAPS, and replaces its keyword with the operator
// &&, which PostgreSQL's grammar accepts.
func (s *source) predicate(toks []token, first, last int, word string) {
	at := toks[first].start
	s.blank(at, toks[last].end)
	copy(s.parse[at:], "&&")
	if s.periods == nil {
		s.periods = map[int]string{}
	}
	s.periods[at] = word
}

// within parses WITHIN followed by VALID_TIME or PERIOD (a, b).
func within(s *source, toks []token, i int) (int, error) {
	names, next := s.dotted(toks, i+1)
	if len(names) == 0 || names[len(names)-1] != "valid_time" && !(len(names) == 1 && names[0] == "period" && next < len(toks) && toks[next].kind == '(') {
		return 0, nil
	}
	word := "within"
	if s.enclosingAsOfJoin(toks, i) >= 0 {
		word = "the nearest within"
	}
	s.predicate(toks, i, i, word)
	return 1, nil
}

// expandPeriods rewrites period predicates and intersections in terms of endpoints.
func (s *source) expandPeriods(m protoreflect.Message) (err error) {
	if len(s.periods) == 0 && !s.products {
		return nil
	}
	EachChild(m, func(child protoreflect.Message) {
		if err == nil {
			err = s.expandPeriods(child)
		}
	})
	if sel, ok := m.Interface().(*pg.SelectStmt); ok && err == nil {
		sel.TargetList, err = s.periodTargets(sel.TargetList)
	}
	n, ok := m.Interface().(*pg.Node)
	if !ok || err != nil || n.GetAExpr() == nil {
		return err
	}
	x := n.GetAExpr()
	if word := s.periods[int(x.Location)]; word != "" {
		delete(s.periods, int(x.Location))
		return s.comparePeriods(n, x, word)
	}
	return nil
}

func (s *source) comparePeriods(n *pg.Node, x *pg.A_Expr, word string) error {
	// word may be the internal name "the nearest within". Error messages should show the keyword
	// that the user wrote, WITHIN.
	keyword := strings.ToUpper(strings.TrimPrefix(word, "the nearest "))
	if namesSystemTime(x.Lexpr) && keyword != "WITHIN" || namesSystemTime(x.Rexpr) && keyword != "CONTAINS" {
		return sqlerr.Unsupported("SYSTEM_TIME in a period predicate").At(int(x.Location)).
			WithHint("Use FOR SYSTEM_TIME, or PERIOD (a, b) with the table's ROW START and ROW END columns.")
	}
	from, to := endsOf(x.Lexpr)
	ends := [4]*pg.Node{leftFrom: from, leftTo: to}
	ends[rightFrom], ends[rightTo] = endsOf(x.Rexpr)
	named := from == nil && keyword != "WITHIN"
	if named {
		from, to = namedEnds(x.Lexpr, PeriodStartPrefix, PeriodEndPrefix)
		ends[leftFrom], ends[leftTo] = from, to
	}
	switch {
	case ends[rightFrom] == nil && word != "contains" && keyword != "WITHIN":
		ends[rightFrom], ends[rightTo] = namedEnds(x.Rexpr, PeriodStartPrefix, PeriodEndPrefix)
	case ends[rightFrom] == nil && named && x.Rexpr.GetColumnRef() != nil:
		word = "contains a name"
		ends[rightFrom], ends[rightTo] = namedEnds(x.Rexpr, NameStartPrefix, NameEndPrefix)
	case ends[rightFrom] == nil && word == "contains":
		word, ends[rightFrom] = "contains a moment", x.Rexpr
	case from != nil && word == "the nearest within":
		word = "within"
	case from == nil && word == "within":
		word = "a moment within"
		fallthrough
	case from == nil && word == "the nearest within":
		from, ends[leftFrom] = x.Lexpr, x.Lexpr
	}
	if from == nil || ends[rightFrom] == nil {
		operands := "VALID_TIME and a period as its operands"
		if keyword == "WITHIN" { // the left operand can also be a point in time
			operands = "a period as its right operand"
		}
		return sqlerr.New(sqlerr.SyntaxError, "%s requires %s", keyword, operands).At(int(x.Location)).
			WithHint("Use PERIOD (a, b), or the VALID_TIME of another table.")
	}
	all := &pg.BoolExpr{Boolop: pg.BoolExprType_AND_EXPR, Location: x.Location}
	for _, c := range periodPredicates[word] {
		if err := s.work.expand(bytesPerToken, ends[c.left], ends[c.right]); err != nil {
			return err
		}
		all.Args = append(all.Args, comparisonNode(proto.Clone(ends[c.left]).(*pg.Node), c.op, proto.Clone(ends[c.right]).(*pg.Node), x.Location))
	}
	if n.Node = all.Args[0].Node; len(all.Args) > 1 {
		n.Node = &pg.Node_BoolExpr{BoolExpr: all}
	}
	return nil
}

// The parser has no catalog and cannot resolve a period name. It refers to the period's bounds as
// columns named with these prefixes, such as "start of period p", which the binder resolves. The
// prefixes are plain English because they appear in unknown-column errors. With NameStartPrefix and
// NameEndPrefix, the name may also be an ordinary column, which then serves as both bounds.
const (
	PeriodStartPrefix = "start of period "
	PeriodEndPrefix   = "end of period "
	NameStartPrefix   = "start of period or column "
	NameEndPrefix     = "end of period or column "
)

func namesSystemTime(n *pg.Node) bool {
	fields := n.GetColumnRef().GetFields()
	return len(fields) > 0 && fields[len(fields)-1].GetString_().GetSval() == "system_time"
}

// namedEnds returns the bounds of the period that n names, or nil if n is not a name.
func namedEnds(n *pg.Node, startPrefix, endPrefix string) (from, to *pg.Node) {
	if n.GetColumnRef() == nil {
		return nil, nil
	}
	bound := func(prefix string) *pg.Node {
		own := proto.Clone(n).(*pg.Node)
		fields := own.GetColumnRef().Fields
		fields[len(fields)-1] = stringNode(prefix + fields[len(fields)-1].GetString_().GetSval())
		return own
	}
	return bound(startPrefix), bound(endPrefix)
}

func comparisonNode(left *pg.Node, op string, right *pg.Node, loc int32) *pg.Node {
	return &pg.Node{Node: &pg.Node_AExpr{AExpr: &pg.A_Expr{
		Kind: pg.A_Expr_Kind_AEXPR_OP, Name: []*pg.Node{stringNode(op)}, Location: loc, Lexpr: left, Rexpr: right,
	}}}
}

// endsOf returns the endpoint expressions of VALID_TIME, PERIOD (a, b) or an intersection p * q.
// They evaluate to NULL for an empty intersection. It returns nil if n is not a period.
func endsOf(n *pg.Node) (from, to *pg.Node) {
	froms, tos := factors(n, nil, nil)
	if len(froms) < 2 {
		return first(froms), first(tos)
	}
	extreme := func(op pg.MinMaxOp, args []*pg.Node) *pg.Node {
		return &pg.Node{Node: &pg.Node_MinMaxExpr{MinMaxExpr: &pg.MinMaxExpr{Op: op, Args: args, Location: -1}}}
	}
	begin, end := extreme(pg.MinMaxOp_IS_GREATEST, froms), extreme(pg.MinMaxOp_IS_LEAST, tos)
	ifAny := func(x *pg.Node) *pg.Node {
		when := &pg.CaseWhen{Expr: comparisonNode(begin, "<", end, -1), Result: x, Location: -1}
		return &pg.Node{Node: &pg.Node_CaseExpr{CaseExpr: &pg.CaseExpr{Args: []*pg.Node{{Node: &pg.Node_CaseWhen{CaseWhen: when}}}, Location: -1}}}
	}
	return ifAny(begin), ifAny(end)
}

func first(list []*pg.Node) *pg.Node {
	if len(list) == 0 {
		return nil
	}
	return list[0]
}

// factors appends the endpoints of an intersection's operands. It returns nil if any operand is not
// a period.
func factors(n *pg.Node, froms, tos []*pg.Node) (_, _ []*pg.Node) {
	if x := n.GetAExpr(); x != nil && x.Lexpr != nil && len(x.Name) == 1 && x.Name[0].GetString_().GetSval() == "*" {
		if froms, tos = factors(x.Lexpr, froms, tos); froms == nil {
			return nil, nil
		}
		return factors(x.Rexpr, froms, tos)
	}
	if f := n.GetFuncCall(); f != nil && len(f.Funcname) == 1 && f.Funcname[0].GetString_().GetSval() == "period" && len(f.Args) == 2 {
		return append(froms, f.Args[0]), append(tos, f.Args[1])
	}
	c := n.GetColumnRef()
	if c == nil || c.Fields[len(c.Fields)-1].GetString_().GetSval() != "valid_time" {
		return nil, nil
	}
	column := func(name string) *pg.Node {
		own := proto.Clone(c).(*pg.ColumnRef)
		own.Fields[len(own.Fields)-1] = stringNode(name)
		return &pg.Node{Node: &pg.Node_ColumnRef{ColumnRef: own}}
	}
	return append(froms, column("_valid_from")), append(tos, column("_valid_to"))
}

// periodTargets expands each period intersection in a select list to a _from and a _to column.
func (s *source) periodTargets(list []*pg.Node) (out []*pg.Node, _ error) {
	for _, n := range list {
		t := n.GetResTarget()
		from, to := (*pg.Node)(nil), (*pg.Node)(nil)
		if t.GetVal().GetAExpr() != nil {
			from, to = endsOf(t.Val)
		}
		if from == nil {
			out = append(out, n)
			continue
		}
		if err := s.work.expand(bytesPerToken, from, to); err != nil {
			return nil, err
		}
		name := t.Name
		if name == "" {
			name = "valid"
		}
		for i, end := range []*pg.Node{from, to} {
			own := &pg.ResTarget{Name: name + [...]string{"_from", "_to"}[i], Val: proto.Clone(end).(*pg.Node), Location: t.Location}
			out = append(out, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: own}})
		}
	}
	return out, nil
}

func stringNode(text string) *pg.Node {
	return &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: text}}}
}
