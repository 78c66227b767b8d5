package exchange

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// numbers returns a batch with the integers in [from, to).
func numbers(from, to int) *column.Batch {
	v := column.New(schema.Int64, to-from)
	for i := from; i < to; i++ {
		v.Append(column.IntValue(schema.Int64, int64(i)))
	}
	return &column.Batch{N: v.N, Cols: []*column.Vector{v}}
}

// read drains a port and returns the received integers in ascending order.
func read(t *testing.T, p *Port) (out []int64) {
	t.Helper()
	for {
		b, err := p.Next()
		if err != nil {
			t.Fatal(err)
		}
		if b == nil {
			slices.Sort(out)
			return out
		}
		out = append(out, b.Cols[0].Int64s[:b.N]...)
	}
}

// Until a port is first read, senders must not block. Rows that exceed the memory limit are spilled
// instead.
func TestPortSpillsBeforeFirstRead(t *testing.T) {
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	var h Hub
	memory := resource.NewAccount(64 << 10)
	s, err := h.Open(t.Context(), "s", Config{Senders: []int{2}, Memory: memory, Spill: spill})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Open(t.Context(), "s", Config{}); err == nil {
		t.Error("a stage was opened twice")
	}
	const rows = 100_000
	var senders [2]*Inlet
	for i := range senders {
		if senders[i], err = h.Inlet(t.Context(), "s", 0, "x"); err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < rows; i += 1000 {
		r := Rows{Batch: numbers(i, i+1000)}
		if i%2000 == 0 {
			raw, err := batchcodec.Encode(r.Batch)
			if err != nil {
				t.Fatal(err)
			}
			r = Rows{Encoded: raw}
		}
		if err := senders[i/1000%2].Put(r); err != nil {
			t.Fatal(err)
		}
	}
	if spill.Used() == 0 || memory.Used() == 0 {
		t.Errorf("%d bytes in files, %d in memory", spill.Used(), memory.Used())
	}
	for _, in := range senders {
		in.End(nil)
	}
	got := read(t, s.Ports[0])
	if len(got) != rows || got[0] != 0 || got[rows-1] != rows-1 {
		t.Errorf("%d rows", len(got))
	}
	s.Close()
	if spill.Used() != 0 || memory.Used() != 0 || h.Running() != 0 {
		t.Errorf("left: %d bytes in files, %d in memory, %d stages", spill.Used(), memory.Used(), h.Running())
	}
	if _, err := h.Inlet(t.Context(), "s", 0, "x"); !errors.Is(err, ErrReceiverDone) {
		t.Errorf("finished stage: %v", err)
	}
}

// A slow reader blocks the sender, and canceling the sender fails the reader.
func TestPortBackpressure(t *testing.T) {
	var h Hub
	memory := resource.NewAccount(0)
	s, err := h.Open(t.Context(), "s", Config{Senders: []int{1}, Memory: memory})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	in, err := h.Inlet(ctx, "s", 0, "server x")
	if err != nil {
		t.Fatal(err)
	}
	const rows = 1 << 16
	var wg sync.WaitGroup
	sent, ended := 0, error(nil)
	wg.Go(func() {
		for ; ended == nil; sent++ {
			ended = in.Put(Rows{Batch: numbers(0, rows)})
		}
		in.End(ended)
	})
	for range 100 {
		if b, err := s.Ports[0].Next(); err != nil || b.N != rows {
			t.Fatal(b, err)
		}
		if n := memory.Peak(); n > maxQueuedBytes+rows*16 {
			t.Fatalf("%d bytes are buffered", n)
		}
	}
	cancel()
	wg.Wait()
	if !errors.Is(ended, context.Canceled) {
		t.Errorf("a cancelled sender: %v", ended)
	}
	for err = nil; err == nil; {
		_, err = s.Ports[0].Next()
	}
	if sqlerr.Code(err) != sqlerr.ConnectionFailure || !strings.Contains(err.Error(), "server x") {
		t.Errorf("the reader got %v", err)
	}
	s.Close()
	if memory.Used() != 0 {
		t.Errorf("%d bytes were not released", memory.Used())
	}
}

// Without spilling, the out-of-memory error goes to the reader.
func TestPortOutOfMemory(t *testing.T) {
	var h Hub
	s, err := h.Open(t.Context(), "s", Config{Senders: []int{1}, Memory: resource.NewAccount(1000)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	in, err := h.Inlet(t.Context(), "s", 0, "x")
	if err != nil {
		t.Fatal(err)
	}
	if err := in.Put(Rows{Batch: numbers(0, 1000)}); !errors.Is(err, ErrReceiverDone) {
		t.Errorf("the sender got %v", err)
	}
	in.End(nil)
	if _, err := s.Ports[0].Next(); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("the reader got %v", err)
	}
}

// outbox is an Outlet that counts rows by key.
type outbox struct {
	rows  map[string]int
	most  int // row limit, or 0 for none
	n     int
	ended error
}

func (o *outbox) Put(r Rows) error {
	b := r.Batch
	if o.n += b.N; o.most > 0 && o.n > o.most {
		return ErrReceiverDone
	}
	for i := range b.N {
		o.rows[string(b.Cols[1].Bytes(i))]++
	}
	return nil
}

func (o *outbox) End(err error) error {
	o.ended = err
	return nil
}

func TestPartitionerByRange(t *testing.T) {
	a, b := &counter{}, &counter{}
	send := &plan.Send{Keys: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}, Split: &plan.Split{Bounds: []int64{100, 250}, Owners: []int{0, 1, 0}}}
	p, err := NewPartitioner(&fn.Context{Context: t.Context()}, send, []Outlet{a, b})
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < 1000; i += 10 {
		in := numbers(i, i+10)
		in.Cols[0].AppendNull()
		in.N++
		if err := p.Add(in); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End(nil); err != nil || a.rows != 950 || a.nulls != 100 || b.rows != 150 || b.least != 100 || b.most != 249 {
		t.Errorf("%v; %+v, %+v", err, a, b)
	}
}

// Segments with the same minimum give equal bounds. The receiver of such a key must not depend on the previous row.
func TestPartitionerWithEqualBounds(t *testing.T) {
	empty, other := &counter{}, &counter{}
	send := &plan.Send{Keys: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}, Split: &plan.Split{Bounds: []int64{5, 5, 8}, Owners: []int{1, 0, 1, 1}}}
	p, err := NewPartitioner(&fn.Context{Context: t.Context()}, send, []Outlet{empty, other})
	if err != nil {
		t.Fatal(err)
	}
	for previous := range 10 {
		if err := errors.Join(p.Add(numbers(previous, previous+1)), p.Add(numbers(5, 6))); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End(nil); err != nil || empty.rows > 0 || other.rows != 20 {
		t.Errorf("%v; %+v, %+v", err, empty, other)
	}
}

// counter is an Outlet that records row counts and the value range.
type counter struct{ rows, nulls, least, most int64 }

func (c *counter) Put(r Rows) error {
	b := r.Batch
	for i := range b.N {
		if c.rows++; b.Cols[0].IsNull(i) {
			c.nulls++
			continue
		}
		x := b.Cols[0].Int64s[i]
		if c.least == 0 || x < c.least {
			c.least = x
		}
		c.most = max(c.most, x)
	}
	return nil
}

func (c *counter) End(error) error { return nil }

func TestPartitionerByHash(t *testing.T) {
	key := &plan.ColRef{Index: 1, Typ: schema.Text}
	f := func(most ...int) (outs []*outbox, err error) {
		t.Helper()
		var to []Outlet
		for _, m := range most {
			o := &outbox{rows: map[string]int{}, most: m}
			outs, to = append(outs, o), append(to, o)
		}
		p, err := NewPartitioner(&fn.Context{Context: t.Context()}, &plan.Send{Keys: []plan.Expr{key}}, to)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 200 {
			b := numbers(0, 100*(i%3))
			text := column.New(schema.Text, b.N)
			for k := range b.N {
				if k%10 == 0 {
					text.AppendNull()
				} else {
					text.AppendString(strings.Repeat("x", k%20))
				}
			}
			b.Cols = append(b.Cols, text)
			if err = p.Add(b); err != nil {
				break
			}
		}
		return outs, p.End(err)
	}
	outs, err := f(0, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for i, o := range outs {
		for k, n := range o.rows {
			total += n
			for _, other := range outs[i+1:] {
				if other.rows[k] > 0 {
					t.Errorf("rows of %q are not adjacent", k)
				}
			}
		}
		if len(o.rows) == 0 || o.ended != nil {
			t.Errorf("receiver %d has %d keys and ended with %v", i, len(o.rows), o.ended)
		}
	}
	if total != 19900 {
		t.Errorf("%d rows arrived", total)
	}
	if outs, err = f(1, 1); err != nil || outs[0].ended != nil {
		t.Errorf("nobody wants rows: %v, %v", err, outs[0].ended)
	}
}

// sizes is an Outlet that records its largest batch.
type sizes struct {
	rows int
	most int64
}

func (s *sizes) Put(r Rows) error {
	b := r.Batch
	s.rows, s.most = s.rows+b.N, max(s.most, (&Rows{Batch: b}).bytes())
	return nil
}

func (s *sizes) End(error) error { return nil }

// With wide rows, a receiver's buffer must be flushed when it reaches maxBatchBytes, long before it
// reaches maxBatchRows.
func TestPartitionerFlushesWideRows(t *testing.T) {
	to := []*sizes{{}, {}}
	p, err := NewPartitioner(&fn.Context{Context: t.Context()}, &plan.Send{Keys: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}}, []Outlet{to[0], to[1]})
	if err != nil {
		t.Fatal(err)
	}
	const rows, width = 40, 1 << 20
	for i := range rows {
		b, text := numbers(i, i+1), column.New(schema.Text, 1)
		text.AppendBytes(make([]byte, width))
		b.Cols = append(b.Cols, text)
		if err := p.Add(b); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.End(nil); err != nil {
		t.Fatal(err)
	}
	if to[0].rows+to[1].rows != rows || to[0].rows == 0 || to[1].rows == 0 {
		t.Errorf("%d and %d rows of %d", to[0].rows, to[1].rows, rows)
	}
	if most := max(to[0].most, to[1].most); most > 4*maxBatchBytes {
		t.Errorf("%d bytes were sent in one batch", most)
	}
}

// keeper is an Outlet that retains its batches, as a port in the same process does.
type keeper struct{ batches []*column.Batch }

func (k *keeper) Put(r Rows) error {
	b := r.Batch
	k.batches = append(k.batches, b)
	return nil
}

func (k *keeper) End(error) error { return nil }

// copier is a Copier, as a connection to another server is.
type copier struct{ *keeper }

func (c copier) Put(r Rows) error { return c.keeper.Put(Rows{Batch: r.Batch.Clone()}) }
func (copier) Copies()            {}

// The partitioner and the stage both reuse their buffers, which must not change a batch that was sent.
func TestReusedBuffersKeepRowsAndOrder(t *testing.T) {
	key := []plan.Expr{&plan.ColRef{Typ: schema.Int64}}
	for name, send := range map[string]*plan.Send{
		"hash":      {Keys: key},
		"range":     {Keys: key, Split: &plan.Split{Bounds: []int64{30_000}, Owners: []int{0, 1}}},
		"broadcast": {Filters: make([]*plan.RangeFilter, 2)},
	} {
		local, remote := &keeper{}, &keeper{}
		p, err := NewPartitioner(&fn.Context{Context: t.Context()}, send, []Outlet{local, copier{remote}})
		if err != nil {
			t.Fatal(err)
		}
		sink, rows := &Sink{partitioners: []*Partitioner{p}}, 0
		for i := range 40 {
			b := numbers(rows, rows+[]int{1500, 10, 1500, 1500, 3000}[i%5])
			text := column.New(schema.Text, b.N)
			for _, x := range b.Cols[0].Int64s {
				text.AppendString(strconv.FormatInt(x, 10))
			}
			b.Cols, rows = append(b.Cols, text), rows+b.N
			if err := sink.put(b, false); err != nil {
				t.Fatal(err)
			}
			clear(b.Cols[0].Int64s)
		}
		if err := sink.End(nil); err != nil {
			t.Fatal(err)
		}
		total := 0
		for _, k := range []*keeper{local, remote} {
			all := reduce.Concat(k.batches)
			for i, x := range all.Cols[0].Int64s {
				if i > 0 && x <= all.Cols[0].Int64s[i-1] || string(all.Cols[1].Bytes(i)) != strconv.FormatInt(x, 10) {
					t.Fatalf("%s: row %d is %d, %q", name, i, x, all.Cols[1].Bytes(i))
				}
			}
			total += all.N
		}
		if want := rows * max(len(send.Filters), 1); total != want {
			t.Errorf("%s: %d rows arrived, want %d", name, total, want)
		}
	}
}
