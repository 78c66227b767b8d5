package pinotfn

import "github.com/alluviumdb/alluvium/internal/column"

// Group is the input of an aggregate that reads the rows of a group once, in ascending order of its
// first argument. Package agg collects and sorts the rows, which need not fit in memory.
type Group interface {
	// Next returns the next row, which is row i of args and valid until the next call. Its first argument
	// is not NULL. args is nil after the last row.
	Next() (args []*column.Vector, i int)
	// Check returns an error if the statement was canceled, or if it cannot use that many bytes of
	// working memory.
	Check(bytes int64) error
	// InTurn runs slow work that cannot be interrupted; see resource.Account.InTurn.
	InTurn(work func()) error
}

// Finalizer appends the result of an aggregate for one group to out. It need not read all rows.
type Finalizer func(g Group, out *column.Vector) error

// endList finishes an array whose elements were appended to out.Elems.
func endList(out *column.Vector) error {
	out.Offsets = append(out.Offsets, uint32(out.Elems.N))
	out.N++
	return nil
}
