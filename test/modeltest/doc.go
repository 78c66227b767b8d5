// Package modeltest tests how features interact. It runs random programs on a standalone node and
// compares every read with a naive in-memory model of the table.
//
// A program creates one table and executes a list of steps: writes, transactions, schema changes,
// index changes, background work and reads. A step stores only an operation and a seed. The runner
// derives the columns, values and predicates from that seed when it executes the step, so a program
// stays valid, and its other steps keep their meaning, when the shrinker removes a step, a column
// or a row.
//
// Two sessions take turns. The first one runs transactions, and the second one commits writes and
// schema changes while a transaction is open. One operation also runs the two sessions in parallel.
//
// The model does not know about segments. Where the result depends on them, as for retention and
// rollup, the runner checks that the outcome is a permitted one and then adopts it. Before it
// deletes segments, it asks the node which rows they hold.
//
// The package contains only tests. CONTRIBUTING.md describes how to run them.
package modeltest
