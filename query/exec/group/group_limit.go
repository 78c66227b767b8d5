package group

// maxGroupLimit is the largest LIMIT for which planGroupLimit applies.
const maxGroupLimit = 10_000

// planGroupLimit detects LIMIT without ORDER BY or HAVING, where any groups are a valid result. A
// worker then freezes its table once it has enough groups and sends other rows to a discarded
// overflow group.
func (op *Operator) planGroupLimit() {
	w := op.inp.pushdown
	if w == nil || w.Having != nil || len(w.OrderBy) > 0 || w.Limit < 1 || w.Limit > maxGroupLimit {
		return
	}
	switch op.plan.kind {
	case tableDirect, tablePacked, tableWide:
	default:
		return
	}
	for i := range op.Calls {
		if op.Calls[i].collectsDistinct() {
			return
		}
	}
	op.groupLimit = int(w.Limit)
}

// HasGroupLimit reports whether workers may stop creating groups.
func (op *Operator) HasGroupLimit() bool { return op.groupLimit > 0 }

// Frozen reports whether the sink has stopped creating groups.
func (s *Sink) Frozen() bool { return s.table.frozen }

// Follow restricts s to the groups of base, a sink that has stopped creating groups. It copies
// their keys and freezes s.
func (s *Sink) Follow(base *Sink) error {
	_, err := s.table.absorb(base.table, func(int) error { return nil })
	s.freeze()
	return err
}

// freeze stops creating groups once there are enough for the LIMIT. It allocates one extra group,
// which absorbs the rows with new keys and is never emitted.
func (s *Sink) freeze() {
	s.table.frozen = true
	if n := s.table.n + 1; n > s.grown {
		s.growTo(n)
	}
	s.keyFilter = s.newKeyFilter()
}
