package resource

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// QuotaLimiter enforces rate quotas on one broker, which gets an equal share of each. It is safe
// for concurrent use.
//
// Each balance is a token bucket that refills at the allowance's rate, up to its amount. A query's
// cost is known only afterwards, so a query may overdraw the bucket. Later queries are rejected
// until it has refilled.
type QuotaLimiter struct {
	// Brokers returns the number of brokers; nil means one.
	Brokers func() int
	// Now is the clock that refills the token buckets. The rest of this package uses package time.
	Now func() time.Time

	mu       sync.Mutex // guards the fields below and QuotaCharge.in
	balances map[balanceKey]*balance
	sweepAt  int // full token buckets are evicted when balances reaches this size
}

// balanceKey identifies a token bucket by the quota's name, its definition, and the user, table or
// tenant that is charged. Because the definition is part of the key, editing a quota resets its
// usage.
type balanceKey struct{ name, written, holder string }

type balance struct {
	quota    *Quota
	spent    Cost // tokens consumed and not yet refilled
	at       time.Time
	rejected int64
}

// share returns the fraction of each quota that this broker may use. Quotas are divided equally
// among the brokers.
func (l *QuotaLimiter) share() float64 {
	if l.Brokers == nil {
		return 1
	}
	return 1 / float64(max(l.Brokers(), 1))
}

// fill refills the bucket up to now.
func (b *balance) fill(now time.Time, share float64) {
	passed := max(now.Sub(b.at), 0)
	for m, a := range b.quota.Allowances {
		if a.Amount > 0 {
			b.spent[m] = max(b.spent[m]-share*a.Amount*float64(passed)/float64(a.Per), 0)
		}
	}
	b.at = now
}

// wait returns the time until a query would be admitted and the exhausted measure, or false if a
// query is admitted now.
func (b *balance) wait(share float64) (time.Duration, Measure, bool) {
	for m, a := range b.quota.Allowances {
		over := b.spent[m] - share*a.Amount
		if Measure(m) == Queries {
			over = b.spent[m] + 1 - max(share*a.Amount, 1)
		}
		if a.Amount > 0 && over > 0 {
			return time.Duration(min(over/(share*a.Amount)*float64(a.Per), 1<<62)), Measure(m), true
		}
	}
	return 0, 0, false
}

// balanceOf returns a refilled bucket, creating it if needed. mu is held.
func (l *QuotaLimiter) balanceOf(q *Quota, holder string) *balance {
	now, key := l.Now(), balanceKey{q.Name, q.Written, holder}
	b := l.balances[key]
	if b == nil {
		l.sweep(now)
		b = &balance{quota: q, at: now}
		l.balances[key] = b
	}
	b.fill(now, l.share())
	return b
}

// sweep evicts full buckets, which are equivalent to new ones, once there are many.
func (l *QuotaLimiter) sweep(now time.Time) {
	if l.balances == nil {
		l.balances = map[balanceKey]*balance{}
	}
	if len(l.balances) < max(l.sweepAt, 1024) {
		return
	}
	for key, b := range l.balances {
		if b.fill(now, l.share()); b.spent == (Cost{}) {
			delete(l.balances, key)
		}
	}
	l.sweepAt = 2 * len(l.balances)
}

// QuotaCharge charges one statement to its user's quotas. It is safe for concurrent use, and nil
// imposes no limit.
type QuotaCharge struct {
	l         *QuotaLimiter
	principal Principal
	quotas    []*Quota
	in        []balanceKey // token buckets that have already admitted the statement
}

// Open returns a statement's QuotaCharge, or nil if no quota applies to p.
func (l *QuotaLimiter) Open(r *Rules, p Principal) *QuotaCharge {
	var quotas []*Quota
	for _, q := range r.Quotas {
		if q.appliesToUser(p) {
			quotas = append(quotas, q)
		}
	}
	if quotas == nil {
		return nil
	}
	return &QuotaCharge{l: l, principal: p, quotas: quotas}
}

// Memory returns the statement's memory limit in bytes: the smallest of bound and the limits of the
// applicable quotas, where 0 means unlimited. A quota that names a table or tenant counts only
// after Admit has been called for a matching table.
func (qc *QuotaCharge) Memory(bound int64) int64 {
	if qc == nil {
		return bound
	}
	qc.l.mu.Lock()
	defer qc.l.mu.Unlock()
	for _, q := range qc.quotas {
		holds := q.table+q.tenant == "" || slices.ContainsFunc(qc.in, func(a balanceKey) bool { return a.name == q.Name })
		if holds && q.Memory > 0 && (bound == 0 || q.Memory < bound) {
			bound = q.Memory
		}
	}
	return bound
}

// Admit checks the quotas that cover a table that the statement reads, and returns an error if one
// is exhausted. It charges one query to each token bucket, at most once per statement.
func (qc *QuotaCharge) Admit(at TableRef) error {
	if qc == nil {
		return nil
	}
	qc.l.mu.Lock()
	defer qc.l.mu.Unlock()
	var entered []balanceKey
	for _, q := range qc.quotas {
		key := balanceKey{q.Name, q.Written, q.holder(qc.principal, at)}
		if !q.covers(at) || slices.Contains(qc.in, key) {
			continue
		}
		b := qc.l.balanceOf(q, key.holder)
		if wait, m, must := b.wait(qc.l.share()); must {
			b.rejected++
			return quotaExceeded(q, m, wait)
		}
		entered = append(entered, key)
	}
	qc.in = append(qc.in, entered...)
	for _, q := range qc.quotas {
		if holder := q.holder(qc.principal, at); slices.Contains(entered, balanceKey{q.Name, q.Written, holder}) {
			qc.l.balanceOf(q, holder).add(Cost{Queries: 1})
		}
	}
	return nil
}

func (b *balance) add(c Cost) {
	for m, a := range b.quota.Allowances {
		if a.Amount > 0 {
			b.spent[m] += c[m]
		}
	}
}

func quotaExceeded(q *Quota, m Measure, wait time.Duration) error {
	// The exact time would reveal the work of earlier queries, which can depend on values that a policy hides.
	step := time.Millisecond
	if m != Queries {
		step = max(q.Allowances[m].Per/10, step)
	}
	return sqlerr.QuotaExceeded("quota %q exceeded: %s=%s", q.Name, m, q.Allowances[m].Written).
		WithHint("Try again in %s. The quota is defined by cluster setting %s%s.",
			wait.Round(time.Millisecond).Truncate(step)+step, QuotaPrefix, q.Name)
}

// Charge deducts the cost of reading a table from the matching quotas.
func (qc *QuotaCharge) Charge(at TableRef, c Cost) {
	if qc == nil {
		return
	}
	qc.l.mu.Lock()
	defer qc.l.mu.Unlock()
	for _, q := range qc.quotas {
		if q.covers(at) {
			qc.l.balanceOf(q, q.holder(qc.principal, at)).add(c)
		}
	}
}

// QuotaStatus is the state of one token bucket on this broker for one measure. Holder is the user,
// table or tenant that the bucket belongs to, or "" if it is shared.
type QuotaStatus struct {
	Quota   *Quota
	Holder  string
	Measure Measure
	// Allowed is this broker's share of the quota, and Left the unused part. Left is negative if
	// the share is overdrawn.
	Allowed, Left float64
	Rejected      int64 // statements that the quota rejected, for any of its measures
}

// Statuses returns the balances of the quotas in r that have been used.
func (l *QuotaLimiter) Statuses(r *Rules) (out []QuotaStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, b := range l.balances {
		if r == nil || !slices.ContainsFunc(r.Quotas, func(q *Quota) bool { return q.Name == key.name && q.Written == key.written }) {
			continue
		}
		b.fill(l.Now(), l.share())
		for m, a := range b.quota.Allowances {
			if allowed := a.Amount * l.share(); allowed > 0 {
				out = append(out, QuotaStatus{b.quota, key.holder, Measure(m), allowed, allowed - b.spent[m], b.rejected})
			}
		}
	}
	slices.SortFunc(out, func(a, b QuotaStatus) int {
		return cmp.Or(cmp.Compare(a.Quota.Name, b.Quota.Name), cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.Measure, b.Measure))
	})
	return out
}

// PerUser reports whether each user has a separate allowance.
func (q *Quota) PerUser() bool { return q.each == "user" }
