package metering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var orders = &schema.Table{Name: "orders", Config: &schema.TableConfig{ServerTenant: "shop"}}

// log is a fake receiver of usage reports. It records each report as "number: hour table tenant
// queries". Setting away makes reports fail, to simulate an outage.
type log struct {
	away bool
	got  []string
}

func (l *log) propose(_ context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
	r := cmd.GetRecordUsage()
	for _, row := range r.Rows {
		l.got = append(l.got, fmt.Sprintf("%d: %s %s %s %d", r.Number, time.Unix(row.Start, 0).UTC().Format("02T15"),
			row.Table, row.Tenant, row.Counts.Queries))
	}
	if l.away {
		return nil, errors.New("no answer")
	}
	return &pb.ApplyResponse{}, nil
}

func (l *log) want(t *testing.T, reports ...string) {
	t.Helper()
	if !slices.Equal(l.got, reports) {
		t.Fatalf("got %q, want %q", l.got, reports)
	}
	l.got = nil
}

func TestReport(t *testing.T) {
	now := time.Date(2026, 5, 1, 8, 59, 0, 0, time.UTC)
	m, l := New(func() time.Time { return now }), &log{}
	query := func() { m.Add(orders, &pb.UsageCounts{Queries: 1}) }
	report := func(reports ...string) {
		t.Helper()
		if err := m.Report(t.Context(), l.propose); (err != nil) != l.away {
			t.Fatal(err)
		}
		l.want(t, reports...)
	}
	report() // no usage, no report

	query()
	query()
	l.away = true
	report("1: 01T08 orders shop 2")
	now = now.Add(time.Hour)
	query()
	report("1: 01T08 orders shop 2") // retried unchanged, because it may have been applied
	l.away = false
	report("1: 01T08 orders shop 2", "2: 01T09 orders shop 1")

	query()
	l.away = true
	report("3: 01T09 orders shop 1")
	query()
	now = now.Add(MaxDelay + time.Hour)
	report("3: 01T09 orders shop 1")
	l.away = false
	report("3: 01T09 orders shop 1") // usage older than MaxDelay was dropped
}

func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l := New(time.Now), &log{}
		ctx, stop := context.WithCancel(t.Context())
		go m.Run(ctx, l.propose, slog.New(slog.DiscardHandler))
		m.Add(&schema.Table{Name: "t"}, &pb.UsageCounts{Queries: 1})
		time.Sleep(Period)
		synctest.Wait()
		l.want(t, "1: 01T00 t DefaultTenant 1")
		m.Add(orders, &pb.UsageCounts{Queries: 5})
		stop()
		synctest.Wait()
		l.want(t, "2: 01T00 orders shop 5")
	})
}

func TestAddAllocatesNothing(t *testing.T) {
	m := New(func() time.Time { return time.Time{} })
	if n := testing.AllocsPerRun(100, func() { m.Add(orders, &pb.UsageCounts{Queries: 1}) }); n > 0 && !testutil.RaceEnabled {
		t.Errorf("%v allocations", n)
	}
}
