package auth

import (
	"container/list"
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// PreAuthTimeout is how long a connection has to authenticate.
	PreAuthTimeout = 10 * time.Second
	// defaultSlots is the default limit on unauthenticated connections.
	defaultSlots = 500
	// minOpenFiles stands in for a lower limit on file descriptors, which would leave no slots.
	minOpenFiles = 256
	// MaxHeaderBytes limits request headers, and so the memory of unauthenticated connections.
	MaxHeaderBytes = 64 << 10
)

// PreAuthLimiter limits a listener's unauthenticated connections and closes them after
// PreAuthTimeout. When all slots are taken, a new connection evicts one from the address with the
// most slots, preferring silent connections, then the oldest. Logins take milliseconds, so a
// connection flood does not lock out other clients. It is safe for concurrent use.
//
// Its Listener also limits the authenticated connections of each user, and throttles them while the process
// is overloaded.
type PreAuthLimiter struct {
	slots int
	// The limits on the large headers of connections before and after their login. See sharedHeaderBytes.
	pendingHeaders, userHeaders resource.SharedLimit

	mu      sync.Mutex
	pending list.List         // the *Slot of each unauthenticated connection, oldest first
	from    map[string]*int   // number of unauthenticated connections per client address
	users   *connectionCounts // authenticated connections, except those of administrators
}

// Slot is a connection's entry in a PreAuthLimiter.
type Slot struct {
	limiter *PreAuthLimiter
	conn    net.Conn
	from    string
	timeout *time.Timer
	// open ends when this side closes the connection.
	open    context.Context
	endOpen context.CancelFunc

	// limiter.mu guards the fields below.
	at      *list.Element // position in limiter.pending; nil once the slot is released
	peers   *int          // the counter in limiter.from for this client's address
	active  bool
	counted *countedConn // the entry in limiter.users, or nil
	closed  bool
	header  headerCharge
}

// NewPreAuthLimiter returns a limiter. If slots is 0, it is derived from the file descriptor limit,
// up to 500.
func NewPreAuthLimiter(slots int) *PreAuthLimiter {
	files := max(resource.FileLimit(), minOpenFiles)
	if slots == 0 {
		slots = int(min(files/16, defaultSlots))
	}
	return &PreAuthLimiter{
		slots: slots, from: map[string]*int{}, users: newConnectionCounts(resource.Process().Total, files),
		pendingHeaders: resource.SharedLimit{Limit: sharedHeaderBytes}, userHeaders: resource.SharedLimit{Limit: sharedHeaderBytes},
	}
}

// Acquire assigns c a slot. The caller must release it when closing c.
func (l *PreAuthLimiter) Acquire(c net.Conn) *Slot {
	s := &Slot{limiter: l, conn: c, from: network(c.RemoteAddr().String())}
	s.open, s.endOpen = context.WithCancel(context.Background())
	if out := l.insert(s); out != nil {
		out.closeConn()
	}
	return s
}

// OnClose calls cancel, on another goroutine, when the limiter closes the connection. cancel must end the connection's login or
// request. The server may not be reading from the connection, so that work would otherwise continue outside all limits.
func (s *Slot) OnClose(cancel func()) { context.AfterFunc(s.open, cancel) }

func (s *Slot) closeConn() error {
	s.endOpen()
	return s.conn.Close()
}

// insert adds s and returns the evicted slot, if any.
func (l *PreAuthLimiter) insert(s *Slot) (out *Slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending.Len() >= l.slots {
		out = l.victim()
		out.releaseLocked()
	}
	if s.peers = l.from[s.from]; s.peers == nil {
		s.peers = new(int)
		l.from[s.from] = s.peers
	}
	*s.peers++
	s.at = l.pending.PushBack(s)
	s.timeout = time.AfterFunc(PreAuthTimeout, func() {
		if s.Release() {
			s.closeConn()
		}
	})
	return out
}

// victim returns the slot to evict. The caller holds mu.
func (l *PreAuthLimiter) victim() *Slot {
	var out *Slot
	for e := l.pending.Front(); e != nil; e = e.Next() {
		s := e.Value.(*Slot)
		if out == nil || *s.peers > *out.peers || *s.peers == *out.peers && out.active && !s.active {
			out = s
		}
	}
	return out
}

// MarkActive records that the client has sent data.
func (s *Slot) MarkActive() {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.active = true
}

// Release frees the slot and reports whether it was still held.
func (s *Slot) Release() bool {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	return s.releaseLocked()
}

// releaseLocked is Release for a caller that holds limiter.mu.
func (s *Slot) releaseLocked() bool {
	if s.at == nil {
		return false
	}
	s.timeout.Stop()
	s.limiter.pending.Remove(s.at)
	s.at = nil
	if *s.peers--; *s.peers == 0 {
		delete(s.limiter.from, s.from)
	}
	return true
}

// Len returns the number of unauthenticated connections.
func (l *PreAuthLimiter) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pending.Len()
}

// Listener wraps inner so that connections hold a slot until they authenticate or close.
func (l *PreAuthLimiter) Listener(inner net.Listener) net.Listener { return &limitedListener{inner, l} }

type limitedListener struct {
	net.Listener
	limiter *PreAuthLimiter
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.limiter.newConn(c), nil
}

func (l *PreAuthLimiter) newConn(c net.Conn) *pendingConn {
	slot := l.Acquire(c)
	return &pendingConn{Conn: c, slot: slot, throttle: newConnThrottle(slot.open)}
}

// pendingConn is a connection that holds a slot until it authenticates.
type pendingConn struct {
	net.Conn
	slot             *Slot
	active, admitted atomic.Bool
	header           headerCounter
	throttle         *connThrottle
	// frames is nil except for gRPC. It is set before the first read.
	frames *frameLimiter
}

// Read implements net.Conn.
func (pc *pendingConn) Read(p []byte) (int, error) {
	if pc.frames != nil && !pc.admitted.Load() {
		return pc.frames.read(p, pc.read)
	}
	return pc.read(p)
}

func (pc *pendingConn) read(p []byte) (int, error) {
	if pc.header.refused.Load() {
		return 0, errTooManyLargeHeaders
	}
	n, err := pc.Conn.Read(p)
	if n > 0 && !pc.active.Swap(true) {
		pc.slot.MarkActive()
	}
	if !pc.chargeHeader(int64(n)) {
		pc.header.refused.Store(true)
		return 0, errTooManyLargeHeaders
	}
	if pc.throttle.afterRead(n); n > 0 && pc.slot.open.Err() != nil {
		return 0, net.ErrClosed // the connection has lost its slot, so no limit would cover the work on these bytes
	}
	return n, err
}

// Write implements net.Conn.
func (pc *pendingConn) Write(p []byte) (int, error) {
	n, err := pc.Conn.Write(p)
	if err == nil {
		pc.throttle.afterWrite()
	}
	return n, err
}

// SetWriteDeadline implements net.Conn. The read deadline does not limit throttling, because the HTTP server
// changes it for every request.
func (pc *pendingConn) SetWriteDeadline(t time.Time) error {
	pc.throttle.setDeadline(t)
	return pc.Conn.SetWriteDeadline(t)
}

// NetConn returns the connection as it was accepted.
func (pc *pendingConn) NetConn() net.Conn { return pc.Conn }

// Close implements net.Conn.
func (pc *pendingConn) Close() error {
	s, l := pc.slot, pc.slot.limiter
	l.mu.Lock()
	s.releaseLocked()
	s.releaseHeaderLocked()
	if s.counted != nil {
		l.users.release(s.counted)
	}
	s.counted, s.closed = nil, true
	l.mu.Unlock()
	return pc.interrupt()
}

// interrupt makes all reads and writes fail and cancels the request, so that the server closes the connection.
func (pc *pendingConn) interrupt() error { return pc.slot.closeConn() }

// admit counts the connection against the user of its first login, and releases its slot. It returns
// false if there is no room for the connection; see connectionCounts.
func (pc *pendingConn) admit(owner connectionOwner) bool {
	pc.throttle.setUser(owner.user)
	if pc.admitted.Load() {
		return true
	}
	ok, displaced := pc.count(owner)
	if displaced != nil {
		displaced.interrupt()
	}
	return ok
}

// count is the part of admit that needs the limiter's lock.
func (pc *pendingConn) count(owner connectionOwner) (ok bool, displaced *pendingConn) {
	s, l := pc.slot, pc.slot.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if owner.user != "" && !s.closed && s.counted == nil {
		if s.counted, displaced = l.users.take(pc, owner); s.counted == nil {
			return false, nil
		}
	}
	s.releaseLocked()
	pc.admitted.Store(true)
	return true, displaced
}

// isIdle reports whether the HTTP server is waiting for the connection's next request.
func (pc *pendingConn) isIdle() bool { return pc.header.counting.Load() && pc.header.bytes.Load() == 0 }

type pendingConnKey struct{}

// ConnContext is the http.Server.ConnContext hook for a PreAuthLimiter's listener.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if pc, ok := c.(*pendingConn); ok {
		ctx, cancel := context.WithCancel(ctx)
		pc.slot.OnClose(cancel)
		return context.WithValue(ctx, pendingConnKey{}, pc)
	}
	return ctx
}

// CloseUnauthenticated is middleware that disables keep-alive until a Gate authenticates the
// connection, so that idle connections hold no slot.
func CloseUnauthenticated(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if pc, ok := r.Context().Value(pendingConnKey{}).(*pendingConn); ok && !pc.admitted.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// admitConn releases the connection's slot and re-enables keep-alive. It returns false if the user
// has too many connections.
func admitConn(w http.ResponseWriter, r *http.Request, login *Login) bool {
	if pc, ok := r.Context().Value(pendingConnKey{}).(*pendingConn); ok {
		var owner connectionOwner
		if !login.Admin {
			owner = connectionOwner{user: login.Principal.User, role: login.Principal.SigningRole()}
		}
		if !pc.admit(owner) {
			return false
		}
		w.Header().Del("Connection")
	}
	return true
}
