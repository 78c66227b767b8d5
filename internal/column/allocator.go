package column

import (
	"math"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A vector that belongs to a statement charges the statement's account before it grows. If the
// account refuses, the method that needed the memory calls sqlerr.Abort. See DESIGN.md.

// allocator is the part of a Vector that pays for its arrays.
type allocator struct {
	account *resource.Account // nil if the vector belongs to no statement
	charge  *resource.Charge
	// lasting is true if charges last as long as the vector, and false if they are provisional.
	lasting bool
}

const (
	// minChargedBytes is the size from which an array is charged.
	minChargedBytes = 64 << 10
	// longVectorRows is the length from which an array of fixed-width values is worth a charge or a check of the heap.
	longVectorRows = minChargedBytes / 8
	// copyStepBytes is how much of a growing array is copied at a time. The Go runtime cannot preempt
	// a copy, so a garbage collection that starts during a long one stalls every query.
	copyStepBytes = 256 << 10
)

// NewCharged is like New, followed by ChargeTo.
func NewCharged(a *resource.Account, t schema.Type, capacity int) *Vector {
	v := &Vector{}
	v.ChargeTo(a)
	v.Reset(t)
	v.Grow(capacity, 0)
	return v
}

// ChargeTo makes v charge its growth to a, for as long as v or a slice of it is reachable. It is for
// the output of an operator or expression. Array elements follow at the next Reset. a may be nil.
func (v *Vector) ChargeTo(a *resource.Account) {
	v.SetAccount(a)
	v.mem.lasting = a != nil
}

// SetAccount makes v belong to the statement of a, as Inherit does. It does not change v.Elems,
// which v may have borrowed. a may be nil.
func (v *Vector) SetAccount(a *resource.Account) {
	if v.mem.account != a {
		v.mem = allocator{account: a}
	}
}

// SetAccount calls SetAccount for each column. b may be nil.
func (b *Batch) SetAccount(a *resource.Account) {
	if b == nil {
		return
	}
	for _, v := range b.Cols {
		v.SetAccount(a)
	}
}

// Inherit makes v belong to the same statement as src, unless v already belongs to one. Every
// function that copies variable-length values between vectors calls it first. The charges of v are
// provisional (see resource.Growth), because an operator that keeps v reserves its size.
func (v *Vector) Inherit(src *Vector) {
	if src.mem.account != nil && v.mem.account == nil && src.isVariable() {
		v.setAccountOfAll(src.mem.account)
	}
}

// AbortIfCanceled calls sqlerr.Abort if the statement of v has been canceled. It is for kernels that have
// no context, and that can spend milliseconds on one value.
func (v *Vector) AbortIfCanceled() {
	if account := v.mem.account; account.Canceled() {
		sqlerr.Abort(sqlerr.Canceled(account.Context()))
	}
}

// ReserveScratch reserves n bytes of working memory for the statement of v, or calls sqlerr.Abort. If v belongs
// to no statement, the memory must fit in the heap; see resource.CheckUncharged.
func (v *Vector) ReserveScratch(n int) (release func()) {
	account := v.mem.account
	if account == nil {
		resource.CheckUncharged(uint64(n))
	}
	if err := account.Reserve(int64(n)); err != nil {
		sqlerr.Abort(err)
	}
	return func() { account.Release(int64(n)) }
}

// Scratch returns the account in which to reserve working memory for the statement of v. It may be nil.
func (v *Vector) Scratch() *resource.Account { return v.mem.account }

// Detach makes v, which must own its array elements, belong to no statement. Call it before v is
// shared with other statements.
func (v *Vector) Detach() { v.setAccountOfAll(nil) }

func (v *Vector) setAccountOfAll(a *resource.Account) {
	for ; v != nil; v = v.Elems {
		v.SetAccount(a)
	}
}

// Attached returns a read-only view of b in which copies of all variable-length columns are charged, by default
// to a. Unlike SetAccount, it does not modify the vectors, which other statements may share. b may be nil.
func (b *Batch) Attached(a *resource.Account) *Batch {
	if b == nil || !slices.ContainsFunc(b.Cols, (*Vector).lacksAccount) {
		return b
	}
	out := &Batch{N: b.N, Cols: make([]*Vector, len(b.Cols))}
	for i, v := range b.Cols {
		out.Cols[i] = v.attached(a)
	}
	return out
}

func (v *Vector) lacksAccount() bool { return v != nil && v.mem.account == nil && v.isVariable() }

func (v *Vector) attached(a *resource.Account) *Vector {
	if v == nil || v.mem.account != nil {
		return v
	}
	view := *v
	view.mem.account, view.Elems = a, v.Elems.attached(a)
	return &view
}

// Detached returns a view of v that belongs to no statement. Copying from the view never aborts.
func (v *Vector) Detached() *Vector {
	if v == nil || v.mem.account == nil {
		return v
	}
	view := *v
	view.mem.account, view.Elems = nil, v.Elems.Detached()
	return &view
}

// Detached returns a view of b whose variable-length columns belong to no statement. Copying from
// the view never aborts. b may be nil.
func (b *Batch) Detached() *Batch {
	if b == nil || !slices.ContainsFunc(b.Cols, func(v *Vector) bool { return v.mem.account != nil && v.isVariable() }) {
		return b
	}
	out, views := &Batch{N: b.N, Cols: make([]*Vector, len(b.Cols))}, make([]Vector, len(b.Cols))
	for i, v := range b.Cols {
		// The view keeps the charge, because it keeps the arrays.
		views[i], out.Cols[i] = *v, &views[i]
		views[i].mem.account = nil
	}
	return out
}

// BufferBytes estimates the memory of a vector of type t that its allocator does not charge for. See
// resource.Buffers.
func BufferBytes(t schema.Type, rows int) int64 {
	width := int64(24) // a decimal or a short string
	switch t.Kind() {
	case schema.KindBool:
		width = 1
	case schema.KindInt32, schema.KindFloat32:
		width = 4
	case schema.KindInt64, schema.KindFloat64:
		width = 8
	}
	return int64(unsafe.Sizeof(Vector{})) + width*int64(rows)
}

// isVariable reports whether the rows of v may differ in size.
func (v *Vector) isVariable() bool { return len(v.Offsets) > 0 || len(v.Data) > 0 }

// Grow makes room for the given number of additional rows and bytes of Data. Code that appends to
// the slices of v directly calls it first.
func (v *Vector) Grow(rows, bytes int) {
	switch v.Kind() {
	case schema.KindBool:
		ensure(v, &v.Bools, rows)
	case schema.KindInt32:
		ensure(v, &v.Int32s, rows)
	case schema.KindInt64:
		ensure(v, &v.Int64s, rows)
	case schema.KindFloat32:
		ensure(v, &v.Float32s, rows)
	case schema.KindFloat64:
		ensure(v, &v.Float64s, rows)
	case schema.KindDecimal:
		ensure(v, &v.Decimals, rows)
	case schema.KindInterval:
		ensure(v, &v.Intervals, rows)
	case schema.KindBytes, schema.KindList:
		ensure(v, &v.Offsets, rows)
	}
	ensure(v, &v.Data, bytes)
}

// ensure makes room for more elements in array, which is one of the slices of v.
func ensure[T any](v *Vector, array *[]T, more int) {
	if more > cap(*array)-len(*array) {
		*array = reallocate(&v.mem, *array, more)
	}
}

// reallocate returns a copy of old that has room for more elements. It grows by a quarter, as append
// does.
func reallocate[T any](mem *allocator, old []T, more int) []T {
	size := int64(unsafe.Sizeof(*new(T)))
	need := int64(len(old)) + int64(more)
	capacity := max(need, int64(cap(old))+int64(cap(old))/4+192)
	if mem.account == nil || need*size < minChargedBytes {
		resource.CheckUncharged(uint64(capacity * size))
		return slices.Grow(old, more)
	}
	if need > math.MaxUint32 { // Offsets would wrap around
		sqlerr.Abort(sqlerr.New(sqlerr.OutOfMemory, "out of memory: a column of an intermediate result exceeds 4 GB").
			WithHint("Reduce the size or the number of the values that the query holds in memory."))
	}
	capacity = min(capacity, math.MaxUint32)
	if err := mem.add((capacity-int64(cap(old)))*size, int64(len(old))*size); err != nil {
		sqlerr.Abort(err)
	}
	grown := make([]T, 0, capacity)
	for step := range slices.Chunk(old, copyStepBytes/int(size)) {
		if len(grown) > 0 {
			resource.Yield()
		}
		grown = append(grown, step...)
	}
	return grown
}

func (mem *allocator) add(added, copied int64) (err error) {
	mem.charge, err = mem.account.Charge(mem.charge, resource.Growth{Added: added, Copied: copied, Provisional: !mem.lasting})
	return err
}

// Settle charges for arrays that were grown without Grow, such as by a library that appends to
// v.Data. The memory is already allocated, so the caller must call Settle often enough.
func (v *Vector) Settle() error {
	if v.mem.account == nil {
		return nil
	}
	unpaid := v.UnchargedBytes()
	if unpaid < 2*minChargedBytes {
		return nil
	}
	return v.mem.add(unpaid, 0)
}

// UnchargedBytes returns the part of MemoryBytes for which v has not charged an account.
func (v *Vector) UnchargedBytes() int64 {
	n := v.MemoryBytes()
	for part := v; part != nil; part = part.Elems {
		n -= part.mem.charge.Total()
	}
	return max(n, 0)
}
