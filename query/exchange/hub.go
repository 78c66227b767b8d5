// Package exchange moves rows between operators that run on different servers: it divides
// them by their keys, and keeps what arrives until it is read. It knows batches, memory and
// temporary files; how bytes get from one server to another is its users' business.
package exchange

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// ErrEnough tells a sender that its receiver wants no more rows: it has ended, or needs none
// to give its answer.
var ErrEnough = errors.New("the receiver needs no more rows")

// Hub has the stages that run in a process and get rows from others. It is safe for
// concurrent use; the zero value is ready.
type Hub struct {
	mu     sync.Mutex
	stages map[string]*Stage
}

// Config says how a stage gets its rows.
type Config struct {
	// Senders says for each port how many send to it.
	Senders []int
	// Memory is the statement's account, Spill takes what that does not hold; nil: nothing
	// does.
	Memory *resource.Account
	Spill  *resource.Spill
}

// Stage is the receiving end of an exchange on one server.
type Stage struct {
	// Ports are its inputs, by number.
	Ports []*Port

	hub  *Hub
	id   string
	wake func() bool // ends the watch over the context
}

// Open makes a stage known under its id. It ends with ctx, and must be closed.
func (h *Hub) Open(ctx context.Context, id string, cfg Config) (*Stage, error) {
	s := &Stage{hub: h, id: id}
	for _, n := range cfg.Senders {
		s.Ports = append(s.Ports, newPort(ctx, n, &cfg))
	}
	s.wake = context.AfterFunc(ctx, func() {
		for _, p := range s.Ports {
			p.wake()
		}
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stages[id] != nil {
		s.wake()
		return nil, sqlerr.New(sqlerr.InternalError, "stage %s is already running", id)
	}
	if h.stages == nil {
		h.stages = map[string]*Stage{}
	}
	h.stages[id] = s
	return s, nil
}

// Close gives back what the stage holds and tells its senders that it is over.
func (s *Stage) Close() {
	s.hub.mu.Lock()
	delete(s.hub.stages, s.id)
	s.hub.mu.Unlock()
	s.wake()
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

// Inlet is the way of one sender into a port. It is used by one goroutine.
type Inlet struct {
	ctx  context.Context
	port *Port
	wake func() bool
	from string
}

// Inlet lets a sender, which errors name, send to a stage until ctx ends. Brokers start
// stages before those who send to them: one that is not there is over, which is ErrEnough.
func (h *Hub) Inlet(ctx context.Context, stage string, port int, from string) (*Inlet, error) {
	h.mu.Lock()
	s := h.stages[stage]
	h.mu.Unlock()
	if s == nil {
		return nil, ErrEnough
	}
	if port < 0 || port >= len(s.Ports) {
		return nil, sqlerr.New(sqlerr.InternalError, "port %d is out of range for a stage with %d ports", port, len(s.Ports))
	}
	p := s.Ports[port]
	return &Inlet{ctx: ctx, port: p, wake: context.AfterFunc(ctx, p.wake), from: from}, nil
}

// Put hands rows over, which belong to the port then. It waits while the reader is far
// behind.
func (i *Inlet) Put(r Rows) error { return i.port.put(i.ctx, r) }

// End says that the sender has given all its rows, or with an error that it has not.
func (i *Inlet) End(err error) {
	i.wake()
	if err != nil {
		err = sqlerr.New(sqlerr.ConnectionFailure, "the row stream from %s was interrupted: %w", i.from, err)
	}
	i.port.end(err)
}
