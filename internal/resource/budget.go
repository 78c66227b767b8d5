package resource

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Budgets are what is left of quotas at one broker, which has an equal part of each. It is safe for concurrent use.
//
// What a query costs is known when it has run. So a balance fills at the rate of its allowance, up to the whole
// amount; queries are let in while it is positive, and may overdraw it. Then none is until it has filled again.
type Budgets struct {
	// Brokers returns how many there are; nil means one.
	Brokers func() int
	Now     func() time.Time

	mu       sync.Mutex // guards the fields below, and those of tabs
	balances map[account]*balance
	sweepAt  int // so many balances make the full ones go
}

// account is a share of a quota. One that was changed begins anew.
type account struct{ name, written, holder string }

type balance struct {
	quota   *Quota
	spent   Cost // and not filled again yet
	at      time.Time
	refused int64
}

// share returns this broker's part of all allowances.
func (b *Budgets) share() float64 {
	if b.Brokers == nil {
		return 1
	}
	return 1 / float64(max(b.Brokers(), 1))
}

// fill brings a balance up to now.
func (x *balance) fill(now time.Time, share float64) {
	passed := max(now.Sub(x.at), 0)
	for m, a := range x.quota.Allowances {
		if a.Amount > 0 {
			x.spent[m] = max(x.spent[m]-share*a.Amount*float64(passed)/float64(a.Per), 0)
		}
	}
	x.at = now
}

// wait returns how long it is until the balance lets a query in, and for want of what; false if it does now.
func (x *balance) wait(share float64) (time.Duration, Measure, bool) {
	for m, a := range x.quota.Allowances {
		over := x.spent[m] - share*a.Amount
		if Measure(m) == Queries {
			over = x.spent[m] + 1 - max(share*a.Amount, 1)
		}
		if a.Amount > 0 && over > 0 {
			return time.Duration(min(over/(share*a.Amount)*float64(a.Per), 1<<62)), Measure(m), true
		}
	}
	return 0, 0, false
}

// balanceOf returns a balance as it is now; mu is held.
func (b *Budgets) balanceOf(q *Quota, holder string) *balance {
	now, key := b.Now(), account{q.Name, q.Written, holder}
	x := b.balances[key]
	if x == nil {
		b.sweep(now)
		x = &balance{quota: q, at: now}
		b.balances[key] = x
	}
	x.fill(now, b.share())
	return x
}

// sweep forgets full balances when there are many: a new one is the same.
func (b *Budgets) sweep(now time.Time) {
	if b.balances == nil {
		b.balances = map[account]*balance{}
	}
	if len(b.balances) < max(b.sweepAt, 1024) {
		return
	}
	for key, x := range b.balances {
		if x.fill(now, b.share()); x.spent == (Cost{}) {
			delete(b.balances, key)
		}
	}
	b.sweepAt = 2 * len(b.balances)
}

// Tab charges one statement to the quotas of its user. It is safe for concurrent use; a nil Tab bounds nothing.
type Tab struct {
	b      *Budgets
	payer  Payer
	quotas []*Quota
	in     []account // that have let the statement in
}

// Open returns the tab of a statement, nil where no quota is about its user.
func (b *Budgets) Open(r *Rules, p Payer) *Tab {
	var quotas []*Quota
	for _, q := range r.Quotas {
		if q.binds(p) {
			quotas = append(quotas, q)
		}
	}
	if quotas == nil {
		return nil
	}
	return &Tab{b: b, payer: p, quotas: quotas}
}

// Memory returns the least of a bound and those of the quotas that name no table or tenant, or have let the
// statement in; 0 is no bound.
func (t *Tab) Memory(bound int64) int64 {
	if t == nil {
		return bound
	}
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	for _, q := range t.quotas {
		holds := q.table+q.tenant == "" || slices.ContainsFunc(t.in, func(a account) bool { return a.name == q.Name })
		if holds && q.Memory > 0 && (bound == 0 || q.Memory < bound) {
			bound = q.Memory
		}
	}
	return bound
}

// Admit lets the statement read a table, or refuses it. It counts as one query in each quota, whatever it reads.
func (t *Tab) Admit(at Place) error {
	if t == nil {
		return nil
	}
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	var entered []account
	for _, q := range t.quotas {
		key := account{q.Name, q.Written, q.holder(t.payer, at)}
		if !q.covers(at) || slices.Contains(t.in, key) {
			continue
		}
		x := t.b.balanceOf(q, key.holder)
		if wait, m, must := x.wait(t.b.share()); must {
			x.refused++
			return usedUp(q, m, wait)
		}
		entered = append(entered, key)
	}
	t.in = append(t.in, entered...)
	for _, q := range t.quotas {
		if holder := q.holder(t.payer, at); slices.Contains(entered, account{q.Name, q.Written, holder}) {
			t.b.balanceOf(q, holder).add(Cost{Queries: 1})
		}
	}
	return nil
}

func (x *balance) add(c Cost) {
	for m, a := range x.quota.Allowances {
		if a.Amount > 0 {
			x.spent[m] += c[m]
		}
	}
}

func usedUp(q *Quota, m Measure, wait time.Duration) error {
	err := sqlerr.New(sqlerr.ConfigLimitExceeded, "quota %q exceeded: %s=%s", q.Name, m, q.Allowances[m].Written).
		WithHint("Try again in %s. See system.quotas for the remaining allowance. The quota is defined by cluster setting %s%s.", (wait + time.Millisecond).Round(time.Millisecond), QuotaPrefix, q.Name)
	err.Err = sqlerr.ErrQuota
	return err
}

// Charge takes what reading a table has cost from the quotas about it.
func (t *Tab) Charge(at Place, c Cost) {
	if t == nil {
		return
	}
	t.b.mu.Lock()
	defer t.b.mu.Unlock()
	for _, q := range t.quotas {
		if q.covers(at) {
			t.b.balanceOf(q, q.holder(t.payer, at)).add(c)
		}
	}
}

// Standing is where a share of a quota stands in one measure, at this broker.
type Standing struct {
	Quota   *Quota
	Holder  string
	Measure Measure
	// Left is negative where the share is overdrawn.
	Allowed, Left float64
	Refused       int64 // statements, for want of any measure
}

// Standings returns those of the quotas that there are now, as far as they were used.
func (b *Budgets) Standings(r *Rules) (out []Standing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, x := range b.balances {
		if r == nil || !slices.ContainsFunc(r.Quotas, func(q *Quota) bool { return q.Name == key.name && q.Written == key.written }) {
			continue
		}
		x.fill(b.Now(), b.share())
		for m, a := range x.quota.Allowances {
			if allowed := a.Amount * b.share(); allowed > 0 {
				out = append(out, Standing{x.quota, key.holder, Measure(m), allowed, allowed - x.spent[m], x.refused})
			}
		}
	}
	slices.SortFunc(out, func(a, b Standing) int {
		return cmp.Or(cmp.Compare(a.Quota.Name, b.Quota.Name), cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.Measure, b.Measure))
	})
	return out
}

// PerUser tells that each user has a share of his own.
func (q *Quota) PerUser() bool { return q.each == "user" }
