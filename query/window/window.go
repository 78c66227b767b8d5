// Package window evaluates window functions over rows already sorted by partition and order keys.
// Package rel does the sorting and spilling.
//
// Frame boundaries never move backward from one row to the next. Exact sums use prefix sums; float
// sums, min and max use slidingFold; other aggregates fall back to genericAggregate. Rows skipped
// by FILTER, IGNORE NULLS or a strict aggregate are removed first, and frames are translated to the
// remaining rows.
package window

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Rows describes the partitions and peer groups of N sorted rows.
type Rows struct {
	N int
	// Partitions holds the first row of each partition, followed by N.
	Partitions []uint32
	// Peers holds the first row of each peer group, followed by N.
	Peers []uint32
}

// Call is a window function call whose arguments are evaluated over the sorted rows.
type Call struct {
	// Func is the name of a non-aggregate window function. It is empty if Agg is set.
	Func string
	Agg  *agg.Spec
	Args []*column.Vector
	// Filter marks the rows that an aggregation reads; nil for all.
	Filter column.Bitmap
	// IgnoreNulls skips rows whose first argument is NULL.
	IgnoreNulls bool
	Frame       Frame
	Type        schema.Type // result type
	// Memory is the account of the statement, or nil.
	Memory *resource.Account
}

// Limits provides cancellation and memory checks. It must be safe for concurrent use.
type Limits interface {
	// Check returns an error if the query was canceled.
	Check() error
	// CheckMemory returns an error if that many bytes of temporary memory are not available.
	CheckMemory(bytes int64) error
}

// sectionRows is the target size of a run of whole partitions, chosen so that its working set fits
// in the CPU cache.
const sectionRows = 1 << 15

// Compute returns the function's value for each row. rows must not be empty. Partitions are
// processed in parallel.
func (c *Call) Compute(rows *Rows, limits Limits) (*column.Vector, error) {
	if rows.N < 2*sectionRows {
		return c.section(rows, 0, rows.N, limits)
	}
	sections := rows.sections(sectionRows)
	if len(sections) == 1 {
		return c.section(rows, 0, rows.N, limits)
	}
	parts := make([]*column.Vector, len(sections))
	err := parallelFor(len(sections), func(i int) error {
		s := sections[i]
		var err error
		parts[i], err = c.section(s.rows(rows), s.from, s.to, limits)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := c.emptyResult(rows.N)
	for _, p := range parts {
		kernel.Concat(out, p)
	}
	return out, nil
}

// emptyResult returns an empty vector for n results. The caller of Compute reserves its memory.
func (c *Call) emptyResult(n int) *column.Vector {
	v := column.New(c.Type, n)
	v.SetAccount(c.Memory)
	v.Reset(c.Type) // passes the account on to array elements
	return v
}

// section evaluates the call for rows [from, to), which must consist of whole partitions. rows
// holds their partition and peer boundaries.
func (c *Call) section(rows *Rows, from, to int, limits Limits) (*column.Vector, error) {
	if err := limits.Check(); err != nil {
		return nil, err
	}
	s := *c
	s.Args = make([]*column.Vector, len(c.Args))
	for i, v := range c.Args {
		part := v.Slice(from, to)
		part.SetAccount(c.Memory)
		s.Args[i] = part.Flatten()
	}
	s.Filter = sliceBits(c.Filter, from, to)
	s.Frame.Range = c.Frame.Range.slice(from, to)
	r := run{Call: &s, rows: rows, limits: limits}
	if s.Agg != nil {
		return r.aggregate()
	}
	return functions[s.Func].compute(&r)
}

// run holds the state for evaluating one call over a range of whole partitions.
type run struct {
	*Call
	rows   *Rows
	limits Limits
}

func sliceBits(b column.Bitmap, from, to int) column.Bitmap {
	if b == nil || from == 0 {
		return b
	}
	out := column.NewBitmap(to - from)
	for i := kernel.FirstSet(b, from); i >= 0 && i < to; i = kernel.FirstSet(b, i+1) {
		out.Set(i - from)
	}
	return out
}

// section is the row range [from, to) and its index ranges in Rows.Partitions and Rows.Peers.
type section struct {
	from, to     int
	parts, peers [2]int
}

// sections splits r into runs of whole partitions. least is the minimum row count of every run but
// the last.
func (r *Rows) sections(least int) []section {
	var out []section
	peer := 0
	for p := 0; p+1 < len(r.Partitions); {
		s := section{from: int(r.Partitions[p]), parts: [2]int{p, 0}, peers: [2]int{peer, 0}}
		for p++; p+1 < len(r.Partitions) && int(r.Partitions[p])-s.from < least; p++ {
		}
		s.to, s.parts[1] = int(r.Partitions[p]), p
		for int(r.Peers[peer]) < s.to {
			peer++
		}
		s.peers[1] = peer
		out = append(out, s)
	}
	return out
}

// rows returns the section's boundaries relative to its first row.
func (s *section) rows(all *Rows) *Rows {
	rebase := func(list []uint32) []uint32 {
		out := make([]uint32, len(list))
		for i, x := range list {
			out[i] = x - uint32(s.from)
		}
		return out
	}
	return &Rows{
		N:          s.to - s.from,
		Partitions: rebase(all.Partitions[s.parts[0] : s.parts[1]+1]),
		Peers:      rebase(all.Peers[s.peers[0] : s.peers[1]+1]),
	}
}

// parallelFor calls f for 0..n-1 on up to one goroutine per core, and returns the first error.
func parallelFor(n int, f func(i int) error) error {
	var (
		mu     sync.Mutex
		next   int
		failed error
		wg     sync.WaitGroup
	)
	take := func() int {
		mu.Lock()
		defer mu.Unlock()
		if failed != nil || next == n {
			return -1
		}
		next++
		return next - 1
	}
	work := func() {
		for i := take(); i >= 0; i = take() {
			if err := safego.Call(func() error { return f(i) }); err != nil {
				mu.Lock()
				if failed == nil {
					failed = err
				}
				mu.Unlock()
			}
		}
	}
	for range min(resource.Cores(), n) - 1 {
		safego.Daemon(&wg, work)
	}
	work()
	wg.Wait()
	return failed
}

func (r *run) aggLimits() agg.Limits { return agg.Limits{Check: r.limits.Check, Memory: r.Memory} }
