package regex

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

type nodeKind uint8

const (
	atom     nodeKind = iota // character, class or anchor
	group                    // capture group
	sequence                 // concatenation
	either                   // alternation
	repeated                 // subexpression with a quantifier, such as x* or x{2,3}
)

// preference is the greediness of a subexpression.
type preference uint8

const (
	indifferent preference = iota
	greedy
	lazy
)

// node is a node of the syntax tree.
type node struct {
	kind     nodeKind
	goText   string // atom: the pattern in Go's syntax
	anchor   bool   // atom: a zero-width assertion
	wordEdge string // atom: wordStart or wordEnd if the assertion is one side of a word boundary
	number   int    // group: the capture index
	parts    []*node
	min, max int // repeated: the bounds; max is -1 if unbounded
	// exact is true for {m}, which inherits the greediness of its operand.
	exact, lazy bool

	// temporary is true if the node lives only as long as one search.
	temporary bool

	forward, backward atomic.Pointer[automaton] // see run.automaton
	tailOnce          sync.Once
	tail              []*node // for a sequence, tail[i] is the concatenation of parts[i:]
}

// preference follows PostgreSQL's rules: an atom has no preference, a concatenation takes the first
// preference among its operands, and an alternation is greedy.
func (n *node) preference() preference {
	switch n.kind {
	case group:
		return n.parts[0].preference()
	case sequence:
		for _, p := range n.parts {
			if x := p.preference(); x != indifferent {
				return x
			}
		}
	case either:
		return greedy
	case repeated:
		switch {
		case n.exact:
			return n.parts[0].preference()
		case n.lazy:
			return lazy
		}
		return greedy
	}
	return indifferent
}

func (n *node) hasAnchor() bool {
	return n.anchor || slices.ContainsFunc(n.parts, (*node).hasAnchor)
}

func (n *node) hasWordBoundary() bool {
	return n.anchor && len(n.goText) == 2 && n.goText[1]|0x20 == 'b' || slices.ContainsFunc(n.parts, (*node).hasWordBoundary)
}

// hasGroup reports whether n contains a capture group.
func (n *node) hasGroup() bool {
	return n.kind == group || slices.ContainsFunc(n.parts, (*node).hasGroup)
}

// text formats n in Go's syntax, with or without capture groups.
func (n *node) text(groups bool) string {
	var b strings.Builder
	n.write(&b, groups, false)
	return b.String()
}

// write appends n in Go's syntax. If mirrored is true, it reverses concatenations.
func (n *node) write(b *strings.Builder, groups, mirrored bool) {
	switch n.kind {
	case atom:
		b.WriteString(n.goText)
		if n.wordEdge != "" && !groups {
			b.WriteString("(?P<" + n.wordEdge + ">)")
		}
	case group:
		b.WriteString(map[bool]string{true: "(", false: "(?:"}[groups])
		n.parts[0].write(b, groups, mirrored)
		b.WriteByte(')')
	case sequence:
		for i := range n.parts {
			if mirrored {
				i = len(n.parts) - 1 - i
			}
			n.parts[i].write(b, groups, mirrored)
		}
	case either:
		b.WriteString("(?:")
		for i, p := range n.parts {
			if i > 0 {
				b.WriteByte('|')
			}
			p.write(b, groups, mirrored)
		}
		b.WriteByte(')')
	case repeated:
		b.WriteString("(?:")
		n.parts[0].write(b, groups, mirrored)
		b.WriteString(")" + n.quantifier())
		if n.lazy {
			b.WriteByte('?')
		}
	}
}

func (n *node) quantifier() string {
	switch {
	case n.max < 0 && n.min == 0:
		return "*"
	case n.max < 0 && n.min == 1:
		return "+"
	case n.max < 0:
		return fmt.Sprintf("{%d,}", n.min)
	case n.min == 0 && n.max == 1:
		return "?"
	}
	return fmt.Sprintf("{%d,%d}", n.min, n.max)
}

// rest returns the concatenation of n.parts[from:].
func (n *node) rest(from int) *node {
	n.tailOnce.Do(func() {
		for i := range n.parts {
			n.tail = append(n.tail, &node{kind: sequence, parts: n.parts[i:]})
		}
	})
	return n.tail[from]
}

// less returns the repetition n with both bounds reduced by one.
func (n *node) less() *node {
	if n.max < 0 && n.min <= 1 {
		if n.min == 0 {
			return n
		}
		n.tailOnce.Do(func() {
			n.tail = []*node{{kind: repeated, parts: n.parts, max: -1, lazy: n.lazy, temporary: n.temporary}}
		})
		return n.tail[0]
	}
	return &node{kind: repeated, parts: n.parts, min: max(n.min-1, 0), max: max(n.max-1, -1), lazy: n.lazy, temporary: true}
}
