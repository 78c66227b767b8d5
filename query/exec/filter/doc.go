// Package filter evaluates a leaf's WHERE clause on one segment. It translates the clause into
// predicates, estimates their selectivity, and chooses the cheapest access path for each: an index,
// a scan of dictionary IDs or raw values, or expression evaluation.
//
// Lock order: MatchCache.mu before the mutex of cache.Cache.
package filter
