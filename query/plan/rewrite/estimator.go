package rewrite

import "github.com/alluviumdb/alluvium/query/plan/logical"

// Estimator provides estimates for cost-based rewrites by planning part of the statement. The
// queries that it receives are uncorrelated and read only stored tables. It does not modify them.
type Estimator interface {
	// CheaperToRepeat reports whether running q once per reader costs less than materializing it.
	CheaperToRepeat(q *logical.Query, readers int) bool
	// Rows estimates the number of rows that q returns.
	Rows(q *logical.Query) float64
}
