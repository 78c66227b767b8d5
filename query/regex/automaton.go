package regex

import (
	"regexp/syntax"
	"unicode"
	"unicode/utf8"
)

// automaton runs a part of an expression from a place in a text, to the right or to
// the left, and tells where it can end. What stands around a place decides about
// anchors whichever way it runs.
type automaton struct {
	prog *syntax.Prog
	left bool
}

// newAutomaton compiles Go's text of a part.
func newAutomaton(text string, left bool) *automaton {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil { // the whole expression was compiled before
		tree = &syntax.Regexp{Op: syntax.OpNoMatch}
	}
	prog, err := syntax.Compile(tree.Simplify())
	if err != nil {
		prog = &syntax.Prog{Inst: []syntax.Inst{{Op: syntax.InstFail}}}
	}
	return &automaton{prog: prog, left: left}
}

// states is a set of instructions that keeps the order in which they came.
type states struct {
	list []uint32
	in   []uint32 // per instruction: its place in list
}

// reset empties the set and sizes it for n instructions. Stale entries of in are harmless.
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

// reach calls visit with each place, on the way from one place to another, at which
// the part can end, until visit returns false.
func (a *automaton) reach(in *run, from, to int, visit func(at int) bool) {
	src := in.src
	if in.sets == nil {
		in.sets = new([2]states)
	}
	now, next := in.sets[0].reset(len(a.prog.Inst)), in.sets[1].reset(len(a.prog.Inst))
	matched := a.follow(now, uint32(a.prog.Start), around(src, from))
	for at := from; ; {
		if matched && !visit(at) || at == to || len(now.list) == 0 || !in.goOn(1+len(now.list)) {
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
		flags := around(src, at)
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

// around returns which anchors hold at a place.
func around(src []byte, at int) syntax.EmptyOp {
	before, after := rune(-1), rune(-1)
	if at > 0 {
		before, _ = utf8.DecodeLastRune(src[:at])
	}
	if at < len(src) {
		after, _ = utf8.DecodeRune(src[at:])
	}
	flags := syntax.EmptyOpContext(before, after) &^ (syntax.EmptyWordBoundary | syntax.EmptyNoWordBoundary)
	if isWord(before) != isWord(after) {
		return flags | syntax.EmptyWordBoundary
	}
	return flags | syntax.EmptyNoWordBoundary
}

func isWord(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsNumber(r) }

// follow adds an instruction and what it leads to without a character; it reports
// whether that is the end.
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
		case syntax.InstCapture, syntax.InstNop:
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
