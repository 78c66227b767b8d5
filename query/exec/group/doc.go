// Package group implements GROUP BY and aggregation for the leaf executor. It encodes keys as
// integers, finds groups with a dense array or a hash table, and decodes only the groups it
// returns. High-cardinality inputs use radix partitioning or, if sorted, streaming aggregation.
// Each worker owns a Sink; Operator.Finish merges the sinks after the scan.
//
// An ID is an index into one segment's dictionary. A code is an integer that represents the same
// value in all segments. A packed key holds the codes of all GROUP BY keys in one or more 64-bit
// words.
//
// This package never spills to disk. Under memory pressure it emits partial groups early. The final
// aggregation in package query/rel merges them, and spills if necessary.
package group
