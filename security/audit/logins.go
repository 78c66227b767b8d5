package audit

import (
	"net"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/security/auth"
)

// Unauthenticated clients could flood the log, so rejections are rate-limited. In each window a
// process logs at most perWindow of them individually, and at most perClient per user and address.
// The rest are summarized: one count each for maxSummaries clients, and one for all others.
const (
	window       = time.Minute
	perClient    = 5
	perWindow    = 60
	maxSummaries = 20
)

// HTTP authenticates every request, so requests from one user and address count as one login for
// httpLoginTTL. At most maxClients are tracked.
const (
	httpLoginTTL = 10 * time.Minute
	maxClients   = 10_000
)

type clientKey struct {
	kind       Kind
	user, host string
	method     auth.Method // authentication method of a successful login; otherwise empty
}

func clientKeyOf(e *Entry) clientKey {
	host, _, err := net.SplitHostPort(e.Client)
	if err != nil {
		host = e.Client
	}
	return clientKey{kind: e.Kind, user: Clip(e.User, maxName), host: host}
}

// loginTracker holds the state for rate-limiting and deduplicating login entries.
type loginTracker struct {
	mu      sync.Mutex // guards the fields below
	seen    map[clientKey]time.Time
	timer   *time.Timer // ends the rate-limit window; nil if no window is open
	written map[clientKey]int
	total   int
	sums    map[clientKey]int64
}

// RecordRejection records a failed login or unauthorized request. Unless the policy is buffered or
// the entry is rate-limited, it waits like AddSync.
func (r *Recorder) RecordRejection(e Entry) { r.recordRejection(e, true) }

func (r *Recorder) recordRejection(e Entry, wait bool) {
	p := r.Policy()
	if p == nil || !r.logIndividually(clientKeyOf(&e)) {
		return
	}
	if e.Outcome = Denied; p.Buffered || !wait {
		r.Add(e)
		return
	}
	_ = r.AddSync(e) // the request is rejected whether or not its audit entry could be written
}

// logIndividually reports whether a rejection gets its own entry, and counts it otherwise.
func (r *Recorder) logIndividually(v clientKey) bool {
	t := &r.logins
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer == nil {
		t.timer, t.written, t.total, t.sums = time.AfterFunc(window, r.flushWindow), map[clientKey]int{}, 0, map[clientKey]int64{}
	}
	if t.total < perWindow && t.written[v] < perClient {
		t.total++
		t.written[v]++
		return true
	}
	if t.sums[v] == 0 && len(t.sums) >= maxSummaries {
		v = clientKey{kind: Login}
	}
	t.sums[v]++
	return false
}

// flushWindow ends the rate-limit window and logs the counts of the rejections that were suppressed
// in it.
func (r *Recorder) flushWindow() {
	t := &r.logins
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer == nil {
		return
	}
	t.timer.Stop()
	for v, n := range t.sums {
		r.Add(Entry{Kind: v.kind, Action: "more refusals", Outcome: Denied, User: v.user, Client: v.host, Count: n, Detail: "within a minute"})
	}
	t.timer, t.written, t.sums = nil, nil, nil
}

// Attempt records a login attempt. If Attempt returns an error, the caller must reject the login.
// If wait is false, the entry is only queued, regardless of the policy.
func (r *Recorder) Attempt(a auth.Attempt, wait bool) error {
	p := r.Policy()
	if p == nil {
		return nil
	}
	e := Entry{Kind: Login, Action: a.Protocol, Outcome: OK, User: a.User, Client: a.Addr, Detail: string(a.Method)}
	// An emergency login is always recorded, and is never rejected because of an audit failure.
	emergency := a.Method == auth.ByEmergency
	switch {
	case a.Ended:
		e.Action, e.Outcome, e.Detail = "session ended", Denied, a.Err.Error()
		r.Add(e)
		return nil
	case a.Err != nil:
		e.Detail = strings.TrimPrefix(e.Detail+": "+a.Err.Error(), ": ")
		r.recordRejection(e, wait)
		return nil
	case !emergency && !p.Records(Login, a.User):
		return nil
	}
	v := clientKeyOf(&e)
	v.method = a.Method
	if a.Protocol == "http" && r.logins.seenRecently(v) {
		return nil
	}
	if !wait || !p.IsSynchronous(Login) {
		r.Add(e)
	} else if emergency {
		_ = r.AddSync(e)
	} else if err := r.Require(e); err != nil {
		return err
	}
	if a.Protocol == "http" {
		r.logins.remember(v)
	}
	return nil
}

func (t *loginTracker) seenRecently(v clientKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, ok := t.seen[v]
	return ok && time.Since(at) < httpLoginTTL
}

func (t *loginTracker) remember(v clientKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seen == nil || len(t.seen) >= maxClients {
		t.seen = map[clientKey]time.Time{}
	}
	t.seen[v] = time.Now()
}
