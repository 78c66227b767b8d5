package segment

// MultiValued is implemented by list columns that expose their dictionary-encoded elements.
type MultiValued interface {
	// Elements returns the list elements, or nil if they are not dictionary-encoded.
	Elements() Elements
}

// Elements reads the concatenated elements of a list column. It is safe for concurrent use.
type Elements interface {
	// Column returns the elements as a dictionary-encoded column whose document ids are element
	// positions.
	Column() Column
	// Starts fills dst with the start positions of the lists of documents from, from+1, … The
	// entry one past the last document is the total element count.
	Starts(from uint32, dst []int64)
	// Inverted returns an index from each element's dictionary id to the documents that contain the
	// element, or nil if the column has no inverted index.
	Inverted() InvertedIndex
}
