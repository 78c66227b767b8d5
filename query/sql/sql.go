// Package sql parses SQL text into syntax trees for the planner. It wraps oliphant's PostgreSQL
// parser, adding size and nesting limits and Alluvium's and Pinot's syntax extensions. It does not
// resolve names or types.
//
// Before parsing, extension syntax is overwritten with spaces and recorded in a side table keyed by
// byte offset. Tree locations and error positions therefore match the original text.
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
	// WindowingError is the SQLSTATE of an invalid window definition or window function call.
	WindowingError = "42P20"
)

// Statement is one parsed SQL statement. It is read-only after Parse and safe to share between
// goroutines.
type Statement struct {
	Node *pg.Node
	// Text is the whole text that was parsed, possibly of several statements;
	// locations of the tree are byte offsets into it. The statement itself is
	// Text[Offset:End].
	Text        string
	Offset, End int
	// Pinot is true if the text was parsed in Pinot's dialect. The session's dialect can differ by the
	// time the statement is planned.
	Pinot bool
	// Options holds Pinot query options from preceding SET statements and the OPTION(…) suffix,
	// or is nil.
	Options map[string]string
	// extensions is the side table for syntax that the tree cannot represent. Its keys are byte
	// offsets, as documented for each extensionKind. It is nil if there are no extensions.
	extensions map[int]extension
	// Command is set for a statement outside PostgreSQL's grammar. Node is then a placeholder.
	Command *Command
	// Pattern is set for an auto-parameterized statement. The tree is then shared by all statements
	// with that pattern, and Constants holds the parameter values.
	Pattern   string
	Constants []Constant
	// Shape lets the caller cache Shape(Text), which is the same for all statements of a pattern.
	Shape string
	// These fields are set by the caller. Target is the table being written, and TargetFor is the
	// privileges that the write requires. Unguarded marks an internal statement, such as a
	// uniqueness check, as opposed to one from the client.
	Target    *pg.RangeVar
	TargetFor uint32
	Unguarded bool
	// Locked is set by the caller. It has the tables whose rows the statement locks.
	Locked map[*pg.RangeVar]bool
	// ScalarClause is set by the caller if the select list of Node stands for a clause that allows
	// no aggregate, window or set-returning functions, such as RETURNING. It names that clause.
	ScalarClause string
	// InsertedColumns is set by the caller if Node is the source of an INSERT. It is the number of target columns.
	InsertedColumns int
	// Built is true if a Builder made the tree. Text then does not identify the statement, and
	// locations do not refer to it.
	Built bool
	// Secret is true if any statement in Text contains a role password.
	Secret bool
	// ExtensionBytes estimates the memory of the side table and of the parser's modified copy of Text.
	// All statements of Text share them.
	ExtensionBytes int64
	// located is the text that the tree's locations refer to; "" means Text.
	located string
	// excerpts lists the parts of a built statement that come from another statement.
	excerpts []placedExcerpt
}

// SharedBytes estimates the memory that the statement keeps alive in addition to the TreeBytes of its own
// text. Names in the syntax tree and in plans are substrings of Text, or of the parser's copy of it.
func (s *Statement) SharedBytes() int64 {
	return s.ExtensionBytes + int64(len(s.Text)-(s.End-s.Offset))
}

// source returns the text that the tree's locations refer to.
func (s *Statement) source() string {
	if s.located != "" {
		return s.located
	}
	return s.Text
}

// Parse parses the statements in text. If pinot is true, it also accepts Pinot syntax such as a
// leading SET key = value, a trailing OPTION(k=v), LIMIT a, b, AND(a, b), AS 'name' and COUNT("*").
// Empty input returns no statements.
//
// Errors are *sqlerr.Error, typically with SQLSTATE 42601 for syntax or 54001 for an exceeded
// limit.
func Parse(text string, pinot bool) ([]Statement, error) {
	return ParseUntil(text, pinot, nil)
}

// ParseUntil is like Parse, but ends early with the error of stop, which may be nil. Syntax extensions
// can take time quadratic in the length of the text.
func ParseUntil(text string, pinot bool, stop func() error) ([]Statement, error) {
	return parseText(text, pinot, true, &parseWork{text: text, stop: stop})
}

// ErrSlow is wrapped by the error of ParseQuick for a text that ParseUntil may accept.
var ErrSlow = errors.New("statement is too complex to parse")

// ParseQuick is like ParseUntil, but fails with ErrSlow if the grammar, which cannot be interrupted, may
// need much longer than for other texts of the same length, or if the result needs much more than TreeBytes.
func ParseQuick(text string, pinot bool, stop func() error) ([]Statement, error) {
	return parseText(text, pinot, true, &parseWork{text: text, stop: stop, quick: true})
}

// isValidText reports whether text is UTF-8 without NUL characters.
func isValidText(text string) bool { return utf8.ValidString(text) && strings.IndexByte(text, 0) < 0 }

// parseText implements Parse. With compact set, long lists of constants are kept outside the tree
// (extIntegers, extComparisons).
func parseText(text string, pinot, compact bool, work *parseWork) ([]Statement, error) {
	if len(text) > MaxTextBytes {
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "statement is larger than %d bytes", MaxTextBytes)
	}
	if !isValidText(text) {
		return nil, sqlerr.New(invalidByteSequence, "invalid byte sequence for encoding \"UTF8\"")
	}
	if pinot {
		text = maskTruncated(text)
	}
	sum, err := checkLimits(text)
	if err != nil {
		return nil, err
	}
	src, parse := source{text: text, pinot: pinot, work: work, summary: sum}, text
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
	tree, err := src.parseGrammar(parse)
	if err != nil && src.markNamedPeriods(parse) {
		if retried, again := src.parseGrammar(string(src.parse)); again == nil || errors.Is(again, ErrSlow) {
			tree, err = retried, again
		}
	}
	if err != nil {
		return nil, syntaxError(text, err)
	}
	if compact && slices.ContainsFunc(tree.Stmts, storesExpressions) {
		return parseText(text, pinot, false, work)
	}
	if err := src.expandPeriods(tree.ProtoReflect()); err != nil {
		return nil, err
	}
	src.expandJunctions(tree.ProtoReflect())
	src.expandUsers(tree.ProtoReflect())
	src.expandMinuses(tree.ProtoReflect(), locationRanges{})
	if err := src.expandEverys(tree); err != nil {
		return nil, err
	}
	stmts, err := src.statements(tree)
	return markSecret(stmts), err
}

// source holds the state of one Parse call.
type source struct {
	text  string
	parse []byte // the parser's input: text with extensions replaced by spaces
	pinot bool
	work  *parseWork
	exts  map[int]extension
	opts  []optionClause
	// summary describes text, as opposed to parse.
	summary summary
	// junctions are Pinot's AND(…) and OR(…), by offset.
	junctions map[int]pg.BoolExprType
	// minuses are the ascending offsets of Pinot's MINUS operators.
	minuses []int
	// users is true if Pinot SQL contains the word USER.
	users bool
	// qualifies lists the QUALIFY clauses in source order.
	qualifies []qualifyClause
	// points holds the unparsed expressions of temporal clauses, such as the x in AS OF x.
	//
	// timesOf and timesEnd let consecutive clauses attach to the same table. They are the token
	// indexes of the previous clause's table and of the token after that clause.
	points            []pointText
	everys            []everyClause
	periods           map[int]string // period predicate keywords, such as OVERLAPS, by byte offset
	products          bool           // the text has a period intersection, p * q
	timesOf, timesEnd int
}

// optionClause is one OPTION(k=v, …) suffix.
type optionClause struct {
	at     int
	values map[string]string
}

func (s *source) statements(tree *pg.ParseResult) ([]Statement, error) {
	out := make([]Statement, 0, len(tree.Stmts))
	var pending map[string]string
	extensionBytes := s.extensionBytes()
	for i, raw := range tree.Stmts {
		if err := s.work.canceled(); err != nil {
			return nil, err
		}
		st := s.statement(raw)
		st.ExtensionBytes = extensionBytes
		if definesNames(raw.Stmt) {
			cloneStrings(raw.ProtoReflect()) // a temporary object keeps its names, which must not keep the text alive
		}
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
	return out, nil
}

// definesNames reports whether a statement can name a temporary object or a part of one.
func definesNames(n *pg.Node) bool {
	switch n.GetNode().(type) {
	case *pg.Node_CreateStmt, *pg.Node_CreateTableAsStmt, *pg.Node_AlterTableStmt, *pg.Node_RenameStmt, *pg.Node_IndexStmt, *pg.Node_ViewStmt:
		return true
	}
	sel := n.GetSelectStmt()
	for sel.GetLarg() != nil {
		sel = sel.Larg
	}
	return sel.GetIntoClause() != nil
}

func (s *source) extensionBytes() int64 {
	const bytesPerCharacter = 16 // for a list of one-letter names or one-digit constants
	n := s.work.fragmentBytes
	if s.parse != nil || s.summary.slowCalls != nil {
		n += int64(len(s.text))
	}
	for _, e := range s.exts {
		n += bytesPerToken + bytesPerCharacter*int64(e.End-e.Start) + bytesPerToken*int64(len(e.Insert.GetCols()))
	}
	return n
}

func (s *source) statement(raw *pg.RawStmt) Statement {
	start, end := int(raw.StmtLocation), len(s.text)
	if raw.StmtLen > 0 {
		end = start + int(raw.StmtLen)
	}
	start = skipSpace(s.text, start)
	st := Statement{Node: raw.Stmt, Text: s.text, Offset: min(start, end), Pinot: s.pinot, extensions: s.exts}
	for _, e := range s.exts {
		switch {
		case e.Kind == extPut && skipSpace(s.text, e.End) == start:
			// The prefix "PUT INTO table" was blanked before parsing, so extend the statement
			// backward to include it.
			st.Node, st.Offset = wrapPut(raw.Stmt, e.Insert), e.Start
		case e.Start < st.Offset || e.Start >= end:
		case e.Kind == extPut:
			st.Node = wrapPut(raw.Stmt, e.Insert)
		case e.Kind == extCommand:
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

// syntaxError converts a parser error to a *sqlerr.Error with a position and hint.
func syntaxError(text string, err error) error {
	if limit := (*sqlerr.Error)(nil); errors.As(err, &limit) {
		return err
	}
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
		code = WindowingError
	}
	e := sqlerr.New(code, "%s", pe.Message).At(at)
	if word, ok := didYouMean(text, at); ok {
		return e.WithHint("Did you mean %q?", word)
	}
	return e
}

// byteOffset converts the zero-based character index n to a byte offset in text.
func byteOffset(text string, n int) int {
	for i := range text {
		if n == 0 {
			return i
		}
		n--
	}
	return len(text)
}
