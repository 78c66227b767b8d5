package sql

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// Generated SQL can contain very long predicates such as a = 1 OR a = 2 OR … or a <> 1 AND a <> 2
// AND …. To keep the tree small, the parser sees only the first comparison for each operand and
// operator, and the integer and string constants are stored outside the tree, in an extComparisons
// extension. Comparisons with other constants are deduplicated by their text.

// comparison locates a condition of the form "operand operator constant" in the SQL text. The
// condition is text[start:end], and its constant is text[constant:end].
type comparison struct {
	start, constant, end int
	kind                 constantKind
	next                 connective // the AND or OR that follows the comparison
}

type constantKind uint8

const (
	constantOther constantKind = iota
	constantInteger
	constantText // a plain single-quoted string
)

// connective is the AND or OR between two conditions.
type connective uint8

const (
	joinedByNothing connective = iota
	joinedByAnd
	joinedByOr
)

// comparisonRun is a sequence of comparisons joined by the same connective.
type comparisonRun struct {
	list []comparison
	by   connective
}

// comparisonFinder detects comparison runs in a token stream.
type comparisonFinder struct {
	state comparisonState
	cur   comparison
	named bool // true if the comparison being scanned starts with a name instead of a constant
	// list holds the consecutive comparisons scanned so far, such as a = 1 OR a = 2. before is the
	// AND or OR, if any, in front of the first one.
	list   []comparison
	before connective
	depth  int   // nesting depth of parentheses and CASE
	ranges []int // the depth of each BETWEEN whose AND has not been seen yet
	found  []comparisonRun
}

type comparisonState uint8

const (
	compareNone     comparisonState = iota // within some other expression
	compareBegin                           // a condition begins
	compareOperand                         // after an operand
	compareDot                             // after a dot in a qualified operand name
	compareConstant                        // after the operator
	compareNegative                        // after the sign of a number
	compareDone                            // after the constant
)

// next consumes a token. word is the result of lowerWord for that token.
func (f *comparisonFinder) next(text string, t token, word string) {
	follows := joinedByNothing
	switch word {
	case "and":
		follows = joinedByAnd
	case "or":
		follows = joinedByOr
	}
	complete := f.state == compareDone &&
		(follows != joinedByNothing || t.kind == ')' || t.kind == ';' || t.kind == tokEnd)
	if complete {
		f.cur.next = follows
		f.list = append(f.list, f.cur)
	}
	switch {
	case t.kind == '(':
		f.depth++
		f.begin(joinedByNothing)
	case follows == joinedByAnd && f.inBetween():
		f.ranges = f.ranges[:len(f.ranges)-1]
		f.flush()
	case follows != joinedByNothing && complete:
		f.state = compareBegin
	case follows != joinedByNothing:
		f.begin(follows)
	case word == "where" || word == "having" || word == "on" || word == "when":
		f.begin(joinedByNothing)
	default:
		f.nesting(t, word)
		if f.state = f.step(text, t); f.state == compareNone {
			f.flush()
		}
	}
}

// inBetween reports whether the next AND belongs to a BETWEEN.
func (f *comparisonFinder) inBetween() bool {
	n := len(f.ranges)
	return n > 0 && f.ranges[n-1] == f.depth
}

func (f *comparisonFinder) nesting(t token, word string) {
	switch {
	case word == "between":
		f.ranges = append(f.ranges, f.depth)
	case word == "case":
		f.depth++
	case word == "end" || t.kind == ')':
		f.depth--
	case t.kind == ';':
		f.depth, f.ranges = 0, f.ranges[:0]
	}
}

// begin flushes the current list and starts a new one.
func (f *comparisonFinder) begin(before connective) {
	f.flush()
	f.state, f.before = compareBegin, before
}

// step returns the state after a token within a condition.
func (f *comparisonFinder) step(text string, t token) comparisonState {
	name := t.kind == tokWord || t.kind == tokQuoted
	switch f.state {
	case compareBegin:
		f.cur, f.named = comparison{start: t.start}, name
		if name || t.kind == tokNumber {
			return compareOperand
		}
	case compareOperand:
		if t.kind == '.' && f.named {
			return compareDot
		}
		return f.operator(text, t)
	case compareDot:
		if name {
			return compareOperand
		}
	case compareConstant:
		f.cur.constant = t.start
		if t.kind == tokOp && text[t.start:t.end] == "-" {
			return compareNegative
		}
		return f.constant(text, t)
	case compareNegative:
		if t.kind == tokNumber && t.start == f.cur.constant+1 {
			return f.constant(text, t)
		}
	}
	return compareNone
}

// operator consumes a comparison operator. The token may include the constant's minus sign, as in
// a=-1.
func (f *comparisonFinder) operator(text string, t token) comparisonState {
	if t.kind != tokOp {
		return compareNone
	}
	op, negative := strings.CutSuffix(text[t.start:t.end], "-")
	switch op {
	case "=", "<>", "!=", "<", "<=", ">", ">=":
	default:
		return compareNone
	}
	if negative {
		f.cur.constant = t.end - 1
		return compareNegative
	}
	return compareConstant
}

func (f *comparisonFinder) constant(text string, t token) comparisonState {
	f.cur.end = t.end
	switch {
	case t.kind == tokNumber:
		if f.named && isPlainInteger(text, t) {
			f.cur.kind = constantInteger
		}
	case t.kind == tokString && text[t.start] == '\'':
		if f.named {
			f.cur.kind = constantText
		}
	default:
		return compareNone
	}
	return compareDone
}

// flush ends the current list of comparisons, and records the runs that are long enough to extract.
func (f *comparisonFinder) flush() {
	f.state = compareNone
	if len(f.list) < minIntegers {
		f.list = f.list[:0]
		return
	}
	list := f.list
	f.list = nil
	// AND binds tighter than OR, so a conjunction interrupts a run of ORs.
	ors, ands := 0, 0 // start indexes of the current OR run and AND run
	for i, c := range list {
		if c.next == joinedByAnd && i+1 < len(list) {
			continue
		}
		outside := ands == 0 && f.before == joinedByAnd || c.next == joinedByAnd
		if i > ands || outside {
			f.keep(list[ors:ands], joinedByOr)
			f.keep(list[ands:i+1], joinedByAnd)
			ors = i + 1
		}
		ands = i + 1
	}
	f.keep(list[ors:], joinedByOr)
}

func (f *comparisonFinder) keep(list []comparison, by connective) {
	if len(list) >= minIntegers {
		f.found = append(f.found, comparisonRun{list, by})
	}
}

// blankRun removes all but the first comparison for each operand and operator from the parser's
// input.
func (s *source) blankRun(run comparisonRun) {
	type key struct {
		text string
		kind constantKind
	}
	seen := map[key]int{}
	var constants []*Constants
	var at []int
	for i, c := range run.list {
		k := key{s.text[c.start:c.constant], c.kind}
		if c.kind == constantOther {
			k.text = s.text[c.start:c.end]
		}
		n, again := seen[k]
		if !again {
			n = len(constants)
			seen[k] = n
			constants, at = append(constants, &Constants{Or: run.by == joinedByOr}), append(at, c.constant)
		} else {
			s.blank(run.list[i-1].end, c.end)
		}
		constants[n].add(s.text[c.constant:c.end], c.constant, c.kind)
	}
	for i, c := range constants {
		if len(c.Integers)+len(c.Texts) > 1 {
			s.extend(at[i], extension{Kind: extComparisons, Constants: c})
		}
	}
}

// Constants lists the constants that one operand is compared with.
type Constants struct {
	Integers []int64
	Texts    []string
	// TextLocations has the byte offset of each of Texts.
	TextLocations []int32
	Or            bool // true if the comparisons are joined by OR, false for AND
}

func (c *Constants) add(text string, location int, kind constantKind) {
	switch kind {
	case constantInteger:
		x, _ := strconv.ParseInt(text, 10, 64) // cannot fail: isPlainInteger accepted the token
		c.Integers = append(c.Integers, x)
	case constantText:
		c.Texts, c.TextLocations = append(c.Texts, sqlquote.Unquote(text)), append(c.TextLocations, int32(location))
	}
}
