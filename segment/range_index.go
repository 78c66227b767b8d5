package segment

// RangeIndex groups documents into buckets of ascending values. A range predicate covers some
// buckets fully and at most two partially.
type RangeIndex interface {
	// Span returns the buckets that overlap r. For a dictionary-encoded column, the integer bounds
	// of r are dictionary ids.
	Span(r ValueRange) RangeSpan
	// Docs returns the documents of buckets [first, end) within one block of BlockRows documents,
	// as offsets into the block. They are sorted by bucket and then by offset. NULL documents
	// belong to no bucket. The result may alias the segment's memory and must not be modified.
	Docs(block, first, end int) []uint16
	// Count returns the number of documents of buckets first..end-1.
	Count(first, end int) int
}

// RangeSpan identifies the buckets [First, End) that overlap a range. Buckets [FullFirst, FullEnd)
// are fully covered; documents in the others must be rechecked.
type RangeSpan struct{ First, FullFirst, FullEnd, End int }

// RangeIndexed is a column that may have a range index.
type RangeIndexed interface {
	// RangeIndex returns the index, nil if the column has none, and ErrCorrupt
	// when its buffer is damaged.
	RangeIndex() (RangeIndex, error)
}
