// Package scan reads the columns and evaluates the expressions of a leaf, the part of a plan that a
// server executes on its segments. Filters, joins and aggregation all read through it.
//
// A Task holds the state of the whole leaf, a Segment the shared state for one segment, and a
// Reader the buffers of one worker. A document is a row of a segment, identified by its position. A
// Block is a fixed range of documents, and a Chunk is the batch of selected documents that
// operators process at a time.
package scan
