package auth

import (
	"context"
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

// ErrTooManyFailures is returned when a login would be throttled for longer than maxThrottleWait.
const ErrTooManyFailures = loginError("too many failed logins from this address: try again in a moment")

// Each wrong password adds a penalty time: userPenalty to the pair of user and client address, and
// addressPenalty to the address alone. Login attempts are delayed once the outstanding penalty
// exceeds throttleBurst.
const (
	userPenalty     = 50 * time.Millisecond
	addressPenalty  = 10 * time.Millisecond
	throttleBurst   = time.Second
	maxThrottleWait = 5 * time.Second
	// maxThrottleKeys is the map size at which expired entries are pruned.
	maxThrottleKeys = 4096
	// exemptionTTL is how long a successful login exempts a user from the penalty of the client
	// address. Many users may share the address of a proxy.
	exemptionTTL = 12 * time.Hour
)

// Throttle slows password guessing with leaky buckets per user and address, and per address. Wrong
// passwords add a time debt that later attempts wait out; correct ones are free. Other addresses
// are unaffected, and a user who recently logged in from the address waits only for failures on
// that user name. It is safe for concurrent use.
type Throttle struct {
	now  func() time.Time
	seed maphash.Seed

	mu sync.Mutex
	// debt holds, for each client address or pair of user and address, the time at which its
	// penalty for wrong passwords runs out.
	debt   map[throttleKey]time.Time
	exempt map[throttleKey]time.Time // when each user's exemption from the per-address penalty expires
}

// throttleKey is a hash of user and address, so that long names cannot exhaust memory.
type throttleKey uint64

func (th *Throttle) key(user, address string) throttleKey {
	return throttleKey(maphash.Comparable(th.seed, [2]string{user, address}))
}

// NewThrottle returns a Throttle. A nil clock means time.Now.
func NewThrottle(now func() time.Time) *Throttle {
	if now == nil {
		now = time.Now
	}
	return &Throttle{now: now, seed: maphash.MakeSeed(), debt: map[throttleKey]time.Time{}, exempt: map[throttleKey]time.Time{}}
}

// Wait blocks until an attempt from addr (host:port) may proceed. The caller must call done once
// with the outcome.
func (th *Throttle) Wait(ctx context.Context, user, addr string) (done func(right bool), err error) {
	costs := [...]time.Duration{userPenalty, addressPenalty}
	var charged [len(costs)]bool
	th.mu.Lock()
	now := th.now()
	keys, wait := th.delay(user, addr, now)
	if wait > maxThrottleWait {
		th.mu.Unlock()
		return nil, ErrTooManyFailures
	}
	for i, k := range keys {
		if charged[i] = th.debt[k].After(now); charged[i] {
			// Charge the penalty in advance, so that concurrent attempts wait progressively longer.
			// done refunds it if the password is correct.
			th.debt[k] = th.debt[k].Add(costs[i])
		}
	}
	th.mu.Unlock()
	done = func(right bool) {
		th.mu.Lock()
		defer th.mu.Unlock()
		if right {
			th.recordSuccess(keys[0])
		}
		for i, k := range keys {
			switch {
			case right && charged[i]:
				th.add(k, -costs[i])
			case !right && !charged[i]:
				th.add(k, costs[i])
			}
		}
	}
	if wait <= 0 {
		return done, nil
	}
	return done, retry.Wait(ctx, wait)
}

// Delays reports whether Wait would delay or reject an attempt from addr.
func (th *Throttle) Delays(user, addr string) bool {
	th.mu.Lock()
	defer th.mu.Unlock()
	if len(th.debt) == 0 {
		return false
	}
	_, wait := th.delay(user, addr, th.now())
	return wait > 0
}

// delay returns how long an attempt must wait, and the keys whose penalties apply to it: the user's at that
// address, and then the address's unless the user is exempt from it. The caller holds mu.
func (th *Throttle) delay(user, addr string, now time.Time) (keys []throttleKey, wait time.Duration) {
	from := network(addr)
	keys = []throttleKey{th.key(user, from)}
	if !th.exempt[keys[0]].After(now) {
		keys = append(keys, th.key("", from))
	}
	for _, k := range keys {
		if until := th.debt[k]; until.After(now) {
			wait = max(wait, until.Sub(now)-throttleBurst)
		}
	}
	return keys, wait
}

// add extends the wrong-password penalty of k by d, or shortens it if d is negative. The caller
// holds mu.
func (th *Throttle) add(k throttleKey, d time.Duration) {
	now := th.now()
	pruneExpired(th.debt, now)
	from := th.debt[k]
	if from.Before(now) {
		from = now
	}
	if until := from.Add(d); until.After(now) {
		th.debt[k] = until
	} else {
		delete(th.debt, k)
	}
}

// recordSuccess exempts a user who has logged in from the penalty of the client's address. If the
// map of exemptions is full, it is cleared first. The caller holds mu.
func (th *Throttle) recordSuccess(k throttleKey) {
	now := th.now()
	pruneExpired(th.exempt, now)
	if len(th.exempt) >= maxThrottleKeys {
		clear(th.exempt)
	}
	th.exempt[k] = now.Add(exemptionTTL)
}

// pruneExpired removes expired entries from a full map.
func pruneExpired(m map[throttleKey]time.Time, now time.Time) {
	if len(m) < maxThrottleKeys {
		return
	}
	for k, until := range m {
		if !until.After(now) {
			delete(m, k)
		}
	}
}

// network returns the unit of rate limiting: an IPv4 address or an IPv6 /64 prefix.
func network(addr string) string {
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		return addr
	}
	ip := ap.Addr().Unmap().WithZone("")
	if ip.Is6() {
		if half, err := ip.Prefix(64); err == nil {
			return half.String()
		}
	}
	return ip.String()
}
