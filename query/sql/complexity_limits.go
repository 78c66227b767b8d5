package sql

import (
	"iter"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Limits on SQL text, beyond which Parse fails with SQLSTATE 54001. A stack overflow is fatal in
// Go, so nesting is checked before the recursive parser runs. Chains of operators or UNIONs also
// produce deep trees, so tree depth is checked after parsing to protect recursive tree walks.
const (
	MaxTextBytes = 16 << 20
	MaxNesting   = 256
	maxTreeDepth = 2000
	// treeDepthPerToken is the most tree levels that one token can add. It lets short statements
	// skip the depth check.
	treeDepthPerToken = 4
	// maxChainTokens bounds the parser's recursion even where the count of nesting levels, which
	// only approximates the grammar, misses a construct. It allows ten tokens per tree level.
	maxChainTokens = 10 * maxTreeDepth
)

// parseWork limits the work of parsing a text and the fragments in it that are parsed separately.
type parseWork struct {
	stop          func() error // may be nil
	padding       int          // total length of the results of pad
	fragmentBytes int64        // memory of those results and of their syntax trees
	quick         bool         // see ParseQuick
	backtracking  int64        // the work of the passes so far
	rescanned     int          // the tokens that extensions have visited to find their context
	// text is the whole text. expanded is the memory that expansions have added to its syntax tree, and
	// maxExpanded is the limit, or 0 before the first expansion.
	text                  string
	expanded, maxExpanded int64
}

// maxPadding limits parseWork.padding. The syntax tree of a fragment can keep its padded text alive.
const maxPadding = 64 << 20

// maxQuickFragmentBytes limits parseWork.fragmentBytes in ParseQuick, whose callers have charged only TreeBytes.
const maxQuickFragmentBytes = 256 << 10

// maxRescanned limits parseWork.rescanned, which can be quadratic, to about a second. Not every caller can cancel.
const maxRescanned = 1 << 25

// preceding yields the tokens before token i, back to the start of its statement. They count toward maxRescanned.
func (s *source) preceding(toks []token, i int) iter.Seq2[int, token] {
	return func(yield func(int, token) bool) {
		for k := i - 1; k >= 0 && toks[k].kind != ';' && yield(k, toks[k]); k-- {
			s.work.rescanned++
		}
	}
}

func (w *parseWork) canceled() error {
	if w.rescanned > maxRescanned {
		return sqlerr.New(sqlerr.StatementTooComplex, "statement has too many keywords such as TOLERANCE or QUALIFY for its length")
	}
	if w.stop == nil {
		return nil
	}
	return w.stop()
}

// beginPass is called before a pass of the grammar that repeats the given work.
func (w *parseWork) beginPass(backtracking int64) error {
	if w.backtracking += backtracking; w.quick && w.backtracking > maxQuickWork {
		return sqlerr.New(sqlerr.StatementTooComplex, "%w", ErrSlow)
	}
	if w.backtracking > 2*maxBacktracking { // parseText can parse a text twice
		return tooComplexToParse()
	}
	return w.canceled()
}

func tooComplexToParse() *sqlerr.Error {
	return sqlerr.New(sqlerr.StatementTooComplex, "statement is too complex to parse").
		WithHint("Use fewer or less deeply nested calls of substring, overlay and json_object, and subqueries in double parentheses. " +
			"Send a script that creates thousands of tables in several parts.")
}

// pad returns fragment after enough spaces that it starts at the given offset. Locations in its
// syntax tree then refer to the whole text.
func (w *parseWork) pad(offset int, fragment string) (string, error) {
	if w.padding += offset + len(fragment); w.padding > maxPadding {
		return "", sqlerr.New(sqlerr.StatementTooComplex, "statement has too many time clauses, QUALIFY clauses or stored expressions for its length")
	}
	if w.fragmentBytes += int64(offset) + TreeBytes(fragment); w.quick && w.fragmentBytes > maxQuickFragmentBytes {
		return "", sqlerr.New(sqlerr.StatementTooComplex, "%w", ErrSlow)
	}
	return strings.Repeat(" ", offset) + fragment, w.canceled()
}

// A name or an operator becomes four protobuf messages.
const (
	bytesPerMessage = 96
	bytesPerToken   = 4 * bytesPerMessage
)

// TreeBytes estimates the memory of the syntax tree of text.
func TreeBytes(text string) int64 {
	written, expanded := treeBytes(text)
	return written + expanded
}

// treeBytes estimates the memory of the parser's syntax tree, and returns the most that expansions may
// add to it.
func treeBytes(text string) (written, expanded int64) {
	var buf [longestKeyword]byte
	s, expands := scanner{text: text}, false
	var before token
	free := 0 // each other token pays for one comma and one parenthesis, which is enough for valid SQL
	for t := s.next(); t.kind != tokEnd; before, t = t, s.next() {
		if (t.kind == ',' || t.kind == ')') && free > 0 {
			free--
		} else {
			written += bytesPerToken * int64(1+attachedSigns(text, t))
			free += 2
		}
		switch string(lowerWord(buf[:0], text, t)) {
		case "valid_time", "contains", "overlaps", "equals", "precedes", "succeeds":
			expands = true
		case "every":
			if s.is(before, "valid_time") {
				expanded += bytesPerEvery
			}
		}
		expands = expands || startsPeriod(text, before, t)
	}
	if expands {
		expanded += expansionFactor * written
	}
	return written + 2*int64(len(text)), min(expanded, maxExpansionBytes)
}

// MayParseSlowly reports whether the grammar may backtrack over text for more than a few tenths of a second.
// text need not be SQL.
func MayParseSlowly(text string) bool {
	sum, err := checkLimits(text)
	return err == nil && sum.backtracking > 8*maxQuickWork
}

// ParseBytes estimates the memory that parsing text needs, including its syntax tree.
func ParseBytes(text string) int64 {
	const bytesPerCharacter = 16 // the parser allocates a token for every three characters in advance
	return TreeBytes(text) + bytesPerCharacter*int64(len(text))
}

// attachedSigns returns the number of + and - that end an operator token, apart from its first
// character. PostgreSQL's lexer may read each of them as a prefix operator, as in a*-+b.
func attachedSigns(text string, t token) int {
	if t.kind != tokOp {
		return 0
	}
	rest := text[t.start+1 : t.end]
	return len(rest) - len(strings.TrimRight(rest, "+-"))
}

// summary is the result of the token scan that precedes parsing.
type summary struct {
	extension bool // the text may use syntax that PostgreSQL's grammar lacks
	lists     []integerList
	runs      []comparisonRun
	// backtracking bounds the work that the parser repeats, once slowCalls are hidden from it.
	backtracking int64
	slowCalls    []token
	assignsRows  bool // the text may contain SET (a, b) = …
	deepest      int  // upper bound on the tokens on any root-to-leaf path of the syntax tree
}

// nesting counts the open constructs that make the parser recurse, other than the parentheses,
// brackets and CASE expressions that chainCounter.open counts.
type nesting struct {
	prefix int // NOT and prefix operators whose operand is still open
	signs  int // consecutive unary + and -, which end at the next operand
	joins  int // JOINs whose ON or USING has not been seen yet
}

func (n *nesting) total() int { return n.prefix + n.signs + n.joins }

// checkLimits scans the tokens of text once and rejects excessive nesting. The same pass detects
// syntax extensions and long constant lists.
func checkLimits(text string) (summary, error) {
	var sum summary
	var n nesting
	var lists listFinder
	var runs comparisonFinder
	var buf [longestKeyword]byte
	chains, retries := newChainCounter(), newBacktracking(text)
	s := scanner{text: text}
	operand := false // the token before ended an operand
	var before token
	set := false // the word SET has occurred
	for {
		t := s.next()
		word := string(lowerWord(buf[:0], text, t))
		runs.next(text, t, word)
		if t.kind == tokEnd {
			sum.lists, sum.runs, sum.backtracking, sum.deepest = lists.found, runs.found, retries.peak, chains.deepest
			if retries.plainWork > maxQuickWork {
				sum.slowCalls = retries.plainCalls
			}
			return sum, nil
		}
		keyword := word
		if before.kind == '.' || before.kind == tokWord && isWord(text, before, "as") && word == "case" {
			keyword = "" // the word is an identifier here, as in t.end
		}
		set = set || word == "set"
		sum.assignsRows = sum.assignsRows || set && before.kind == ')' && text[t.start] == '='
		sum.extension, before = sum.extension || mayBePinotSyntax(text, before, t) || startsPeriod(text, before, t), t
		lists.next(text, t, word)
		chains.next(t, keyword)
		switch t.kind {
		case '(', '[':
			operand = false
		case ')', ']':
			operand = true
		case tokOp:
			if !operand {
				n.operator(text[t.start:t.end])
			}
			signs := attachedSigns(text, t)
			n.signs += signs
			chains.add(signs)
			operand = false
		case ',':
			n.prefix, n.signs, operand = 0, 0, false
		case ';':
			n.prefix, n.signs, n.joins, operand = 0, 0, 0, false
		case tokWord:
			operand = n.word(keyword)
			sum.extension = sum.extension || isExtensionWord(word)
		default:
			operand = true
			sum.extension = sum.extension || t.kind == '.' && text[t.start] == '$'
		}
		if operand {
			n.signs = 0
		}
		if chains.open()+n.total() > MaxNesting {
			return sum, sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", MaxNesting).At(t.start)
		}
		if chains.deepest > maxChainTokens {
			return sum, sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", maxTreeDepth).At(t.start)
		}
		retries.nest(chains.open() + n.signs + n.prefix)
		if !retries.next(t, keyword) {
			return sum, tooComplexToParse().At(t.start)
		}
	}
}

// longestKeyword is the length of the longest keyword that the token scan before parsing has to
// recognize.
const longestKeyword = len("system_time")

// lowerWord appends the lower-case form of t to b if t is a word of at most longestKeyword bytes.
func lowerWord(b []byte, text string, t token) []byte {
	if t.kind != tokWord || t.end-t.start > longestKeyword {
		return b
	}
	for _, c := range []byte(text[t.start:t.end]) {
		if c >= 'A' && c <= 'Z' {
			c |= 0x20
		}
		b = append(b, c)
	}
	return b
}

// operator counts a prefix operator.
func (n *nesting) operator(op string) {
	if op == "-" || op == "+" {
		n.signs++
		return
	}
	n.prefix++
}

// word counts a keyword and reports whether it may end an operand.
func (n *nesting) word(w string) bool {
	switch w {
	case "case":
		return false
	case "not":
		n.prefix++
		return false
	case "and", "or", "when", "then", "else", "where", "from":
		n.prefix = 0
		return false
	case "join":
		n.joins++
	case "on", "using":
		n.joins = max(n.joins-1, 0)
		n.prefix = 0
		return false
	}
	return true
}

// level is a protobuf message of the syntax tree, together with its depth.
type level struct {
	m     protoreflect.Message
	depth int
}

// checkDepth returns an error if the tree is deeper than maxTreeDepth. It does not recurse. The
// pg.Node wrapper around each message does not count as a level.
func checkDepth(tree *pg.ParseResult) error {
	stack := []level{{tree.ProtoReflect(), 0}}
	node := (&pg.Node{}).ProtoReflect().Descriptor()
	depth := 0 // depth of the current message's children
	push := func(m protoreflect.Message) { stack = append(stack, level{m, depth}) }
	for len(stack) > 0 {
		top := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if top.depth > maxTreeDepth {
			return sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", maxTreeDepth)
		}
		depth = top.depth
		if top.m.Descriptor() != node {
			depth++
		}
		EachChild(top.m, push)
	}
	return nil
}
