// Package scan reads the columns and evaluates the expressions of a leaf, one chunk at a time. A
// Task holds the state of the whole leaf, a Segment the shared state for one segment, and a Reader
// the buffers of one worker. Filters, joins and aggregation all read through it.
package scan
