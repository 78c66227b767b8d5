package exchange

import (
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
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
	emit        func(*column.Batch) error
	partitioner *Partitioner // sends the rows to other servers; if nil, they go to emit
	rows        int64
}

// NewSink returns a fragment's sink. If send is nil, batches go to emit, which takes ownership. The
// caller must call End.
func NewSink(ctx *fn.Context, send *plan.Send, ways Dialer, emit func(*column.Batch) error) (*Sink, error) {
	if send == nil {
		return &Sink{emit: emit}, nil
	}
	var to []Outlet
	fail := func(err error) (*Sink, error) {
		for _, o := range to {
			o.End(err)
		}
		return nil, err
	}
	for _, r := range send.To {
		o, err := ways(r, send.Port)
		if err != nil {
			return fail(err)
		}
		to = append(to, o)
	}
	p, err := NewPartitioner(ctx, send, to)
	if err != nil {
		return fail(err)
	}
	return &Sink{partitioner: p}, nil
}

// Put sends b and takes ownership of it.
func (s *Sink) Put(b *column.Batch) error {
	s.rows += int64(b.N)
	if s.partitioner == nil {
		return s.emit(b)
	}
	return s.partitioner.Add(b)
}

// putCopy sends b, which the caller may reuse afterwards.
func (s *Sink) putCopy(b *column.Batch) error {
	if s.partitioner == nil {
		return s.Put(reduce.Concat([]*column.Batch{b}))
	}
	s.rows += int64(b.N)
	return s.partitioner.distribute(b, false)
}

// End closes the sink with the fragment's error, if any, and returns the error to report to the
// broker.
func (s *Sink) End(err error) error {
	if s.partitioner == nil {
		return err
	}
	return s.partitioner.End(err)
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
	to, err := NewSink(ctx, f.Send, ways, emit)
	if err != nil {
		return err
	}
	return to.End(copyToSink(first, rows, to))
}

// copyToSink sends copies of b and the remaining batches, because rows reuses its buffers.
func copyToSink(b *column.Batch, rows rel.Rows, to *Sink) (err error) {
	for ; b != nil && err == nil; b, err = rows.Next() {
		if err := to.putCopy(b); err != nil {
			return err
		}
	}
	return err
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

func (closedOutlet) Put(*column.Batch) error { return ErrReceiverDone }
func (closedOutlet) End(error) error         { return nil }

type localOutlet struct{ in *Inlet }

func (l localOutlet) Put(b *column.Batch) error { return l.in.Put(Rows{Batch: b}) }

func (l localOutlet) End(err error) error {
	l.in.End(err)
	return nil
}
