package simulation

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
	"github.com/alluviumdb/alluvium/test/workload"
)

// Endpoints of the network that are not nodes.
const (
	clientHost    = "client"
	streamHost    = "stream"
	deepStoreHost = workload.DeepStore
)

// randomLatency returns the latency of a healthy link: 0, 1 or 2 ms. With so few values, many
// messages arrive at the same instant, so the virtual clock has to advance less often.
func randomLatency() time.Duration { return time.Duration(rand.IntN(3)) * time.Millisecond }

// network carries traffic between named hosts and applies the active link faults. As with TCP, a
// cut link loses nothing: it holds data back until it heals or an endpoint gives up.
type network struct {
	trace *trace

	mu        sync.Mutex
	faults    []*linkFault
	healed    chan struct{} // closed and replaced whenever a fault ends
	listeners map[string]listener
}

// linkFault affects the traffic from one host to another if matches is true for the pair. It blocks
// that traffic, unless delay or resetRate selects a milder fault.
type linkFault struct {
	matches func(from, to string) bool
	// delay bounds the random latency that is added to each message.
	delay time.Duration
	// resetRate is the probability that a message is lost and its connection closed.
	resetRate float64
}

type listener struct {
	owner *process
	net.Listener
}

func newNetwork(trace *trace) *network {
	return &network{trace: trace, healed: make(chan struct{}), listeners: map[string]listener{}}
}

func (n *network) inject(fault *linkFault) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = append(n.faults, fault)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.faults = slices.DeleteFunc(n.faults, func(f *linkFault) bool { return f == fault })
		close(n.healed)
		n.healed = make(chan struct{})
	}
}

// transmit blocks for the simulated travel time of a message from one host to another.
func (n *network) transmit(ctx context.Context, from, to string) error {
	for {
		cut, reset, latency := false, false, randomLatency()
		n.mu.Lock()
		healed := n.healed
		for _, f := range n.faults {
			switch {
			case !f.matches(from, to):
			case f.resetRate > 0:
				reset = reset || rand.Float64() < f.resetRate
			case f.delay == 0:
				cut = true
			default:
				latency += rand.N(f.delay)
			}
		}
		n.mu.Unlock()
		if !cut && reset {
			return syscall.ECONNRESET
		}
		if !cut && latency == 0 {
			return nil
		}
		var arrived <-chan time.Time
		if !cut {
			arrived, healed = time.After(latency), nil
		}
		select {
		case <-arrived:
			return nil
		case <-healed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// roundTrip waits for a request and its response.
func (n *network) roundTrip(ctx context.Context, from, to string) error {
	if err := n.transmit(ctx, from, to); err != nil {
		return err
	}
	return n.transmit(ctx, to, from)
}

// process is one incarnation of a node, from start to exit. The test clients together count as one
// more process. Killing a process closes its listeners and connections.
type process struct {
	net  *network
	host string
	ip   netip.Addr
	// ctx ends when the process is killed.
	ctx    context.Context
	cancel context.CancelFunc
}

func (n *network) newProcess(host string, ip netip.Addr) *process {
	ctx, cancel := context.WithCancel(context.Background())
	return &process{net: n, host: host, ip: ip, ctx: ctx, cancel: cancel}
}

func (p *process) kill() {
	p.cancel()
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	for _, l := range p.net.listeners {
		if l.owner == p {
			l.Close()
		}
	}
}

func (p *process) listen(addr string) (net.Listener, error) {
	l := memnet.ListenAt(addr)
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.net.listeners[addr] = listener{p, l}
	return l, nil
}

func (p *process) dialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return p.dial(ctx, addr)
}

// dial connects to addr through a relay that applies the link faults.
func (p *process) dial(ctx context.Context, addr string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	target := p.net.owner(addr)
	if target == nil {
		return nil, refused
	}
	if err := p.net.roundTrip(ctx, p.host, target.host); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	if target = p.net.owner(addr); p.ctx.Err() != nil { // look the target up again: it may have restarted
		return nil, refused
	}
	far, err := memnet.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn, near := memnet.Pipe(net.TCPAddrFromAddrPort(netip.AddrPortFrom(p.ip, 1)), far.RemoteAddr())
	go p.relay(near, far, target)
	go target.relay(far, near, p)
	return conn, nil
}

// owner returns the process that listened at addr last, or nil.
func (n *network) owner(addr string) *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listeners[addr].owner
}

// relay forwards the data that p sends from src to dst, the connection to peer. Closing the
// connection is subject to the same link faults as data.
func (p *process) relay(src, dst net.Conn, peer *process) {
	defer dst.Close()
	stop := context.AfterFunc(p.ctx, func() { src.Close() })
	defer stop()
	buf := make([]byte, 32<<10)
	for {
		n, err := src.Read(buf)
		if p.net.transmit(peer.ctx, p.host, peer.host) != nil || err != nil {
			return
		}
		p.net.trace.printf("%s > %s: %d bytes, CRC %08x", p.host, peer.host, n, crc32c.Sum(buf[:n]))
		if _, err := dst.Write(buf[:n]); err != nil {
			return
		}
	}
}
