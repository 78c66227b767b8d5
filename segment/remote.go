package segment

import "github.com/alluviumdb/alluvium/internal/column"

// Remote is one query's view of a segment that is fetched on demand from an object store. It can be
// read like any segment, at the cost of one request per cache miss. Expect, Load and Fetch prefetch
// data with fewer, concurrent requests.
//
// If a fetch fails, read methods without an error result panic with *FetchPanic, which Guard
// recovers.
type Remote interface {
	Segment
	// Expect declares how the query uses the columns and returns an upper bound on the bytes that
	// will be pinned until Unload. It does no I/O and must not run concurrently with other methods.
	Expect(Needs) int64
	// Load fetches the data needed to open the expected columns, excluding row data.
	Load() error
	// Held returns the bytes pinned by Load and by later reads.
	Held() int64
	// Unload unpins the loaded data. Open columns remain readable.
	Unload()
	// Fetch starts an asynchronous prefetch of row data, and of the dictionary blocks that the rows use.
	Fetch([]Rows) Prefetch
	// CacheUsage returns the memory limit of the shared block cache and the bytes pinned by all
	// readers.
	CacheUsage() (limit, held int64)
}

// Needs declares how a query uses the columns of a remote segment.
type Needs struct {
	// Opened lists the columns whose dictionaries the query may use. Any other column reports no
	// dictionary, so nothing is fetched for it until a value is read.
	Opened []uint32
	// Searched is the subset of Opened whose indexes the query may use. Ordered lists further
	// columns whose zone maps it needs.
	Searched, Ordered []uint32
	// Lookups has the columns of Opened whose dictionaries are only searched for the given values,
	// apart from decoding the rows that pass the filter. A large dictionary is then not loaded whole.
	Lookups map[uint32][]column.Value
	// Late lists the remaining columns that may be read (late materialization).
	Late []uint32
	// Trees is true if the query may open star-trees.
	Trees bool
}

// Rows identifies document ranges of one column.
type Rows struct {
	Column uint32
	Docs   []DocRange
	// OnlyIDs is true if the query reads the dictionary ids of the rows, but not their values.
	OnlyIDs bool
}

// Prefetch is a handle to row data of a remote segment that is being fetched or is pinned in
// memory.
type Prefetch interface {
	// Bytes returns the size of the data. The share of dictionary blocks is an estimate.
	Bytes() int64
	// Ready reports whether Wait would return immediately.
	Ready() bool
	// Wait blocks until all data has arrived, a fetch fails, or the query ends.
	Wait() error
	// Release unpins the data and cancels requests that have no other waiter.
	Release()
}

// RemoteOf returns the remote segment underlying seg, unwrapping any masks. It returns nil for a
// local segment.
func RemoteOf(seg Segment) Remote {
	for {
		m, ok := seg.(*Masked)
		if !ok {
			r, _ := seg.(Remote)
			return r
		}
		seg = m.Segment
	}
}

// FetchPanic is the panic value of a remote read that fails and cannot return an error. Guard
// returns Err.
type FetchPanic struct{ Err error }

// Error implements error.
func (p *FetchPanic) Error() string { return p.Err.Error() }
