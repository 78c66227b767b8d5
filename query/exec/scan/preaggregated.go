package scan

import "github.com/alluviumdb/alluvium/segment"

// Stored describes how to compute an aggregate from pre-aggregated states, such as those of a
// star-tree. Without Terms, the aggregate reads its arguments as usual.
type Stored struct {
	Terms []Term
	// Filtered is true if the states already reflect the aggregate's FILTER.
	Filtered bool
}

// Term holds the columns that store an aggregate's state, with one row per pre-aggregated record.
type Term struct {
	Cols []segment.Column
	// Negate subtracts the stored sums instead of adding them, as for b in sum(a - b).
	Negate bool
}
