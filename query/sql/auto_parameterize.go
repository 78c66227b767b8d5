package sql

import (
	"math"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
)

// Pattern is an auto-parameterized query: its text with the comparison constants of WHERE
// extracted. Queries with the same pattern can share one parameterized syntax tree.
type Pattern struct {
	// Text has a placeholder for each constant: a NUL byte, which SQL cannot contain, and the
	// ConstantKind.
	Text      string
	Constants []Constant
}

// Constant is a literal that auto-parameterization extracted from a WHERE clause.
type Constant struct {
	Kind ConstantKind
	Int  int64
	Text string // a string literal's value, without the quotes
	at   int    // byte offset
}

// ConstantKind is the type of a Constant, as encoded in its placeholder.
type ConstantKind byte

// Constant kinds. PostgreSQL types an integer literal as int4 if it fits, and otherwise as int8.
const (
	Int32Constant ConstantKind = 'i'
	Int64Constant ConstantKind = 'l'
	TextConstant  ConstantKind = 't'
)

// maxConstants limits the constants of a pattern. Longer predicates are usually generated and vary
// in length, so their patterns rarely repeat.
const maxConstants = 16

// PatternOf auto-parameterizes text. It returns false unless text is a single simple SELECT with
// constants that are safe to replace.
func PatternOf(text string) (p Pattern, ok bool) {
	if !isValidText(text) { // the parser reports this, but does not see a text whose pattern is known
		return p, false
	}
	f := patternFinder{s: scanner{text: text}, out: make([]byte, 0, len(text)+8)}
	var buf [longestKeyword]byte
	for {
		t := f.s.next()
		word := string(lowerWord(buf[:0], text, t))
		f.flushConstant(t, word)
		if t.kind == tokEnd {
			break
		}
		if !f.next(t, word) {
			return p, false
		}
	}
	if len(f.found) == 0 || len(f.found) > maxConstants {
		return p, false
	}
	return Pattern{string(append(f.out, text[f.copied:]...)), f.found}, true
}

// patternFinder scans a query token by token and builds its auto-parameterized Pattern.
type patternFinder struct {
	s      scanner
	out    []byte
	copied int // number of bytes of the query already copied to out
	found  []Constant
	begun  bool // the first token was seen
	ended  bool // a semicolon was seen
	depth  int  // nesting depth of parentheses
	where  bool // the token is part of WHERE
	// compares is true if the previous token is a comparison operator.
	compares bool
	// last is a pending constant, which is extracted if the next token ends the comparison.
	last            Constant
	lastEnd         int  // byte offset at which last ends, or 0 if no constant is pending
	inLowerBound    bool // the scanner is at the lower bound of a BETWEEN
	afterLowerBound bool // the previous token was the extracted lower bound of a BETWEEN
}

// flushConstant extracts the pending constant if t ends its comparison.
func (f *patternFinder) flushConstant(t token, word string) {
	f.afterLowerBound = false
	if f.lastEnd == 0 {
		return
	}
	if endsComparison(t, word) {
		f.out = append(f.out, f.s.text[f.copied:f.last.at]...)
		f.out = append(f.out, 0, byte(f.last.Kind))
		f.found = append(f.found, f.last)
		f.copied, f.afterLowerBound = f.lastEnd, f.inLowerBound
	}
	f.lastEnd, f.inLowerBound = 0, false
}

func endsComparison(t token, word string) bool {
	switch t.kind {
	case tokEnd, ')', ';':
		return true
	case tokWord:
		return word == "and" || word == "or" || endsWhere(word)
	}
	return false
}

func endsWhere(word string) bool {
	switch word {
	case "group", "order", "limit", "having", "offset", "fetch", "window":
		return true
	}
	return false
}

// next consumes a token. It returns false if the query cannot be parameterized.
func (f *patternFinder) next(t token, word string) bool {
	if !f.begun {
		f.begun = true
		return word == "select"
	}
	compares := f.compares
	f.compares = false
	switch t.kind {
	case tokWord:
		return !f.ended && f.word(word)
	case tokOp:
		f.compares = isComparison(f.s.text[t.start:t.end])
	case '(':
		f.depth++
	case ')':
		f.depth--
	case ';':
		f.ended = true
		return true
	case tokParam:
		return false
	case tokNumber, tokString:
		if !f.where || !compares {
			f.inLowerBound = false
		} else if c, ok := readConstant(f.s.text, t); ok {
			f.last, f.lastEnd = c, t.end
		}
	}
	return !f.ended
}

// word consumes a word. It returns false if the query cannot be parameterized.
func (f *patternFinder) word(word string) bool {
	f.inLowerBound = false
	switch {
	case word == "select", word == "join", word == "option":
		return false // subqueries, joins and options are not supported
	case word == "where" && f.depth == 0:
		f.where = true
	case endsWhere(word) && f.depth == 0:
		f.where = false
	case word == "between":
		f.compares, f.inLowerBound = true, true
	case word == "and":
		f.compares = f.afterLowerBound
	}
	return true
}

func isComparison(op string) bool {
	switch op {
	case "=", "<", ">", "<=", ">=", "<>", "!=":
		return true
	}
	return false
}

// readConstant parses an integer or a plain string literal.
func readConstant(text string, t token) (c Constant, ok bool) {
	c.at = t.start
	word := text[t.start:t.end]
	if t.kind == tokString {
		n := len(word)
		if n < 2 || word[0] != '\'' || word[n-1] != '\'' || strings.IndexByte(word[1:n-1], '\'') >= 0 {
			return c, false
		}
		c.Kind, c.Text = TextConstant, word[1:n-1]
		return c, true
	}
	if skipWhile(word, 0, isDigit) < len(word) || word[0] == '0' && len(word) > 1 {
		return c, false
	}
	n, err := strconv.ParseInt(word, 10, 64)
	c.Kind, c.Int = Int32Constant, n
	if n > math.MaxInt32 {
		c.Kind = Int64Constant
	}
	return c, err == nil
}

// ParsePattern parses text, whose pattern is p, and replaces the pattern's constants with
// parameters. It returns false if the tree shows that a constant cannot be replaced. Use
// Statement.With to reuse the tree for other queries.
func ParsePattern(text string, pinot bool, p *Pattern) (st Statement, ok bool) {
	stmts, err := ParseQuick(text, pinot, nil)
	if err != nil || len(stmts) != 1 || stmts[0].Options != nil || stmts[0].extensions != nil {
		return st, false
	}
	st = stmts[0]
	sel := st.Node.GetSelectStmt()
	if sel == nil || len(sel.FromClause) != 1 || sel.FromClause[0].GetRangeVar() == nil || sel.WhereClause == nil {
		return st, false
	}
	pz := parameterizer{constants: p.Constants}
	pz.condition(sel.WhereClause)
	st.Pattern, st.located = p.Text, text
	return st.With(text, p), pz.replaced == len(p.Constants)
}

// With reuses the syntax tree of the auto-parameterized statement s for text, a query that differs
// only in its constants. It returns a copy of s with that text and the constants of p.
func (s *Statement) With(text string, p *Pattern) Statement {
	out := *s
	out.Text, out.End, out.Constants = text, s.End+len(text)-len(s.Text), p.Constants
	return out
}

// parameterizer replaces constants with parameters.
type parameterizer struct {
	constants []Constant
	replaced  int
}

func (pz *parameterizer) condition(n *pg.Node) {
	if b := n.GetBoolExpr(); b != nil {
		for _, arg := range b.Args {
			pz.condition(arg)
		}
		return
	}
	e := n.GetAExpr()
	if e == nil || e.Lexpr.GetColumnRef() == nil && e.Lexpr.GetFuncCall() == nil {
		return
	}
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_OP:
		e.Rexpr = pz.operand(e.Rexpr)
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN:
		items := e.Rexpr.GetList().GetItems()
		for i := range items {
			items[i] = pz.operand(items[i])
		}
	}
}

func (pz *parameterizer) operand(n *pg.Node) *pg.Node {
	c := n.GetAConst()
	for i := range pz.constants {
		if c != nil && int(c.Location) == pz.constants[i].at {
			pz.replaced++
			return &pg.Node{Node: &pg.Node_ParamRef{ParamRef: &pg.ParamRef{Number: int32(i + 1), Location: c.Location}}}
		}
	}
	return n
}
