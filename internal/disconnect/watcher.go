// Package disconnect notices that a client has left while the server works on its request. A server does not read
// during that time, and may write nothing until the end. Without a separate check, the work could therefore
// continue for hours and keep its locks.
package disconnect

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"
)

const checkInterval = time.Second

// Watcher polls a connection between Start and Stop. It is safe for concurrent use, and nil does nothing.
type Watcher struct {
	timer   *time.Timer
	started atomic.Bool
}

// NewWatcher returns a Watcher that calls onClose, on another goroutine, when the peer has closed c. It unwraps c
// through NetConn methods, and returns nil if it finds no socket.
func NewWatcher(c net.Conn, onClose func()) *Watcher {
	if wrapper, ok := c.(interface{ NetConn() net.Conn }); ok {
		return NewWatcher(wrapper.NetConn(), onClose)
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	w := &Watcher{}
	w.timer = time.AfterFunc(time.Hour, func() {
		switch {
		case !w.started.Load():
		case isClosedByPeer(socket):
			onClose()
		default:
			w.timer.Reset(checkInterval)
		}
	})
	w.timer.Stop()
	return w
}

// Start begins to poll.
func (w *Watcher) Start() {
	if w != nil {
		w.started.Store(true)
		w.timer.Reset(checkInterval)
	}
}

// Stop ends the polling.
func (w *Watcher) Stop() {
	if w != nil {
		w.started.Store(false)
		w.timer.Stop()
	}
}

type watcherKey struct{}

// ConnContext is the http.Server.ConnContext hook that CancelRequests needs.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	return context.WithValue(ctx, watcherKey{}, NewWatcher(c, cancel))
}

// CancelRequests is middleware that cancels an HTTP/1 request whose client has left. net/http does that too, but it
// stops watching once the client has sent one more byte.
func CancelRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		watcher, _ := r.Context().Value(watcherKey{}).(*Watcher)
		watcher.Start()
		defer watcher.Stop()
		next.ServeHTTP(w, r)
	})
}
