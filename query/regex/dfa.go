package regex

import (
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// dfa is the subset construction of an automaton for ASCII input. A search that meets another byte
// falls back to the general engine. A dfa is immutable.
//
// As in RE2, zero-width assertions are resolved one byte late: a state remembers the kind of the
// previous byte, and a transition reports whether a match ends before the byte that it consumes.
type dfa struct {
	// class maps bytes that no instruction distinguishes to the same column of next.
	class [256]uint8
	// start holds the initial state by the class of the previous byte.
	start []uint32
	// next is the transition table. A state is the offset of its row, so next[state+class[b]] is
	// the state after byte b, with flags such as flagAccept in the high bits.
	next []uint32
	// skip marks the bytes at which no match can start, whatever precedes them.
	skip [256]bool
}

// The byte classes that every DFA has.
const (
	classBoundary = iota // before the first or after the last byte
	classNonASCII
	fixedClasses
)

// The flags of a transition.
const (
	flagAccept   = 1 << (29 + iota)
	flagDead     // dead state: no further input can lead to a match
	flagFallback // the byte is not ASCII
	stateMask    = flagAccept - 1
)

const (
	// hotSearches is the number of searches after which an expression builds DFAs, so that patterns
	// that differ from row to row do not pay for them.
	hotSearches = 256
	// maxDFACost is the largest Regexp.cost for which DFAs are built.
	maxDFACost = 400
	// maxTransitions bounds the total size, and so the build time, of an expression's DFAs.
	maxTransitions = 1 << 14
)

// useDFA records a search over n bytes and reports whether it should try the DFAs. A DFA scan
// cannot be canceled, so searches of a large text do not use them.
func (re *Regexp) useDFA(n int) bool {
	return re.cost <= maxDFACost && n < largeText && (re.searches.Load() >= hotSearches || re.searches.Add(1) >= hotSearches)
}

// determinize returns the lazily built DFA of a, or nil if it exceeds the budget of re.
func (a *automaton) determinize(re *Regexp) *dfa {
	a.once.Do(func() {
		if re.transitions.Load() < maxTransitions {
			b := dfaBuilder{nfa: a, anchored: re.anchored, ids: map[dfaState]uint32{}}
			a.dfa = b.build(re)
		}
	})
	return a.dfa
}

// dfaState identifies a state during construction.
type dfaState struct {
	threads  string // sorted instructions before the epsilon closure, four bytes each
	previous string // the kind of the previous byte; see dfaBuilder.contextOf
}

type dfaBuilder struct {
	nfa      *automaton
	anchored bool
	samples  []string // a representative byte of each byte class; "" for predefined classes such as classBoundary
	ids      map[dfaState]uint32
	queue    []dfaState
	closure  states
}

func (b *dfaBuilder) build(re *Regexp) *dfa {
	defer re.reportGrowth()
	d := &dfa{class: b.classify()}
	for _, sample := range b.samples {
		d.start = append(d.start, b.intern([]uint32{uint32(b.nfa.prog.Start)}, sample))
	}
	d.start[classNonASCII] = flagFallback
	for i := 0; i < len(b.queue); i++ {
		if re.transitions.Add(int32(len(b.samples))) > maxTransitions {
			return nil
		}
		for _, sample := range b.samples {
			d.next = append(d.next, b.transition(b.queue[i], sample))
		}
		d.next[i*len(b.samples)+classNonASCII] = flagFallback
	}
	for c, class := range d.class[:utf8.RuneSelf] {
		d.skip[c] = !slices.ContainsFunc(d.start, func(s uint32) bool { return s != flagFallback && d.next[s+uint32(class)] != flagDead })
	}
	return d
}

// classify groups the bytes into classes that the pattern treats alike, and stores one byte of each
// class in b.samples.
func (b *dfaBuilder) classify() (class [256]uint8) {
	b.samples = make([]string, fixedClasses)
	bySignature := map[string]uint8{}
	for c := range rune(len(class)) {
		if c >= utf8.RuneSelf {
			class[c] = classNonASCII
			continue
		}
		signature := []byte(b.contextOf(string(c)))
		for pc := range b.nfa.prog.Inst {
			if i := &b.nfa.prog.Inst[pc]; isRune(i.Op) && i.MatchRune(c) {
				signature = binary.AppendUvarint(signature, uint64(pc))
			}
		}
		if bySignature[string(signature)] == 0 {
			bySignature[string(signature)] = uint8(len(b.samples))
			b.samples = append(b.samples, string(c))
		}
		class[c] = bySignature[string(signature)]
	}
	return class
}

// contextOf reduces the byte in sample to what assertions such as ^ and word boundaries can
// observe: "" for the edge of the text, "\n", "a" for a word character, or " " for any other. It
// always returns "" for a pattern without assertions.
func (b *dfaBuilder) contextOf(sample string) string {
	switch {
	case !b.anchored:
		return ""
	case sample == "" || sample == "\n":
		return sample
	case isWord(rune(sample[0])):
		return "a"
	}
	return " "
}

func (b *dfaBuilder) intern(threads []uint32, previous string) uint32 {
	slices.Sort(threads)
	var key []byte
	for _, pc := range slices.Compact(threads) {
		key = binary.LittleEndian.AppendUint32(key, pc)
	}
	s := dfaState{string(key), b.contextOf(previous)}
	id, ok := b.ids[s]
	if !ok {
		id = uint32(len(b.queue) * len(b.samples))
		b.ids[s], b.queue = id, append(b.queue, s)
	}
	return id
}

func (b *dfaBuilder) transition(s dfaState, sample string) (entry uint32) {
	before, after := s.previous, sample
	if b.nfa.left {
		before, after = after, before
	}
	anchors := anchorsAt([]byte(before+after), len(before))
	b.closure.reset(len(b.nfa.prog.Inst))
	for pc := range slices.Chunk([]byte(s.threads), 4) {
		if b.nfa.follow(&b.closure, binary.LittleEndian.Uint32(pc), anchors) {
			entry = flagAccept
		}
	}
	var threads []uint32
	for _, pc := range b.closure.list {
		if i := &b.nfa.prog.Inst[pc]; sample != "" && isRune(i.Op) && i.MatchRune(rune(sample[0])) {
			threads = append(threads, i.Out)
		}
	}
	if len(threads) == 0 {
		return entry | flagDead
	}
	return entry | b.intern(threads, sample)
}

func (d *dfa) classAt(src []byte, i int) uint32 {
	if uint(i) >= uint(len(src)) {
		return classBoundary
	}
	return uint32(d.class[src[i]])
}

// matchPrefix reports whether a prefix of src matches. Like the other searches, it returns ok = false
// if d is nil or the caller must fall back.
func (d *dfa) matchPrefix(src []byte) (found, ok bool) {
	if d == nil {
		return false, false
	}
	s, next := d.start[classBoundary], d.next
	for _, c := range src {
		if s = next[s+uint32(d.class[c])]; s > stateMask {
			return s&flagAccept != 0, s != flagFallback
		}
	}
	return next[s+classBoundary]&flagAccept != 0, true
}

// span is like run.span. It tries each start offset, and gives up if that takes more than a few
// passes over the input.
func (d *dfa) span(r *run, from int) (start, end int, ok bool) {
	if d == nil {
		return -1, -1, false
	}
	const maxPasses = 16
	src, steps := r.src, 0
	for start = from; start <= len(src); start++ {
		for start < len(src) && d.skip[src[start]] {
			start++
			steps++
		}
		end = -1
		s := d.start[d.classAt(src, start-1)]
		for at := start; s < flagDead; at++ {
			steps++
			if s = d.next[s&stateMask+d.classAt(src, at)]; s&flagAccept != 0 {
				if end = at; r.re.lazy {
					break
				}
			}
		}
		if s == flagFallback || steps > maxPasses*(len(src)-from+1) {
			return -1, -1, false
		}
		if end >= 0 {
			r.tick(steps)
			return start, end, true
		}
	}
	r.tick(steps)
	return -1, -1, true
}

// reach is like automaton.reach, but returns false if the caller must fall back to the NFA. It may
// already have called visit by then.
func (d *dfa) reach(r *run, from, to int, backward bool, visit func(at int) bool) (ok bool) {
	if d == nil {
		return false
	}
	step, ahead := 1, 0 // the next byte is src[at+ahead]
	if backward {
		step, ahead = -1, -1
	}
	s, at := d.start[d.classAt(r.src, from+ahead-step)], from
	for ; s < flagDead; at += step {
		s = d.next[s&stateMask+d.classAt(r.src, at+ahead)]
		if s&flagAccept != 0 && !visit(at) || at == to {
			break
		}
	}
	r.tick((at - from) * step)
	return s != flagFallback
}
