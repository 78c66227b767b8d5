package auth

import (
	"container/list"
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// PreAuthTimeout is how long a connection has to authenticate.
	LobbyTime = 10 * time.Second
	// defaultSlots is the default limit on unauthenticated connections.
	lobbySeats = 500
	// MaxHeaderBytes limits request headers, and so the memory of unauthenticated connections.
	MaxHeaderBytes = 64 << 10
)

// PreAuthLimiter limits a listener's unauthenticated connections and closes them after
// PreAuthTimeout. When all slots are taken, a new connection evicts one from the address with the
// most slots, preferring silent connections, then the oldest. Logins take milliseconds, so a
// connection flood does not lock out other clients. It is safe for concurrent use.
type Lobby struct {
	seats int

	mu     sync.Mutex
	guests list.List       // of *Slot, oldest first
	from   map[string]*int // slot count by address
}

// Slot is a connection's entry in a PreAuthLimiter.
type Seat struct {
	lobby *Lobby
	conn  net.Conn
	from  string
	late  *time.Timer

	// limiter.mu guards the fields below.
	at     *list.Element // nil once released
	peers  *int          // slot count of this address
	spoken bool
}

// NewPreAuthLimiter returns a limiter. If slots is 0, it is derived from the file descriptor limit,
// up to 500.
func NewLobby(seats int) *Lobby {
	if seats == 0 {
		seats = min(lobbySeats, spareFiles())
	}
	return &Lobby{seats: seats, from: map[string]*int{}}
}

// Acquire assigns c a slot. The caller must release it when closing c.
func (l *Lobby) Enter(c net.Conn) *Seat {
	s := &Seat{lobby: l, conn: c, from: network(c.RemoteAddr().String())}
	if out := l.sitDown(s); out != nil {
		out.conn.Close()
	}
	return s
}

// insert adds s and returns the evicted slot, if any.
func (l *Lobby) sitDown(s *Seat) (out *Seat) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.guests.Len() >= l.seats {
		out = l.weakest()
		out.leave()
	}
	if s.peers = l.from[s.from]; s.peers == nil {
		s.peers = new(int)
		l.from[s.from] = s.peers
	}
	*s.peers++
	s.at = l.guests.PushBack(s)
	s.late = time.AfterFunc(LobbyTime, func() {
		if s.Leave() {
			s.conn.Close()
		}
	})
	return out
}

// victim returns the slot to evict. The caller holds mu.
func (l *Lobby) weakest() *Seat {
	var out *Seat
	for e := l.guests.Front(); e != nil; e = e.Next() {
		s := e.Value.(*Seat)
		if out == nil || *s.peers > *out.peers || *s.peers == *out.peers && out.spoken && !s.spoken {
			out = s
		}
	}
	return out
}

// MarkActive records that the client has sent data.
func (s *Seat) Spoken() {
	s.lobby.mu.Lock()
	defer s.lobby.mu.Unlock()
	s.spoken = true
}

// Release frees the slot and reports whether it was still held.
func (s *Seat) Leave() bool {
	s.lobby.mu.Lock()
	defer s.lobby.mu.Unlock()
	return s.leave()
}

// releaseLocked is Release for a caller that holds limiter.mu.
func (s *Seat) leave() bool {
	if s.at == nil {
		return false
	}
	s.late.Stop()
	s.lobby.guests.Remove(s.at)
	s.at = nil
	if *s.peers--; *s.peers == 0 {
		delete(s.lobby.from, s.from)
	}
	return true
}

// Len returns the number of connections without credentials.
func (l *Lobby) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.guests.Len()
}

// Listener wraps inner so that connections hold a slot until they authenticate or close.
func (l *Lobby) Listener(inner net.Listener) net.Listener { return &lobbyListener{inner, l} }

type lobbyListener struct {
	net.Listener
	lobby *Lobby
}

// Accept implements net.Listener.
func (l *lobbyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &guest{Conn: c, seat: l.lobby.Enter(c)}, nil
}

// pendingConn is a connection that holds a slot until it authenticates.
type guest struct {
	net.Conn
	seat             *Seat
	spoken, admitted atomic.Bool
}

// Read implements net.Conn.
func (g *guest) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if n > 0 && !g.spoken.Swap(true) {
		g.seat.Spoken()
	}
	return n, err
}

// NetConn returns the connection as it was accepted.
func (g *guest) NetConn() net.Conn { return g.Conn }

// Close implements net.Conn.
func (g *guest) Close() error {
	g.seat.Leave()
	return g.Conn.Close()
}

func (g *guest) admit() {
	if !g.admitted.Swap(true) {
		g.seat.Leave()
	}
}

type guestKey struct{}

// ConnContext is the http.Server.ConnContext hook for a PreAuthLimiter's listener.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if g, ok := c.(*guest); ok {
		return context.WithValue(ctx, guestKey{}, g)
	}
	return ctx
}

// CloseUnauthenticated is middleware that disables keep-alive until a Gate authenticates the
// connection, so that idle connections hold no slot.
func Strangers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if g, ok := r.Context().Value(guestKey{}).(*guest); ok && !g.admitted.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// admitConn releases the connection's slot and re-enables keep-alive.
func welcome(w http.ResponseWriter, r *http.Request) {
	if g, ok := r.Context().Value(guestKey{}).(*guest); ok {
		g.admit()
		w.Header().Del("Connection")
	}
}
