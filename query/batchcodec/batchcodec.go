// Package batchcodec encodes batches of rows and partial aggregates for the wire and for spill
// files. It also opens the Arrow streams that clients send (NewReader).
//
// The format has no metadata to parse and stores integers in as few bytes as their range needs,
// because every byte is copied several times on its way through gRPC and the kernel. All numbers are
// little-endian.
//
//	batch    version (u8), rows (uvarint), columns (uvarint), each column, 7 bytes of padding
//	column   type ID, precision, scale, dimensions (u8 each), length (uvarint), vector
//	vector   0, or 1 and a bit per row that is set for NULL; then the values by kind:
//
//	bool              a bit per row
//	int32, int64      packed
//	float32, float64  IEEE 754
//	bytes             rows+1 offsets (packed), data
//	list              rows+1 offsets (packed), the vector of the elements
//	decimal           low words, high words and scales (packed), size (uvarint) of the digits of
//	                  numerics with more than 38 digits, those digits (column.Vector.Data)
//	interval          months, days and microseconds (packed)
//
//	packed   width (u8, 1 to 8), base (varint), and each value minus base in width bytes
//
// The padding lets a decoder load eight bytes for any packed value. A width is never 0, so the size of
// the input bounds the size of the batch.
package batchcodec

import "errors"

// ErrMalformed is returned, possibly wrapped, by Decode for invalid input.
var ErrMalformed = errors.New("malformed batch")

// ErrTooLarge is returned (wrapped) by Encode for a batch of more than 4 GiB or with too many columns.
var ErrTooLarge = errors.New("batch is too large to encode")

const (
	version = 1
	padding = 7
	// maxColumns bounds the memory of the vector headers, which are much larger than their encoding.
	maxColumns = 1 << 17
	// maxExtraDimensions is the maximum number of array dimensions beyond the first.
	maxExtraDimensions = 5
)
