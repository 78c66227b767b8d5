package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// KeyCodes requests that one execution of a leaf return string columns as order-preserving
// dictionary codes. Codes of different executions are not comparable, so the request is passed on
// only to an execution that runs in this process and returns all rows of the leaf.
//
// The execution decides for each column whether to encode it. An encoded column has type int32 in
// all batches, and keeps its NULLs.
type KeyCodes struct {
	// Columns lists indexes into Leaf.Output.
	Columns []int
	// Dicts has an entry for each of Columns. It may be read only for an encoded column, after the
	// first batch has arrived.
	Dicts []KeyDict
}

// KeyDict maps codes to strings. It is read-only and does not reference the memory of segments.
type KeyDict struct {
	Values *column.Vector
	// Rows maps each code to a row of Values. It is nil if the codes index Values directly.
	Rows []uint32
}
