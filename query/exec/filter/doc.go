// Package filter evaluates a leaf's WHERE clause on one segment. It translates the clause into
// predicates, estimates their selectivity, and chooses the cheapest access path for each: an index,
// a scan of dictionary IDs or raw values, or expression evaluation. Package exec applies the
// resulting Filter one block of rows at a time.
//
// As in Pinot, a document is a row of a segment, and a raw column is a column without a dictionary.
// A miniblock is a group of 512 rows that a sealed column packs together.
//
// Lock order: MatchCache.mu before the mutex of cache.Cache.
package filter
