package workload

import (
	"context"
	"testing"
	"time"
)

// cannedCluster responds to every statement with the same rows.
type cannedCluster struct {
	Cluster
	rows [][]int64
}

func (c *cannedCluster) Connect(context.Context, int) (Conn, error) { return c, nil }
func (c *cannedCluster) CreateTopic(string, int) string             { return "" }
func (c *cannedCluster) Close()                                     {}

func (c *cannedCluster) Exec(context.Context, string) (Result, error) {
	return Result{Rows: c.rows}, nil
}

// bankRows builds a correct result for the query of the bank workload, lets change modify it, and
// returns it. The result has one row per account, in order, followed by the materialized view's
// only row.
func bankRows(change func(rows [][]int64)) [][]int64 {
	var rows [][]int64
	for id := range int64(2 * accountsPerTable) {
		rows = append(rows, []int64{id, openingBalance, 0})
	}
	rows = append(rows, []int64{-1, accountsPerTable * openingBalance, accountsPerTable})
	change(rows)
	return rows
}

// TestCheckers gives each checker a correct result and then a wrong one.
func TestCheckers(t *testing.T) {
	earlier := time.Now().Add(-time.Second)
	newTestEvents := func() workload {
		w := newEvents(&cannedCluster{}, Config{Brokers: 1})
		w.produced[0] = 4
		return w
	}
	newTestDevices := func() workload {
		w := newDevices(&cannedCluster{}, Config{Brokers: 1})
		w.produced[0] = 4
		return w
	}
	newLedger := func() workload {
		return &ledger{batches: []ledgerBatch{{rows: 2, confirmed: earlier}, {rows: 1}, {rows: 1, aborted: true}}}
	}
	newCounters := func() workload {
		cs := &counters{}
		cs.keys[0].attempts, cs.keys[0].acks = 3, []time.Time{earlier, earlier}
		return cs
	}
	newTestMeters := func() workload {
		w := newMeters(&cannedCluster{}, Config{Brokers: 1})
		w.produced[0] = 4
		return w
	}
	newTestStock := func() workload {
		return &stock{rows: 2, revisions: [][]stockRevision{{{mayCommit: true}, {mayCommit: true, acked: earlier}, {}}}}
	}
	drawn := &tickets{}
	drawn.drawn.Store(ticket{series: 0, number: 2}, earlier)
	someErased := &people{all: []*person{{inserted: earlier}, {inserted: earlier, doomed: true, erased: earlier}}}
	deletedRow, droppedTable := &queue{}, &migrations{}
	deletedRow.deleted.Store(int64(1), earlier)
	droppedTable.dropped.Store(int64(1), earlier)
	type rows = [][]int64
	balanced := bankRows(func(rows) {})
	for _, tc := range []struct {
		name         string
		workload     workload
		right, wrong rows
	}{
		{"duplicate record", newTestEvents(), rows{{0, 3, 3, 6}}, rows{{0, 4, 3, 9}}},
		{"duplicate that hides a lost record", newTestEvents(), rows{{0, 3, 3, 6}}, rows{{0, 3, 3, 7}}},
		{"count goes back", newTestEvents(), rows{{0, 3, 3, 6}}, rows{{0, 2, 2, 3}}},
		{"partition disappears", newTestEvents(), rows{{0, 3, 3, 6}}, nil},
		{"record from nowhere", newTestEvents(), rows{{0, 3, 3, 6}}, rows{{0, 5, 5, 15}}},
		{"duplicate upsert key", newTestDevices(), rows{{1, 1}}, rows{{1, 1}, {1, 1}}},
		{"missing upsert key", newTestDevices(), rows{{1, 1}}, rows{{2, 2}}},
		{"acknowledged batch is lost", newLedger(), rows{{0, 2, 3}}, nil},
		{"partial batch", newLedger(), rows{{0, 2, 3}}, rows{{0, 1, 1}}},
		{"aborted batch is visible", newLedger(), rows{{0, 2, 3}}, rows{{0, 2, 3}, {2, 1, 1}}},
		{"half a transfer", bank{}, balanced, bankRows(func(r rows) { r[accountsPerTable][1]++ })},
		{"stale view", bank{}, balanced, bankRows(func(r rows) { r[len(r)-1][1]++ })},
		{"lost increment", newCounters(), rows{{0, 2}}, rows{{0, 1}}},
		{"repeated increment", newCounters(), rows{{0, 3}}, rows{{0, 4}}},
		{"deleted row comes back", deletedRow, rows{{2, 0}}, rows{{1, 0}}},
		{"torn commit", &prices{}, rows{{0, 1}, {1, 1}, {2, 1}}, rows{{0, 2}, {1, 1}, {2, 1}}},
		{"record merged twice", newTestMeters(), rows{{1, 1, 1}}, rows{{1, 1, 2}}},
		{"large transaction loses its rows", newTestStock(), rows{{1, 2, 3}}, nil},
		{"large transaction is lost", newTestStock(), rows{{1, 2, 3}}, rows{{0, 2, 3}}},
		{"open transaction is visible", newTestStock(), rows{{1, 2, 3}}, rows{{2, 2, 3}}},
		{"last ticket is lost", drawn, rows{{0, 2, 2}}, rows{{0, 1, 1}}},
		{"earlier ticket is lost", drawn, rows{{0, 2, 2}}, rows{{0, 2, 1}}},
		{"erased person comes back", someErased, rows{{0, 1}}, rows{{0, 1}, {1, 1}}},
		{"erasure removes another person", someErased, rows{{0, 1}}, nil},
		{"dropped table comes back", droppedTable, rows{{2}}, rows{{1}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cluster := &cannedCluster{rows: tc.right}
			c := newRunner(cluster, Config{Brokers: 1}).newClient(0)
			if err := tc.workload.check(t.Context(), c); err != nil {
				t.Fatalf("correct result: %v", err)
			}
			cluster.rows = tc.wrong
			if err := tc.workload.check(t.Context(), c); !isViolation(err) {
				t.Errorf("wrong result: got %v, want a violation", err)
			}
		})
	}
}

func TestHorizonExcusesOnlyTheWritesThatARestoreMayLose(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	h := horizon{end: at(9), lost: period{at(3), at(6)}}
	for second, want := range map[int64]bool{2: true, 3: false, 5: false, 6: true, 8: true, 9: false} {
		if got := h.covers(at(second)); got != want {
			t.Errorf("a write at second %d: covered is %t, want %t", second, got, want)
		}
	}
}

func TestScheduleStaysWithinWhatTheClusterSurvives(t *testing.T) {
	victims := []string{"a", "b", "c", "d"}
	faults := []Fault{
		{Name: "pause", Victims: victims}, {Name: "kill", Victims: victims}, {Name: "cut", Victims: victims},
		{Name: "wipe", Victims: victims, Destructive: true}, {Name: "revert", Victims: victims, Destructive: true},
		{Name: "replace", Victims: victims, Exclusive: true},
	}
	largest := 0
	for seed := range uint64(100) {
		injected := map[string]bool{}
		for schedule := NewSchedule(faults, seed); !schedule.Covered(); {
			round := schedule.nextRound(time.Minute)
			largest = max(largest, len(round))
			for i, inj := range round {
				injected[inj.fault.Name] = true
				for _, b := range round[:i] {
					overlap := inj.start < b.end && b.start < inj.end
					if !overlap || inj.victim == b.victim || inj.fault.Exclusive || b.fault.Exclusive || inj.fault.Destructive && b.fault.Destructive {
						t.Fatalf("seed %d has the round %+v", seed, round)
					}
				}
			}
		}
		if len(injected) != len(faults) {
			t.Fatalf("seed %d injected only %v", seed, injected)
		}
	}
	if largest != MaxOverlap {
		t.Errorf("the largest round has %d faults, want %d", largest, MaxOverlap)
	}
}

func TestStaleness(t *testing.T) {
	for _, tc := range []struct {
		available, warned bool
		age               time.Duration
		violation         bool
	}{
		{true, false, time.Second, false}, {true, false, 3 * time.Second, true}, {true, true, 3 * time.Second, true},
		{false, false, 3 * time.Second, true}, {false, true, flushTime, false},
	} {
		now, cfg := time.Now(), Config{Brokers: 1}
		w, r := newEvents(&cannedCluster{}, cfg), newRunner(&cannedCluster{}, cfg)
		w.produced[0], w.observed[0] = 4, []observation{{now.Add(-tc.age), 4}}
		r.phase.Store(&phase{available: tc.available})
		c := r.newClient(0)
		c.stale = tc.warned
		if err := w.checkPositions(c, now, map[int]int64{0: 3}); isViolation(err) != tc.violation {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
