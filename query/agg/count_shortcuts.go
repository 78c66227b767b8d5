package agg

// CountsRows reports whether the result is the number of rows.
func (s *Spec) CountsRows() bool { return s.ID == idCount && !s.Distinct && len(s.Args) == 0 }

// RowSource is an Accumulator that also counts its non-NULL inputs. A count(*) in the same query
// can reuse these counts instead of counting the rows again.
type RowSource interface {
	// Rows sets rows[g] to the number of non-NULL inputs of group g. Each count must be below 2^32.
	Rows(rows []uint32)
}

// RowCounter accepts row counts in place of rows. An accumulator implements it if Spec.CountsRows
// is true.
type RowCounter interface {
	// AddRows adds rows[g] rows to each group g.
	AddRows(rows []uint32)
}

// CountsDistinct reports whether the aggregate is count(DISTINCT x) with a single argument.
func (s *Spec) CountsDistinct() bool { return s.ID == idCount && s.Distinct && len(s.Args) == 1 }
