package sql

import (
	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Limits of a text. Beyond them Parse fails with 54001. The parser recurses,
// and a Go stack that overflows cannot be recovered from, so nesting is
// bounded before parsing; what nests without a mark in the text (chains of
// operators, of UNION) makes deep trees and is bounded after it, for the sake
// of everything that walks the tree by recursion.
const (
	MaxTextBytes = 16 << 20
	MaxNesting   = 256
	maxTreeDepth = 2000
	// treeDepthPerToken bounds how many levels of the tree one token adds;
	// texts with few tokens need no look at the tree.
	treeDepthPerToken = 4
	// maxChainTokens bounds the parser's recursion even where the count of nesting levels, which
	// only approximates the grammar, misses a construct. It allows ten tokens per tree level.
	maxChainTokens = 10 * maxTreeDepth
)

// summary is what the pass before parsing finds out.
type summary struct {
	extension bool // a keyword of an extension occurs
	lists     []integerList
	runs      []comparisonRun
	deepest   int // the most tokens that can lie below each other in the tree
}

// nesting counts what makes the parser recurse, in addition to chainCounter.open.
type nesting struct {
	prefix int // NOT and prefix operators without an end of their operand
	signs  int // + and - in a row: they bind tighter than anything else
	joins  int // JOIN without its ON or USING
}

func (n *nesting) total() int { return n.prefix + n.signs + n.joins }

// checkLimits bounds nesting in one pass over the text.
func checkLimits(text string) (summary, error) {
	var sum summary
	var n nesting
	var lists listFinder
	var runs comparisonFinder
	var buf [longestKeyword]byte
	chains := newChainCounter()
	s := scanner{text: text}
	operand := false // the token before ended an operand
	var before token
	for {
		t := s.next()
		word := string(lowerWord(buf[:0], text, t))
		runs.next(text, t, word)
		if t.kind == tokEnd {
			sum.lists, sum.runs, sum.deepest = lists.found, runs.found, chains.deepest
			return sum, nil
		}
		keyword := word
		if before.kind == '.' || before.kind == tokWord && isWord(text, before, "as") && word == "case" {
			keyword = "" // a name, as in t.end
		}
		sum.extension, before = sum.extension || mayBePinots(text, before, t), t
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
	}
}

// longestKeyword is the length of the longest word that the pass looks for.
const longestKeyword = len("system_time")

// lowerWord returns a word in lower case in b, which has the room; nothing for a
// longer one and for what is no word.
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

// level is a message of the tree with its depth.
type level struct {
	m     protoreflect.Message
	depth int
}

// checkDepth bounds the depth of a tree without recursion. Node, the wrapper
// around each message, does not count.
func checkDepth(tree *pg.ParseResult) error {
	stack := []level{{tree.ProtoReflect(), 0}}
	node := (&pg.Node{}).ProtoReflect().Descriptor()
	for len(stack) > 0 {
		top := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if top.depth > maxTreeDepth {
			return sqlerr.New(sqlerr.StatementTooComplex, "statement is nested more than %d levels deep", maxTreeDepth)
		}
		depth := top.depth
		if top.m.Descriptor() != node {
			depth++
		}
		top.m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			stack = pushMessages(stack, fd, v, depth)
			return true
		})
	}
	return nil
}

func pushMessages(stack []level, fd protoreflect.FieldDescriptor, v protoreflect.Value, depth int) []level {
	if fd.Message() == nil {
		return stack
	}
	if !fd.IsList() {
		return append(stack, level{v.Message(), depth})
	}
	list := v.List()
	for i := range list.Len() {
		stack = append(stack, level{list.Get(i).Message(), depth})
	}
	return stack
}
