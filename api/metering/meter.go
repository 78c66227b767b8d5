// Package metering measures a process's resource usage per table and user, and reports it to the
// controllers, which store it per hour (system.usage). It does not compute prices.
package metering

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

const (
	// Period is the interval between reports, and therefore the most usage that a crash can lose.
	Period = time.Minute
	// firstPeriod is shorter so that usage appears soon after a process starts.
	firstPeriod = Period / 4
	// MaxDelay is how long usage is buffered while the controllers do not accept reports.
	MaxDelay = 24 * time.Hour
	// sendTimeout limits a regular report, and lastTimeout the final report at shutdown.
	sendTimeout = 15 * time.Second
	lastTimeout = 5 * time.Second
)

// Account identifies the table, tenant and user that work is charged to.
type Account struct {
	resource.TableRef
	// User is "" for work that does not belong to a statement, such as ingestion.
	User string
}

// Of returns the account of a table.
func Of(t *schema.Table) Account { return Account{TableRef: TableRefOf(t)} }

// TableRefOf returns a table's name and server tenant. The OFFLINE and REALTIME tables of a hybrid
// table share one name.
func TableRefOf(t *schema.Table) resource.TableRef {
	a := resource.TableRef{Table: t.Name, Tenant: schema.DefaultTenant}
	if t.Config != nil {
		a.Tenant = cmp.Or(t.Config.ServerTenant, a.Tenant)
	}
	return a
}

// Row returns a usage row that charges c to the account in the hour that contains at.
func (a Account) Row(at time.Time, c *pb.UsageCounts) *pb.UsageRow {
	return &pb.UsageRow{Start: clusterstate.UsageStart(pb.UsageSpan_USAGE_HOUR, at.Unix()), Table: a.Table, Tenant: a.Tenant, User: a.User, Counts: c}
}

// Propose appends a command to the controllers' Raft log.
type Propose func(context.Context, *pb.Command) (*pb.ApplyResponse, error)

// Meter accumulates usage until it is reported. Add is safe for concurrent use and is a no-op on a
// nil Meter. Report and Run must be called from a single goroutine.
//
// Reports are numbered, and an unacknowledged report is retried unchanged. The controllers
// deduplicate by source and number, so a retry is never counted twice.
type Meter struct {
	now    func() time.Time
	source string
	number uint64
	unsent *pb.RecordUsage

	mu     sync.Mutex // guards counts
	counts map[slot]*pb.UsageRow
}

// slot identifies the counts of one account in one hour. The hour is a Unix time in seconds.
type slot struct {
	Account
	hour int64
}

// New returns an empty Meter.
func New(now func() time.Time) *Meter {
	return &Meter{now: now, source: rand.Text(), counts: map[slot]*pb.UsageRow{}}
}

// Add charges work to table t, or does nothing if t is nil. It does not retain c.
func (m *Meter) Add(t *schema.Table, c *pb.UsageCounts) { m.AddFor(t, resource.Principal{}, c) }

// AddFor is like Add, but also charges the work to a user. It may retain p.Roles.
func (m *Meter) AddFor(t *schema.Table, p resource.Principal, c *pb.UsageCounts) {
	if m == nil || t == nil {
		return
	}
	at := slot{Account{TableRefOf(t), p.User}, clusterstate.UsageStart(pb.UsageSpan_USAGE_HOUR, m.now().Unix())}
	m.mu.Lock()
	defer m.mu.Unlock()
	sum := m.counts[at]
	if sum == nil {
		sum = at.Row(time.Unix(at.hour, 0), &pb.UsageCounts{})
		m.counts[at] = sum
	}
	clusterstate.AddUsage(sum.Counts, c)
	sum.Roles = clusterstate.JoinRoles(sum.Roles, p.Roles)
}

// Report sends the accumulated usage to the controllers. If it fails, the next call retries.
func (m *Meter) Report(ctx context.Context, propose Propose) error {
	if err := m.send(ctx, propose); err != nil {
		m.dropBefore(m.now().Add(-MaxDelay))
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

// cut moves the accumulated counts, if there are any, into the next report.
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

func (m *Meter) dropBefore(t time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for at := range m.counts {
		if at.hour < t.Unix() {
			delete(m.counts, at)
		}
	}
}

// Run reports every Period until ctx is canceled, and then sends a final report.
func (m *Meter) Run(ctx context.Context, propose Propose, log *slog.Logger) {
	report := func(ctx context.Context, limit time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := m.Report(ctx, propose); err != nil {
			// Debug level is enough, because /health already reports unreachable controllers.
			log.Debug("could not report table usage to the controllers", "err", err)
		}
	}
	backoff := retry.Backoff{Min: firstPeriod, Max: Period}
	for retry.Sleep(ctx, backoff.Next()) {
		report(ctx, sendTimeout)
	}
	report(context.WithoutCancel(ctx), lastTimeout)
}

// StoredOf describes a table for storage quota checks: its name and tenant, its size in bytes, and
// its owner with the owner's roles.
func StoredOf(t *schema.Table, m *access.Model, bytes int64) resource.Stored {
	s := resource.Stored{TableRef: TableRefOf(t), Bytes: bytes}
	if owner := m.Owner(t.ID); owner != "" {
		s.Owner = resource.Principal{User: owner, Roles: m.OfRole(owner).Roles()}
	}
	return s
}
