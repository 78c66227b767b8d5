package modeltest

import (
	"slices"
	"time"
)

// A shrinker reduces a failing program to one that fails in the same way.
type shrinker struct {
	run      func([]program) []outcome
	deadline time.Time
	program  program
	outcome  outcome
}

// A reduction removes one part of a program. It does nothing if that part is already gone.
type reduction func(program) program

// shrink removes steps, columns and rows until no removal preserves the failure or the time is up.
func (s *shrinker) shrink() {
	s.adopt(s.program, s.outcome)
	// First try to remove all steps of one operation at once, except the last step. Most steps are
	// reads, and most failures need only the read that detected them.
	if len(s.program.steps) == 0 {
		return
	}
	last := s.program.steps[len(s.program.steps)-1]
	var byOperation []reduction
	for _, op := range operations {
		byOperation = append(byOperation, withoutSteps(func(st step) bool { return st.op == op && st.number != last.number }))
	}
	s.try(byOperation)
	for before := 0; before != s.program.size(); {
		before = s.program.size()
		for size := (len(s.program.steps) + 3) / 4; size > 0; size /= 2 {
			var reductions []reduction
			for chunk := range slices.Chunk(s.program.steps, size) {
				reductions = append(reductions, withoutSteps(func(st step) bool {
					return chunk[0].number <= st.number && st.number <= chunk[len(chunk)-1].number
				}))
			}
			s.try(reductions)
		}
		var reductions []reduction
		for _, c := range s.program.columns {
			reductions = append(reductions, func(p program) program {
				p.columns = filter(p.columns, func(other column) bool { return other.id != c.id })
				return p
			})
		}
		for _, st := range s.program.steps {
			if len(st.rows) > 1 {
				for chunk := range slices.Chunk(st.rows, (len(st.rows)+3)/4) {
					reductions = append(reductions, withoutRows(chunk))
				}
			}
		}
		s.try(reductions)
	}
}

func withoutSteps(remove func(step) bool) reduction {
	return func(p program) program {
		p.steps = slices.DeleteFunc(slices.Clone(p.steps), remove)
		return p
	}
}

func withoutRows(rows []seed) reduction {
	return func(p program) program {
		p.steps = slices.Clone(p.steps)
		for i := range p.steps {
			p.steps[i].rows = filter(p.steps[i].rows, func(s seed) bool { return !slices.Contains(rows, s) })
		}
		return p
	}
}

// try applies the reductions that preserve the failure. Programs mostly wait, so try runs them in
// parallel: first a batch in which each program has one reduction, then a batch that applies the
// successful reductions cumulatively.
func (s *shrinker) try(reductions []reduction) {
	reductions = filter(reductions, func(reduce reduction) bool { return reduce(s.program).size() < s.program.size() })
	// Try the largest reductions first. When reductions are combined, one that makes the failure
	// disappear also invalidates all later ones.
	slices.SortStableFunc(reductions, func(a, b reduction) int { return a(s.program).size() - b(s.program).size() })
	for batch := range slices.Chunk(reductions, batchSize) {
		if time.Now().After(s.deadline) {
			return
		}
		var single, accumulated []program
		for _, reduce := range batch {
			single = append(single, reduce(s.program))
		}
		for i, o := range s.run(single) {
			switch {
			case !s.sameFailure(o):
			case len(accumulated) == 0:
				accumulated = append(accumulated, single[i])
				s.adopt(single[i], o)
			default:
				accumulated = append(accumulated, batch[i](accumulated[len(accumulated)-1]))
			}
		}
		if len(accumulated) > 1 {
			for i, o := range s.run(accumulated[1:]) {
				if s.sameFailure(o) {
					s.adopt(accumulated[1+i], o)
				}
			}
		}
	}
}

func (s *shrinker) sameFailure(o outcome) bool {
	return o.err != nil && failureClass(o.err) == failureClass(s.outcome.err)
}

func (s *shrinker) adopt(p program, o outcome) {
	p.steps = p.steps[:o.steps]
	s.program, s.outcome = p, o
}

func (p program) size() int {
	size := len(p.columns) + len(p.steps)
	for _, st := range p.steps {
		size += len(st.rows)
	}
	return size
}
