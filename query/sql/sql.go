// Package sql turns text into statements: PostgreSQL's grammar (by oliphant)
// behind limits that keep hostile text harmless, with the syntax that the
// grammar lacks handled beside it. It knows text and syntax trees; it knows
// nothing of names, types or plans.
//
// Extension syntax is blanked out with spaces of the same length before the
// grammar sees the text, so that every location of the tree and every error
// position stays true, and is kept in a side table keyed by byte offset.
package sql

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	pg "github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/parser"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// invalidByteSequence is the SQLSTATE of text that is not UTF-8.
	invalidByteSequence = "22021"
	// windowingError is that of a frame whose ends the grammar refuses.
	windowingError = "42P20"
)

// Statement is one statement of a text. It is read-only after Parse and may be
// shared by goroutines.
type Statement struct {
	Node *pg.Node
	// Text is the whole text that was parsed, possibly of several statements;
	// locations of the tree are byte offsets into it. The statement itself is
	// Text[Offset:End].
	Text        string
	Offset, End int
	// Options holds what Pinot's SET statements before the statement and its
	// OPTION(…) suffix say; nil when there is none.
	Options map[string]string
	// Extensions holds the blanked-out syntax, keyed by the byte offset that
	// each extension's kind defines; nil when there is none.
	Extensions map[int]Extension
	// Command, when not nil, is what the statement is, of which Node knows nothing.
	Command *Command
	// Pattern, if not "", is that of the text: the tree is shared by all statements of
	// the pattern, and has parameters in the places of Constants.
	Pattern   string
	Constants []Constant
	// Shape is for the caller to keep Shape(Text) in, which a pattern's statements share.
	Shape string
	// Target is for the caller to note which name of the tree is that of the table that is written to, TargetFor with
	// which privileges. Unguarded is its note that the statement is its own, and not the client's: to find out whether
	// a key is taken, say.
	Target    *pg.RangeVar
	TargetFor uint32
	Unguarded bool
	// Built is true if a Builder made the tree. Text then does not identify the statement, and
	// locations do not refer to it.
	Built bool
	// Secret tells that Text has the password of a role, in this statement or another.
	Secret bool
	// located is the text that the tree's locations refer to; "" means Text.
	located string
}

// source returns the text that the tree's locations refer to.
func (s *Statement) source() string {
	if s.located != "" {
		return s.located
	}
	return s.Text
}

// ExtensionKind names a construct that the grammar lacks.
type ExtensionKind uint8

// The extensions.
const (
	// ExtLimitOffset is the offset a of Pinot's LIMIT a, b, keyed by the
	// offset of b.
	ExtLimitOffset ExtensionKind = iota + 1
	// ExtIntegers is a long list of whole numbers of which the tree has only the
	// first, keyed by the offset of that.
	ExtIntegers
	// ExtComparisons are the constants of comparisons of which the tree has only
	// the first, keyed by the offset of its constant.
	ExtComparisons
	// ExtIgnoreNulls is IGNORE NULLS of a window function, keyed by the offset of what
	// follows OVER.
	ExtIgnoreNulls
	// ExtJoin is the word ASOF, SEMI or ANTI before a JOIN, in lower case, keyed by the
	// offset of JOIN. The tree has a plain, or a LEFT, join.
	ExtJoin
	// ExtQualify is QUALIFY of a SELECT, keyed by the offset of its first target.
	ExtQualify
	// ExtSnapshot is AS OF SNAPSHOT, keyed by the offset of the table before it, or its own if
	// it is about all tables: see Statement.SnapshotOf.
	ExtSnapshot
	// ExtTimes are clauses about the times of a temporal table, keyed by the offset of its name:
	// see Statement.TimesOf.
	ExtTimes
	// ExtPut is PUT INTO with the names behind it, ExtCommit what COMMIT says of its commit,
	// ExtCommand a whole statement, ExtSetTime the value of a setting, ExtVersioning what makes a
	// table temporal: each keyed by the offset of its statement.
	ExtPut
	ExtCommit
	ExtCommand
	ExtSetTime
	ExtVersioning
	// ExtTenants tells that a GRANT or REVOKE is ON TENANT; keyed by the offset of its statement.
	ExtTenants
	// ExtDiff is what DIFF says behind its table, ExtShadowed WITH SHADOWED of HISTORY: keyed by the offset of
	// the function.
	ExtDiff
	ExtShadowed
)

// Extension is one piece of blanked-out syntax.
type Extension struct {
	Kind       ExtensionKind
	Start, End int    // the blanked bytes
	Text       string // what matters of them
	// Constants are those of an ExtComparisons.
	Constants *Constants
	// Condition is that of an ExtQualify.
	Condition *pg.Node
	// Of the kinds that they are named after; Insert is of an ExtPut.
	Times      *Times
	Commit     *CommitClause
	Command    *Command
	Versioning *Versioning
	Insert     *pg.InsertStmt
	Diff       *Diff
	// Tolerance is that of an ASOF JOIN, nil without one.
	Tolerance *TimePoint
	// Match is the MATCH_CONDITION of an ASOF JOIN, nil without one.
	Match *TimePoint
}

// Parse splits a text into statements and parses them. With pinot set it also
// takes Pinot's syntax: SET key = value; before a statement, OPTION(k=v) after
// it, LIMIT a, b, AND(a, b), AS 'name', COUNT("*").
// Text without a statement (empty, comments) gives none.
// Errors are *sqlerr.Error with a position: 42601, and 54001 for text beyond
// the limits of this package.
func Parse(text string, pinot bool) ([]Statement, error) { return parseText(text, pinot, true) }

// parseText implements Parse. With compact set, long lists of constants are kept outside the tree
// (ExtIntegers, ExtComparisons).
func parseText(text string, pinot, compact bool) ([]Statement, error) {
	if len(text) > MaxTextBytes {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "statement is larger than %d bytes", MaxTextBytes)
	}
	if !utf8.ValidString(text) || strings.IndexByte(text, 0) >= 0 {
		return nil, sqlerr.New(invalidByteSequence, "invalid byte sequence for encoding \"UTF8\"")
	}
	if pinot {
		text = maskTruncated(text)
	}
	sum, err := checkLimits(text)
	if err != nil {
		return nil, err
	}
	src, parse := source{text: text, pinot: pinot}, text
	if sum.extension {
		if err := src.blankExtensions(); err != nil {
			return nil, err
		}
		parse = string(src.parse)
	}
	compact = compact && len(sum.lists)+len(sum.runs) > 0
	if compact {
		src.blankConstants(&sum)
		parse = string(src.parse)
	}
	tree, err := pg.Parse(parse)
	if err != nil {
		return nil, syntaxError(text, err)
	}
	if compact && slices.ContainsFunc(tree.Stmts, storesExpressions) {
		return parseText(text, pinot, false)
	}
	if sum.deepest > maxTreeDepth/treeDepthPerToken {
		if err := checkDepth(tree); err != nil {
			return nil, err
		}
	}
	if err := src.expandPeriods(tree.ProtoReflect()); err != nil {
		return nil, err
	}
	src.expandJunctions(tree.ProtoReflect())
	src.expandUsers(tree.ProtoReflect())
	src.expandMinuses(tree.ProtoReflect())
	if err := src.expandEverys(tree); err != nil {
		return nil, err
	}
	return markSecret(src.statements(tree)), nil
}

// source is a text on its way through Parse.
type source struct {
	text  string
	parse []byte // text with the extensions blanked out
	pinot bool
	exts  map[int]Extension
	opts  []optionClause
	// junctions are Pinot's AND(…) and OR(…), by offset.
	junctions map[int]pg.BoolExprType
	// minuses are the offsets of Pinot's MINUS operators.
	minuses []int
	// users tells that the text is Pinot's and has the word user.
	users bool
	// qualifies are in the order of the text.
	qualifies []qualifyClause
	// points are expressions in clauses about time. timesOf is the first token of the table that
	// the latest of them is about, and timesEnd the token behind it.
	points            []pointText
	everys            []everyClause
	periods           map[int]string // predicates of periods, by offset
	products          bool           // periods are multiplied
	timesOf, timesEnd int
}

// optionClause is one OPTION(k=v, …) suffix.
type optionClause struct {
	at     int
	values map[string]string
}

func (s *source) statements(tree *pg.ParseResult) []Statement {
	out := make([]Statement, 0, len(tree.Stmts))
	var pending map[string]string
	for i, raw := range tree.Stmts {
		st := s.statement(raw)
		if s.pinot && i+1 < len(tree.Stmts) {
			if k, v, ok := setOption(raw.Stmt); ok {
				pending = putOption(pending, k, v)
				continue
			}
		}
		for k, v := range pending {
			st.Options = putOption(st.Options, k, v)
		}
		pending = nil
		out = append(out, st)
	}
	return out
}

func (s *source) statement(raw *pg.RawStmt) Statement {
	start, end := int(raw.StmtLocation), len(s.text)
	if raw.StmtLen > 0 {
		end = start + int(raw.StmtLen)
	}
	start = skipSpace(s.text, start)
	st := Statement{Node: raw.Stmt, Text: s.text, Offset: min(start, end), Extensions: s.exts}
	for _, e := range s.exts {
		switch {
		case e.Kind == ExtPut && skipSpace(s.text, e.End) == start: // the tree begins behind it
			st.Node, st.Offset = wrapPut(raw.Stmt, e.Insert), e.Start
		case e.Start < st.Offset || e.Start >= end:
		case e.Kind == ExtPut:
			st.Node = wrapPut(raw.Stmt, e.Insert)
		case e.Kind == ExtCommand:
			st.Node, st.Command = &pg.Node{Node: &pg.Node_CallStmt{CallStmt: &pg.CallStmt{}}}, e.Command
		}
	}
	for _, o := range s.opts {
		if o.at >= start && (o.at < end || end == len(s.text)) {
			for k, v := range o.values {
				st.Options = putOption(st.Options, k, v)
			}
		}
	}
	st.End = st.Offset + len(strings.TrimRight(s.text[st.Offset:end], " \t\r\n\f\v;"))
	return st
}

func putOption(m map[string]string, k, v string) map[string]string {
	if m == nil {
		m = map[string]string{}
	}
	m[k] = v
	return m
}

// setOption returns the key and value of a SET statement with one plain value.
func setOption(n *pg.Node) (key, value string, ok bool) {
	set := n.GetVariableSetStmt()
	if set == nil || set.Kind != pg.VariableSetKind_VAR_SET_VALUE || len(set.Args) != 1 {
		return "", "", false
	}
	c := set.Args[0].GetAConst()
	if c == nil {
		return "", "", false
	}
	return set.Name, ConstText(c), true
}

// ConstText returns the value of a constant as text.
func ConstText(c *pg.A_Const) string {
	switch v := c.Val.(type) {
	case *pg.A_Const_Sval:
		return v.Sval.Sval
	case *pg.A_Const_Ival:
		return itoa(v.Ival.Ival)
	case *pg.A_Const_Fval:
		return v.Fval.Fval
	case *pg.A_Const_Boolval:
		if v.Boolval.Boolval {
			return "true"
		}
		return "false"
	case *pg.A_Const_Bsval:
		return v.Bsval.Bsval
	}
	return ""
}

// syntaxError maps an error of the grammar.
func syntaxError(text string, err error) error {
	var pe *parser.Error
	if !errors.As(err, &pe) {
		return sqlerr.New(sqlerr.SyntaxError, "%w", err)
	}
	if pe.Cursorpos <= 0 {
		return sqlerr.New(sqlerr.SyntaxError, "%s", pe.Message)
	}
	at := byteOffset(text, pe.Cursorpos-1)
	code := sqlerr.SyntaxError
	if strings.HasPrefix(pe.Message, "frame ") {
		code = windowingError
	}
	e := sqlerr.New(code, "%s", pe.Message).At(at)
	if word, ok := didYouMean(text, at); ok {
		return e.WithHint("Did you mean %q?", word)
	}
	return e
}

// byteOffset returns the offset of character n (from 0).
func byteOffset(text string, n int) int {
	for i := range text {
		if n == 0 {
			return i
		}
		n--
	}
	return len(text)
}
