package sql

import (
	"errors"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"github.com/sqlc-dev/oliphant/parser"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// backtracking computes an upper bound on the work that the parser repeats. The parser tries one
// reading of some parentheses, and starts over with another if the first fails:
//
//	substring(x, 1)    is first read as substring(x FROM …), and likewise overlay and json_object
//	((SELECT x) + 1)   is first read as ((SELECT x))
//	(values)           is first read as (VALUES (…))
//	CREATE TABLE t (   is first read as CREATE TABLE t (…) AS
//
// Nested retries multiply, so 40 levels would take days, and the parser cannot be interrupted.
//
// The limit is the same for short texts, because the bound is far too high for generated SQL such as
// (((SELECT …) UNION (SELECT …)) UNION …), in which no attempt fails.
type backtracking struct {
	levels    []retryLevel // the top level, then each open parenthesis and bracket
	opened    int          // number of opening parentheses just before the current token
	before    token
	keyword   string // the previous token, if it is a keyword that affects the count
	textBytes int64
	work      int64
	peak      int64 // the highest value that work has had
	// plainCalls are the names in the calls of substring and overlay that have a list of arguments.
	// Their failed attempts, which parseMasked avoids, count in plainWork instead of work.
	plainCalls []token
	plainWork  int64
	deepest    int // the highest argument of nest
}

type retryLevel struct {
	passes int64 // how often the tokens may be read
	// call is the name of the substring or overlay call that opened the level, until its form is known.
	// attempt is the work that was counted for its failed attempt.
	call    token
	attempt int64
}

// Work is measured in bytes scanned, because a failed attempt counts the characters before its error.
const (
	maxQuickWork    = 1 << 25 // tens of milliseconds
	maxBacktracking = 1 << 32 // a few seconds
	workPerToken    = 1 << 12
	freePasses      = 4
)

func newBacktracking(text string) backtracking {
	return backtracking{levels: append(make([]retryLevel, 0, 16), retryLevel{passes: 1}), textBytes: int64(len(text))}
}

// next counts a token, and reports whether the work is still within its limit. keyword is as for
// chainCounter.next.
func (b *backtracking) next(t token, keyword string) bool {
	top := len(b.levels) - 1
	if b.keyword == "values" && t.kind != '(' { // the word is a name
		b.work += b.levels[top].passes * b.textBytes
	}
	if keyword == "table" && (b.keyword == "create" || b.keyword == "temp" || b.keyword == "temporary" || b.keyword == "unlogged") {
		b.work += int64(t.start) // the attempt fails within its statement
	}
	switch level := &b.levels[top]; {
	case t.kind == '(' || t.kind == '[':
		b.levels = append(b.levels, retryLevel{passes: level.passes})
		if b.keyword == "substring" || b.keyword == "overlay" {
			b.levels[top+1].call = b.before
		}
		if b.levels[top+1].call != (token{}) || b.keyword == "json_object" {
			b.retry(top+1, 2)
		}
	case (t.kind == ')' || t.kind == ']') && top > 0:
		b.levels = b.levels[:top]
	case keyword == "select" || keyword == "values" || keyword == "table" || keyword == "with":
		// Each of the adjacent parentheses starts an attempt that reads the ones inside it.
		for i := 2; i <= b.opened; i++ {
			b.retry(top-b.opened+i, int64(i))
		}
	case level.call == token{}:
	case t.kind == ',':
		b.plainCalls = append(b.plainCalls, level.call)
		b.plainWork += level.attempt
		fallthrough
	case keyword == "from" && b.keyword != "distinct" || keyword == "for" && b.keyword != "collation" || keyword == "placing":
		// With one of these keywords, the first attempt fails only if the second does too, which ends
		// the parse. The limit has already been checked for that one failure.
		b.work -= level.attempt
		level.call = token{}
	}
	if keyword == "values" && b.opened == 0 {
		keyword = "" // only a parenthesis starts an attempt
	}
	if b.opened++; t.kind != '(' {
		b.opened = 0
	}
	b.before, b.keyword = t, ""
	for _, w := range [...]string{"substring", "overlay", "json_object", "distinct", "collation", "values", "create", "temp", "temporary", "unlogged"} {
		if keyword == w {
			b.keyword = w // keeping keyword itself would allocate it
		}
	}
	b.work += max(b.levels[len(b.levels)-1].passes-freePasses, 0) * workPerToken
	b.peak = max(b.peak, b.work)
	return b.work <= maxBacktracking
}

// nest counts a pass over the text for each level of nesting. An error fails the attempt of each
// enclosing subquery, and the lexer scans to the end of +/**/+/**/… for each of those operators.
func (b *backtracking) nest(depth int) {
	if depth > b.deepest {
		b.work += int64(depth-b.deepest) * b.textBytes
		b.deepest = depth
	}
}

// retry multiplies the passes over a level.
func (b *backtracking) retry(level int, factor int64) {
	l := &b.levels[level]
	l.attempt = l.passes * b.textBytes
	l.passes *= factor
	b.work += l.attempt
}

// parseGrammar runs PostgreSQL's parser on the text, or on a fragment of it that is padded to keep its
// offsets. All SQL that a client has written must reach the parser through this function.
func (s *source) parseGrammar(text string) (_ *pg.ParseResult, err error) {
	sum := s.summary
	if text != s.text { // blanking an extension makes other tokens adjacent, as in substring OPTION() (
		if sum, err = checkLimits(text); err != nil {
			return nil, err
		}
	}
	if err := s.work.beginPass(sum.backtracking); err != nil {
		return nil, err
	}
	tree, err := parseMasked(text, sum.slowCalls)
	if err != nil {
		return nil, err
	}
	if sum.assignsRows {
		unshareAssignments(tree.ProtoReflect())
	}
	if sum.deepest > maxTreeDepth/treeDepthPerToken {
		err = checkDepth(tree)
	}
	return tree, err
}

// parseMasked hides the keywords of calls from the parser, so that it reads them only once:
// substring(x, 1) is parsed as the ordinary call substrin_(x, 1), and then gets its name back.
func parseMasked(text string, calls []token) (*pg.ParseResult, error) {
	if len(calls) == 0 {
		return pg.Parse(text)
	}
	masked, names := []byte(text), map[int]string{}
	for _, t := range calls {
		masked[t.end-1], names[t.start] = '_', text[t.start:t.end]
	}
	tree, err := pg.Parse(string(masked))
	if pe := (*parser.Error)(nil); errors.As(err, &pe) {
		if name, ok := names[byteOffset(text, pe.Cursorpos-1)]; ok {
			pe.Message = strings.Replace(pe.Message, name[:len(name)-1]+"_", name, 1)
		}
	}
	if err != nil {
		return nil, err
	}
	unshareAssignments(tree.ProtoReflect()) // before the first walk
	var restore func(m protoreflect.Message)
	restore = func(m protoreflect.Message) {
		if call, ok := m.Interface().(*pg.FuncCall); ok && names[int(call.Location)] != "" && call.Funcformat == pg.CoercionForm_COERCE_EXPLICIT_CALL {
			call.Funcname[0] = pg.MakeStrNode(strings.ToLower(names[int(call.Location)]))
			delete(names, int(call.Location))
		}
		EachChild(m, restore)
	}
	if restore(tree.ProtoReflect()); len(names) > 0 { // as in INSERT INTO overlay (a, b)
		return nil, sqlerr.New(sqlerr.StatementTooComplex, "statement is too complex to parse").
			WithHint(`Put "substring" and "overlay" in double quotes where they are names instead of function calls.`)
	}
	return tree, nil
}
