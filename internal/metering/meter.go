// Package metering counts what the work of a process costs each table and user, and hands it to the
// controllers, which keep it by the hour (system.usage). It knows nothing of prices.
package metering

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// Period is how often a process tells what it has counted, and so how much kill -9 loses.
	Period = time.Minute
	// firstPeriod lets somebody who has just started a store see figures soon.
	firstPeriod = Period / 4
	// MaxDelay is how long counts wait for controllers that do not take them.
	MaxDelay = 24 * time.Hour
	// sendTimeout bounds a report, lastTimeout that of a process which stops.
	sendTimeout = 15 * time.Second
	lastTimeout = 5 * time.Second
)

// Account says to whom work is charged.
type Account struct {
	resource.Place
	// User is "" for work that no statement asked for.
	User string
}

// Of returns the account of a table.
func Of(t *schema.Table) Account { return Account{Place: PlaceOf(t)} }

// PlaceOf returns the name of a table, which the halves of a hybrid one share, and the tenant of its servers.
func PlaceOf(t *schema.Table) resource.Place {
	a := resource.Place{Table: t.Name, Tenant: schema.DefaultTenant}
	if t.Config != nil {
		a.Tenant = cmp.Or(t.Config.ServerTenant, a.Tenant)
	}
	return a
}

// Row returns the counts of an account in the hour of a time.
func (a Account) Row(at time.Time, c *pb.UsageCounts) *pb.UsageRow {
	return &pb.UsageRow{Start: api.UsageStart(pb.UsageSpan_USAGE_HOUR, at.Unix()), Table: a.Table, Tenant: a.Tenant, User: a.User, Counts: c}
}

// Propose brings a command into the cluster's log.
type Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)

// Meter adds up counts until they are reported. Add is safe for concurrent use, also on a nil
// Meter, which counts nothing; Report and Run belong to one goroutine.
//
// Reports are numbered, and one whose answer was lost is sent again as it was: the state takes
// each number of a source once.
type Meter struct {
	now    func() time.Time
	source string
	number uint64
	unsent *pb.RecordUsage

	mu     sync.Mutex // guards counts
	counts map[slot]*pb.UsageRow
}

// slot is an account in an hour, in seconds since 1970.
type slot struct {
	Account
	hour int64
}

// New returns a Meter that has counted nothing.
func New(now func() time.Time) *Meter {
	return &Meter{now: now, source: rand.Text(), counts: map[slot]*pb.UsageRow{}}
}

// Add charges work to a table; without one it does nothing. It does not keep c.
func (m *Meter) Add(t *schema.Table, c *pb.UsageCounts) { m.AddFor(t, resource.Payer{}, c) }

// AddFor is Add for work that a user has asked for. It may keep the roles.
func (m *Meter) AddFor(t *schema.Table, p resource.Payer, c *pb.UsageCounts) {
	if m == nil || t == nil {
		return
	}
	at := slot{Account{PlaceOf(t), p.User}, api.UsageStart(pb.UsageSpan_USAGE_HOUR, m.now().Unix())}
	m.mu.Lock()
	defer m.mu.Unlock()
	sum := m.counts[at]
	if sum == nil {
		sum = at.Row(time.Unix(at.hour, 0), &pb.UsageCounts{})
		m.counts[at] = sum
	}
	api.AddUsage(sum.Counts, c)
	sum.Roles = api.JoinRoles(sum.Roles, p.Roles)
}

// Report hands on all that was counted. After an error the next call does.
func (m *Meter) Report(ctx context.Context, propose Propose) error {
	if err := m.send(ctx, propose); err != nil {
		m.forgetBefore(m.now().Add(-MaxDelay))
		return err
	}
	m.cut()
	return m.send(ctx, propose)
}

func (m *Meter) send(ctx context.Context, propose Propose) error {
	if m.unsent == nil {
		return nil
	}
	_, err := propose(ctx, &pb.Command{Body: &pb.Command_RecordUsage{RecordUsage: m.unsent}})
	if err == nil {
		m.unsent = nil
	}
	return err
}

// cut makes the next report of the counts, if there are any.
func (m *Meter) cut() {
	m.mu.Lock()
	counts := m.counts
	m.counts = map[slot]*pb.UsageRow{}
	m.mu.Unlock()
	if len(counts) == 0 {
		return
	}
	m.number++
	m.unsent = &pb.RecordUsage{Source: m.source, Number: m.number}
	for _, row := range counts {
		m.unsent.Rows = append(m.unsent.Rows, row)
	}
}

func (m *Meter) forgetBefore(t time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for at := range m.counts {
		if at.hour < t.Unix() {
			delete(m.counts, at)
		}
	}
}

// Run reports every Period until ctx ends, and once more then.
func (m *Meter) Run(ctx context.Context, propose Propose, log *slog.Logger) {
	report := func(ctx context.Context, limit time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := m.Report(ctx, propose); err != nil {
			log.Debug("could not report table usage to the controllers", "err", err) // health tells that they are away
		}
	}
	for wait := firstPeriod; ; wait = min(2*wait, Period) {
		select {
		case <-time.After(wait):
			report(ctx, sendTimeout)
		case <-ctx.Done():
			report(context.WithoutCancel(ctx), lastTimeout)
			return
		}
	}
}

// StoredOf returns a table with its owner, as quotas of storage see it.
func StoredOf(t *schema.Table, m *access.Model, bytes int64) resource.Stored {
	s := resource.Stored{Place: PlaceOf(t), Bytes: bytes}
	if owner := m.Owner(t.ID); owner != "" {
		s.Owner = resource.Payer{User: owner, Roles: m.OfRole(owner).Roles()}
	}
	return s
}
