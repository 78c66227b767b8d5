package obs

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// A message is logged at most maxClientRecords times per user in each logWindow.
const (
	maxClientRecords = 300
	logWindow        = time.Minute
)

// rateLimitHandler limits the records that clients cause, so that a client can neither fill the disk nor
// push other users' records out of a rotated log. It recognizes such a record by an attribute: "user" or
// "by" names the user, and "remote" alone marks a client that has not logged in. Debug records are exempt.
type rateLimitHandler struct {
	slog.Handler
	counts *recordCounts
}

// recordCounts counts the records of the current window.
type recordCounts struct {
	mu     sync.Mutex
	until  time.Time
	byKind map[recordKind]int
}

type recordKind struct{ message, user string }

// Handle implements slog.Handler. It replaces the first record above the limit with a warning.
func (h rateLimitHandler) Handle(ctx context.Context, r slog.Record) error {
	kind, fromClient := recordKind{message: r.Message}, false
	for a := range r.Attrs {
		switch a.Key {
		case "user", "by":
			kind.user, fromClient = a.Value.String(), true
		case "remote":
			fromClient = true
		}
	}
	if !fromClient || r.Level < slog.LevelInfo {
		return h.Handler.Handle(ctx, r)
	}
	switch n, until := h.counts.add(kind, r.Time); {
	case n > maxClientRecords+1:
		return nil
	case n > maxClientRecords:
		r = slog.NewRecord(r.Time, max(r.Level, slog.LevelWarn), "suppressing frequent log records", r.PC)
		r.Add("message", kind.message, "user", kind.user, "until", until)
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h rateLimitHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return rateLimitHandler{h.Handler.WithAttrs(attrs), h.counts}
}

// WithGroup implements slog.Handler.
func (h rateLimitHandler) WithGroup(name string) slog.Handler {
	return rateLimitHandler{h.Handler.WithGroup(name), h.counts}
}

// add counts a record. It returns the number of such records in the window, and the window's end.
func (c *recordCounts) add(kind recordKind, now time.Time) (n int, until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !now.Before(c.until) {
		c.until, c.byKind = now.Add(logWindow), map[recordKind]int{}
	}
	c.byKind[kind]++
	return c.byKind[kind], c.until
}
