package regex

import (
	"regexp/syntax"
	"sync"
	"unicode/utf8"
)

// automaton simulates the NFA of a subexpression, forward or backward, to find every position at
// which a match can end. Anchors have the same meaning in both directions.
type automaton struct {
	prog *syntax.Prog
	left bool
	once sync.Once
	dfa  *dfa // built on first use by determinize
}

// Go's syntax has no assertions for the start and the end of a word. node.write marks them with empty
// groups of these names, which newAutomaton turns into assertions with two otherwise unused flags.
const (
	wordStart = "start"
	wordEnd   = "end"

	emptyWordStart = syntax.EmptyNoWordBoundary << 1
	emptyWordEnd   = syntax.EmptyNoWordBoundary << 2
)

// newAutomaton compiles a subexpression in Go's syntax, without its capture groups. If left is true,
// it scans backward.
func newAutomaton(text string, left bool) *automaton {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		// This is not expected, because the pattern that contains this subexpression has already
		// compiled.
		tree = &syntax.Regexp{Op: syntax.OpNoMatch}
	}
	prog, err := syntax.Compile(tree.Simplify())
	if err != nil {
		prog = &syntax.Prog{Inst: []syntax.Inst{{Op: syntax.InstFail}}}
	}
	names := tree.CapNames()
	for pc := range prog.Inst {
		if i := &prog.Inst[pc]; i.Op == syntax.InstCapture {
			edge := emptyWordStart
			if names[i.Arg/2] == wordEnd {
				edge = emptyWordEnd
			}
			i.Op, i.Arg = syntax.InstEmptyWidth, uint32(edge)
		}
	}
	return &automaton{prog: prog, left: left}
}

// states is a sparse set of instructions in insertion order.
type states struct {
	list []uint32
	in   []uint32 // maps an instruction to its index in list
}

// reset empties the set and sizes it for n instructions. It need not clear s.in, because add
// validates each entry against s.list.
func (s *states) reset(n int) *states {
	if s.list = s.list[:0]; len(s.in) < n {
		s.in = make([]uint32, n)
	}
	return s
}

func (s *states) add(pc uint32) bool {
	if at := s.in[pc]; int(at) < len(s.list) && s.list[at] == pc {
		return false
	}
	s.in[pc] = uint32(len(s.list))
	s.list = append(s.list, pc)
	return true
}

// reach scans the input between the offsets from and to, and calls visit at each accepting position
// until visit returns false. It tries the DFA first. If the DFA gives up, the NFA starts over, so
// visit can see a position twice.
func (a *automaton) reach(in *run, from, to int, visit func(at int) bool) {
	if in.useDFA && in.err == nil && a.determinize(in.re).reach(in, from, to, a.left, visit) {
		return
	}
	src := in.src
	if in.sets == nil {
		in.sets = new([2]states)
	}
	now, next := in.sets[0].reset(len(a.prog.Inst)), in.sets[1].reset(len(a.prog.Inst))
	matched := a.follow(now, uint32(a.prog.Start), anchorsAt(src, from))
	for at := from; ; {
		if matched && !visit(at) || at == to || len(now.list) == 0 || !in.tick(1+len(now.list)) {
			return
		}
		var r rune
		var n int
		if a.left {
			r, n = utf8.DecodeLastRune(src[:at])
			at -= n
		} else {
			r, n = utf8.DecodeRune(src[at:])
			at += n
		}
		flags := anchorsAt(src, at)
		matched = false
		next.list = next.list[:0]
		for _, pc := range now.list {
			if i := &a.prog.Inst[pc]; isRune(i.Op) && i.MatchRune(r) {
				matched = a.follow(next, i.Out, flags) || matched
			}
		}
		now, next = next, now
	}
}

func isRune(op syntax.InstOp) bool {
	switch op {
	case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
		return true
	}
	return false
}

// anchorsAt returns the zero-width assertions that hold at an offset, using Unicode word
// boundaries.
func anchorsAt(src []byte, at int) syntax.EmptyOp {
	before, after := rune(-1), rune(-1)
	if at > 0 {
		before, _ = utf8.DecodeLastRune(src[:at])
	}
	if at < len(src) {
		after, _ = utf8.DecodeRune(src[at:])
	}
	flags := syntax.EmptyOpContext(before, after) &^ (syntax.EmptyWordBoundary | syntax.EmptyNoWordBoundary)
	switch inWord := isWord(after); {
	case inWord == isWord(before):
		return flags | syntax.EmptyNoWordBoundary
	case inWord:
		return flags | syntax.EmptyWordBoundary | emptyWordStart
	}
	return flags | syntax.EmptyWordBoundary | emptyWordEnd
}

// follow adds the epsilon closure of pc to s and reports whether it reached the accepting state.
func (a *automaton) follow(s *states, pc uint32, flags syntax.EmptyOp) bool {
	stack := []uint32{pc}
	matched := false
	for len(stack) > 0 {
		pc := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if !s.add(pc) {
			continue
		}
		switch i := &a.prog.Inst[pc]; i.Op {
		case syntax.InstAlt, syntax.InstAltMatch:
			stack = append(stack, i.Arg, i.Out)
		case syntax.InstNop:
			stack = append(stack, i.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(i.Arg)&^flags == 0 {
				stack = append(stack, i.Out)
			}
		case syntax.InstMatch:
			matched = true
		}
	}
	return matched
}
