// Package probe implements the probe side of the hash joins in a leaf, the part of a plan that a
// server executes on its segments. It joins filtered rows with prebuilt hash tables (package join),
// one chunk at a time, and derives runtime filters that package filter applies during the scan.
//
// A join is resolved for a segment if runtime filters and a scan.JoinIndex fully implement it, so
// that its rows skip the probe stage. A residual predicate is the part of a join condition other
// than the key equalities.
package probe
