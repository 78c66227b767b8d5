// Package window computes window functions over rows that are sorted: by partition
// first, then by the order of the window.
//
// Almost all of it is a question of frames, which are ranges of sorted rows. The frames
// of consecutive rows never move backwards, and that is what makes every function cheap:
// sums of whole numbers are differences of running sums, other sums and extremes are
// folded from two ends (see folder), and what cannot be done so is merged from states of
// blocks of rows (see blocks). Rows that a function does not see, because of FILTER or
// IGNORE NULLS or because an aggregation skips NULLs, are taken out first, and the frames
// are counted in the rows that stay.
//
// The package knows vectors and aggregations; it knows nothing of plans or of how rows
// came into their order.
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

// Rows says how sorted rows belong together.
type Rows struct {
	N int
	// Partitions are the first rows of the partitions, and N.
	Partitions []uint32
	// Peers are the first rows of those that are equal in the order too, and N.
	Peers []uint32
}

// Call is a window function and what it reads, in the order of the rows.
type Call struct {
	// Func is the name of a function of this package; "" for an aggregation.
	Func string
	Agg  *agg.Spec
	Args []*column.Vector
	// Filter marks the rows that an aggregation reads; nil for all.
	Filter column.Bitmap
	// IgnoreNulls takes the rows out in which the first argument is NULL.
	IgnoreNulls bool
	Frame       Frame
	Type        schema.Type // of the result
}

// Limits is what a computation asks while it runs.
type Limits interface {
	// Check fails when the computation should end.
	Check() error
	// Room fails when so many bytes are not to be had. They are asked for before
	// they are allocated, and are no longer in use when the computation ends.
	Room(bytes int64) error
}

// sectionRows is the number of rows that are computed together, if partitions allow it:
// what they need beside the result stays in the processor's caches.
const sectionRows = 1 << 15

// Compute returns the values of a function for all rows, of which there are some. Partitions are computed side by
// side.
func (c *Call) Compute(rows *Rows, limits Limits) (*column.Vector, error) {
	sections := rows.sections(sectionRows)
	if len(sections) == 1 {
		return c.section(rows, 0, rows.N, limits)
	}
	parts := make([]*column.Vector, len(sections))
	err := sideBySide(len(sections), func(i int) error {
		s := sections[i]
		var err error
		parts[i], err = c.section(s.rows(rows), s.from, s.to, limits)
		return err
	})
	if err != nil {
		return nil, err
	}
	out := column.New(c.Type, rows.N)
	for _, p := range parts {
		kernel.Concat(out, p)
	}
	return out, nil
}

// section computes the rows from..to, whole partitions that rows describes.
func (c *Call) section(rows *Rows, from, to int, limits Limits) (*column.Vector, error) {
	if err := limits.Check(); err != nil {
		return nil, err
	}
	s := *c
	s.Args = make([]*column.Vector, len(c.Args))
	for i, v := range c.Args {
		s.Args[i] = v.Slice(from, to).Flatten()
	}
	s.Filter = sliceBits(c.Filter, from, to)
	s.Frame.Range = c.Frame.Range.slice(from, to)
	r := run{Call: &s, rows: rows, limits: limits}
	if s.Agg != nil {
		return r.aggregate()
	}
	return functions[s.Func].compute(&r)
}

// run is the computation of a section.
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

// section is the rows from..to and where their partitions and peers stand in Rows.
type section struct {
	from, to     int
	parts, peers [2]int
}

// sections divides rows into runs of whole partitions with at least so many rows.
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

// rows describes the rows of a section by themselves.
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

// sideBySide calls f for 0..n-1 on as many goroutines as there are processors, and
// returns the first error.
func sideBySide(n int, f func(i int) error) error {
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
