package proposer

import (
	"errors"
	"sync"

	"google.golang.org/grpc"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// ConnPool holds the connections to other instances, by address.
type ConnPool struct {
	options []grpc.DialOption

	mu     sync.Mutex
	conns  map[string]*grpc.ClientConn
	closed bool
}

func newConnPool(options []grpc.DialOption) *ConnPool {
	return &ConnPool{options: options, conns: map[string]*grpc.ClientConn{}}
}

// Client returns a client of the controller at addr.
func (p *ConnPool) Client(addr string) (pb.ControllerClient, error) {
	conn, err := p.Conn(addr)
	if err != nil {
		return nil, err
	}
	return pb.NewControllerClient(conn), nil
}

// Conn returns the connection to an instance.
func (p *ConnPool) Conn(addr string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, api.ErrUnavailable
	}
	conn := p.conns[addr]
	if conn == nil {
		var err error
		if conn, err = grpc.NewClient("passthrough:///"+addr, p.options...); err != nil {
			return nil, err
		}
		p.conns[addr] = conn
	}
	return conn, nil
}

// Close closes all connections. Later calls fail with api.ErrUnavailable.
func (p *ConnPool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for _, c := range p.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
