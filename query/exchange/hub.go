// Package exchange shuffles and broadcasts rows between servers. It partitions outgoing rows,
// buffers incoming rows with backpressure and spilling, and runs the operators of a stage. Callers
// provide the network transport. See DESIGN.md.
//
// A stage is the part of a plan that consumes exchanged rows on one server. It has one input queue,
// called a port, for each of its inputs. A sender writes to an Outlet, and the transport delivers
// the rows to the port through an Inlet.
//
// Hub.mu and Port.mu are never held together.
package exchange

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// ErrReceiverDone is returned to a sender whose receiver has finished or needs no more rows.
var ErrReceiverDone = errors.New("the receiver needs no more rows")

// Hub is the registry of the stages running in a process. It is safe for concurrent use, and the
// zero value is ready to use.
type Hub struct {
	mu     sync.Mutex
	stages map[string]*Stage
}

// Config describes the inputs of a stage.
type Config struct {
	// Senders is the number of senders for each input queue (Port) of the stage.
	Senders []int
	// Memory is the statement's memory account, to which buffered input rows are charged. Spill
	// provides temporary files for rows that do not fit. If it is nil, nothing is spilled.
	Memory *resource.Account
	Spill  *resource.Spill
}

// Stage is the receiving end of an exchange on one server.
type Stage struct {
	// Ports holds the stage's input queues, indexed by port number.
	Ports []*Port

	hub      *Hub
	id       string
	stopWake func() bool // unregisters the cancellation callback
}

// Open registers a stage under id. Canceling ctx aborts the stage. The caller must close it.
func (h *Hub) Open(ctx context.Context, id string, cfg Config) (*Stage, error) {
	s := &Stage{hub: h, id: id}
	for _, n := range cfg.Senders {
		s.Ports = append(s.Ports, newPort(ctx, n, &cfg))
	}
	s.stopWake = context.AfterFunc(ctx, func() {
		for _, p := range s.Ports {
			p.wake()
		}
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stages[id] != nil {
		s.stopWake()
		return nil, sqlerr.New(sqlerr.InternalError, "stage %s is already running", id)
	}
	if h.stages == nil {
		h.stages = map[string]*Stage{}
	}
	h.stages[id] = s
	return s, nil
}

// Close unregisters the stage and releases its buffers. Senders then get ErrReceiverDone.
func (s *Stage) Close() {
	s.hub.mu.Lock()
	delete(s.hub.stages, s.id)
	s.hub.mu.Unlock()
	s.stopWake()
	for _, p := range s.Ports {
		p.Close()
	}
}

// Running returns the number of stages.
func (h *Hub) Running() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.stages)
}

// Inlet is one sender's connection to a port. It is not safe for concurrent use.
type Inlet struct {
	ctx      context.Context
	port     *Port
	stream   *stream
	stopWake func() bool
	from     string
}

// Inlet connects a sender to a port until ctx is canceled. The argument from identifies the sender
// in error messages. The broker starts receivers before senders, so an unknown stage must have
// finished already, and the error is ErrReceiverDone.
func (h *Hub) Inlet(ctx context.Context, stage string, port int, from string) (*Inlet, error) {
	h.mu.Lock()
	s := h.stages[stage]
	h.mu.Unlock()
	if s == nil {
		return nil, ErrReceiverDone
	}
	if port < 0 || port >= len(s.Ports) {
		return nil, sqlerr.New(sqlerr.InternalError, "input %d is out of range for a stage with %d inputs", port, len(s.Ports))
	}
	p := s.Ports[port]
	return &Inlet{ctx: ctx, port: p, stream: p.connect(), stopWake: context.AfterFunc(ctx, p.wake), from: from}, nil
}

// Put transfers ownership of r to the port. It blocks under backpressure.
func (i *Inlet) Put(r Rows) error {
	r.from = i.stream
	return i.port.put(i.ctx, r)
}

// End marks the sender as finished. If err is not nil, the reader of the port receives it as a
// connection failure.
func (i *Inlet) End(err error) {
	i.stopWake()
	if err != nil {
		err = sqlerr.New(sqlerr.ConnectionFailure, "the row stream from %s was interrupted: %w", i.from, err)
	}
	i.port.end(i.stream, err)
}
