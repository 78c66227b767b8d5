package exchange

import (
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Dialer opens an Outlet to a port of a receiver.
type Dialer func(to plan.Receiver, port int) (Outlet, error)

// Sink sends a fragment's output to the broker or partitions it among servers.
type Sink struct {
	emit         func(*column.Batch) error
	partitioners []*Partitioner // one for each destination; if there is none, the rows go to emit
	rows         int64
}

// NewSink returns a fragment's sink. If sends is empty, batches go to emit, which takes ownership. The
// caller must call End.
func NewSink(ctx *fn.Context, sends []*plan.Send, ways Dialer, emit func(*column.Batch) error) (*Sink, error) {
	s := &Sink{emit: emit}
	for _, send := range sends {
		p, err := connect(ctx, send, ways)
		if err != nil {
			s.End(err)
			return nil, err
		}
		s.partitioners = append(s.partitioners, p)
	}
	return s, nil
}

// connect opens an outlet to each receiver of send.
func connect(ctx *fn.Context, send *plan.Send, ways Dialer) (_ *Partitioner, err error) {
	var to []Outlet
	defer func() {
		if err != nil {
			for _, o := range to {
				o.End(err)
			}
		}
	}()
	for _, r := range send.To {
		o, err := ways(r, send.Port)
		if err != nil {
			return nil, err
		}
		to = append(to, o)
	}
	return NewPartitioner(ctx, send, to)
}

// RequestCodes returns the columns of l that Put accepts as dictionary codes. It must be called at most once,
// before Put.
func (s *Sink) RequestCodes(l *plan.Leaf) []*plan.CodeRequest {
	if len(s.partitioners) != 1 {
		return nil
	}
	return s.partitioners[0].requestCodes(l)
}

// Copies reports whether Put copies the rows, because it divides them among the receivers by hash.
func (s *Sink) Copies() bool {
	if len(s.partitioners) != 1 {
		return false
	}
	send := s.partitioners[0].send
	return len(send.To) > 1 && send.Filters == nil && send.Split == nil
}

// Put sends b, which it may modify. It takes ownership of b unless Copies is true. It returns ErrReceiverDone
// once no destination needs more rows.
func (s *Sink) Put(b *column.Batch) error { return s.put(b, !s.Copies()) }

// put is Put for a batch that the caller reuses unless owned is true.
func (s *Sink) put(b *column.Batch, owned bool) error {
	s.rows += int64(b.N)
	if s.partitioners == nil {
		if !owned {
			b = reduce.Concat([]*column.Batch{b})
		}
		return s.emit(b)
	}
	result := ErrReceiverDone
	for _, p := range s.partitioners {
		switch err := p.distribute(b, owned && len(s.partitioners) == 1); {
		case err == nil:
			result = nil
		case !errors.Is(err, ErrReceiverDone):
			return err
		}
	}
	return result
}

// End closes the sink with the fragment's error, if any, and returns the error to report to the
// broker.
func (s *Sink) End(err error) error {
	for _, p := range s.partitioners {
		err = p.End(err)
	}
	return err
}

// Rows returns the number of rows passed to Put.
func (s *Sink) Rows() int64 { return s.rows }

// Run executes f's stage over rows received from other servers. It first emits an empty batch,
// which signals the broker to start the senders.
func (h *Hub) Run(ctx *fn.Context, f *plan.Fragment, spill *resource.Spill, ways Dialer, emit func(*column.Batch) error) (st stats.Leaf, err error) {
	in, err := h.Open(ctx, f.Stage.ID, Config{Senders: f.Stage.Senders, Memory: ctx.Memory, Spill: spill})
	if err != nil {
		return st, err
	}
	defer in.Close()
	if err := emit(&column.Batch{}); err != nil {
		return st, err
	}
	env := rel.Env{Spill: spill}
	for _, p := range in.Ports {
		env.Ports = append(env.Ports, p)
	}
	var t tracer
	if f.Trace {
		env.OnDone = t.add
	}
	rows, err := rel.Run(ctx, f.Stage.Root, env)
	if err == nil {
		err = send(ctx, f, rows, ways, emit)
		rows.Close()
	}
	st.PeakBytes = ctx.Memory.Peak()
	if f.Trace {
		st.Operators = t.operators(f.Stage.Root)
	}
	return st, err
}

// send forwards the output of a stage. It connects to the receivers only after the first call to
// Next has returned. The broker opens all stages before any input flows, so by then the receiving
// stages exist.
func send(ctx *fn.Context, f *plan.Fragment, rows rel.Rows, ways Dialer, emit func(*column.Batch) error) error {
	first, err := rows.Next()
	if err != nil {
		return err
	}
	to, err := NewSink(ctx, f.Sends, ways, emit)
	if err != nil {
		return err
	}
	return to.End(copyToSink(ctx, first, rows, to))
}

// copyToSink sends copies of b and the remaining batches, because rows reuses its buffers.
func copyToSink(ctx *fn.Context, b *column.Batch, rows rel.Rows, to *Sink) (err error) {
	memory := resource.Reservation{Account: ctx.Memory}
	defer func() { _ = memory.Set(0) }() // releasing cannot fail
	for ; b != nil && err == nil; b, err = rows.Next() {
		// The results of rows belong to no account, so the allocator does not charge their copies.
		if err := memory.Set(max(copyBytes(b)-fn.WideBytes, 0)); err != nil {
			return err
		}
		if err := to.put(b, false); err != nil {
			return err
		}
	}
	return err
}

// copyBytes estimates the strings and array elements in a copy of b. They can take far more memory than b,
// whose columns may share a vector.
func copyBytes(b *column.Batch) (n int64) {
	for _, v := range b.Cols {
		for v.Kind() == schema.KindList && !v.Const && v.N > 0 {
			v = v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[v.N]))
			n += int64(v.N) * column.RowWidth(v.Type)
		}
		switch {
		case v.Const:
			n += int64(v.N * fn.ResultBytes(v))
		case v.Wide():
			n += int64(len(v.Data))
		default:
			n += int64(v.DataBytes())
		}
	}
	return n
}

// tracer collects operator statistics.
type tracer struct {
	mu sync.Mutex
	m  map[plan.Node]rel.Stats
}

func (t *tracer) add(n plan.Node, s rel.Stats) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m == nil {
		t.m = map[plan.Node]rel.Stats{}
	}
	t.m[n] = s
}

func (t *tracer) operators(root plan.Node) (out []stats.Operator) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range plan.Operators(root) {
		s := t.m[n]
		out = append(out, stats.Operator{Rows: s.Rows, Batches: s.Batches, Time: s.Time, PeakBytes: s.PeakBytes})
	}
	return out
}

// DialLocal returns an Outlet to a stage in this process. from names the sender in errors.
func (h *Hub) DialLocal(ctx *fn.Context, stage string, port int, from string) (Outlet, error) {
	in, err := h.Inlet(ctx, stage, port, from)
	if errors.Is(err, ErrReceiverDone) {
		return closedOutlet{}, nil
	}
	return localOutlet{in}, err
}

// closedOutlet stands in for a receiver that has finished.
type closedOutlet struct{}

func (closedOutlet) Put(Rows) error  { return ErrReceiverDone }
func (closedOutlet) End(error) error { return nil }

type localOutlet struct{ in *Inlet }

func (l localOutlet) Put(r Rows) error { return l.in.Put(r) }

func (l localOutlet) End(err error) error {
	l.in.End(err)
	return nil
}
