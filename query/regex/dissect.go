package regex

import "strings"

// dissect assigns the capture groups within n, which must match src[i:j].
func (r *run) dissect(n *node, i, j int) {
	if r.err != nil || !n.hasGroup() {
		return
	}
	switch n.kind {
	case group:
		r.m[2*n.number], r.m[2*n.number+1] = i, j
		r.dissect(n.parts[0], i, j)
	case sequence:
		r.sequence(n, i, j)
	case either:
		for _, p := range n.parts {
			if r.matches(p, i, j) {
				r.dissect(p, i, j)
				return
			}
		}
	case repeated:
		r.repeated(n, i, j)
	}
}

// sequence gives each operand, from left to right, its preferred length that still lets the
// remaining operands match.
func (r *run) sequence(n *node, i, j int) {
	for k, p := range n.parts {
		if k == len(n.parts)-1 {
			r.dissect(p, i, j)
			return
		}
		rest := n.rest(k + 1)
		mid := r.splitPoint(p, rest, i, j, false)
		if mid < 0 {
			return
		}
		r.dissect(p, i, mid)
		if !rest.hasGroup() {
			return
		}
		i = mid
	}
}

// repeated splits a match into iterations. Groups capture the last iteration. If at least one is
// required, x{m,n} is treated as x{m-1,n-1} followed by x.
func (r *run) repeated(n *node, i, j int) {
	child := n.parts[0]
	if n.min > 0 {
		if mid := r.splitPoint(n.less(), child, i, j, false); mid >= 0 {
			r.dissect(child, mid, j)
		}
		return
	}
	for r.err == nil {
		r.clearGroups(child)
		if i == j {
			// As in PostgreSQL, a non-greedy operand prefers no iteration to an empty one.
			if child.preference() != lazy && r.matches(child, i, j) {
				r.dissect(child, i, j)
			}
			return
		}
		if n.max == 1 {
			r.dissect(child, i, j)
			return
		}
		less := n.less()
		mid := r.splitPoint(child, less, i, j, true)
		if mid < 0 {
			return
		}
		r.dissect(child, i, mid)
		if mid == j {
			return
		}
		n, i = less, mid
	}
}

// clearGroups marks all capture groups within n as unmatched.
func (r *run) clearGroups(n *node) {
	if n.kind == group {
		r.m[2*n.number], r.m[2*n.number+1] = -1, -1
	}
	for _, p := range n.parts {
		r.clearGroups(p)
	}
}

func (r *run) matches(n *node, i, j int) bool {
	found := false
	r.automaton(n, false).reach(r, i, j, func(at int) bool {
		found = at == j
		return !found
	})
	return found
}

// splitPoint returns an offset in [i, j] at which first can end and rest can begin, or -1. It picks
// the highest offset, or the lowest if first is lazy. If some is true, first must match a non-empty
// string.
func (r *run) splitPoint(first, rest *node, i, j int, some bool) int {
	if !r.tick((j - i) / 64) {
		return -1
	}
	reached := make([]bool, j-i+1)
	r.automaton(first, false).reach(r, i, j, func(at int) bool {
		reached[at-i] = at > i || !some
		return true
	})
	isLazy := first.preference() == lazy
	found := -1
	r.automaton(rest, true).reach(r, j, i, func(at int) bool {
		if reached[at-i] {
			found = at
		}
		return found < 0 || isLazy
	})
	return found
}

// maxAutomatonBytes limits the automata that a Regexp keeps for its subexpressions. A sequence needs one for each of its
// suffixes, so their total size is quadratic.
const maxAutomatonBytes = 8 << 20

// automaton returns the automaton that matches n from left to right, or from right to left if backward is true.
func (r *run) automaton(n *node, backward bool) *automaton {
	cached := &n.forward
	if backward {
		cached = &n.backward
	}
	if a := cached.Load(); a != nil {
		return a
	}
	var text strings.Builder
	n.write(&text, false, backward)
	a := newAutomaton(r.re.flags+text.String(), backward)
	const bytesPerInstruction = 160
	bytes := bytesPerInstruction*len(a.prog.Inst) + text.Len()
	r.tick(bytes + r.re.foldedRanges*stepsPerCancelCheck)
	if n.temporary {
		cached.Store(a)
	} else if r.re.automatonBytes.Load() < maxAutomatonBytes && cached.CompareAndSwap(nil, a) {
		r.re.automatonBytes.Add(int64(bytes))
		r.re.reportGrowth()
	}
	return a
}
