package scan

// Sink takes the rows that pass the filter, chunk by chunk. Each worker has one.
type Sink interface {
	// Open switches to sp before its chunks are consumed. A segment may be opened more than once.
	Open(sp *Segment) error
	// Consume takes a chunk of the open segment.
	Consume(c *Chunk) error
	// Done reports that no further row can change the result.
	Done() bool
	// Bytes is the memory that the sink holds.
	Bytes() int64
}
