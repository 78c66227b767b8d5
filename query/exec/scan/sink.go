package scan

// Sink consumes the rows that pass the filter, one chunk at a time. Each worker has its own Sink.
type Sink interface {
	// Open switches to seg before its chunks are consumed. A segment may be opened more than once.
	Open(seg *Segment) error
	// Consume processes a chunk of the current segment.
	Consume(c *Chunk) error
	// Done reports that no further row can change the result.
	Done() bool
	// Bytes is the memory that the sink holds.
	Bytes() int64
}
