package resource

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func TestRules(t *testing.T) {
	f := func(rule string, s Statement, want bool) {
		t.Helper()
		r, err := ParseRule(BlockPrefix+"r", rule)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Matches(s); got != want {
			t.Errorf("%s about %+v: %v", rule, s, got)
		}
	}
	s := Statement{User: "Bob", Application: "Grafana 11", Text: "SELECT  *\nFROM Big, small"}
	f("user=bob", s, true)
	f("user=bo", s, false)
	f("user=*o*", s, true)
	f("application=grafana*; text=*from big*", s, true)
	f("application=grafana*; text=from big*", s, false)
	f("user=alice; text=*", s, false)
	f("text=select*small", s, true)
	f("text=select*small*small", s, false)
	s.Shape = func() string { return "SELECT *, count(*) FROM t WHERE b = ? AND c = ?" }
	f("shape=SELECT *, count(*) FROM t WHERE b = ? AND c = ?", s, true)
	f("user=bob; shape=select *, count(*) from t where b = ? and c = ?;", s, true)
	f("user=eve; shape=SELECT *, count(*) FROM t WHERE b = ? AND c = ?", s, false)
	f("shape=SELECT *", s, false)
	s.Shape = func() string { return `SELECT ";user=eve" FROM t` }
	f(`shape=SELECT ";user=eve" FROM t`, s, true)
	for _, bad := range []string{"", "user", "user=", "shape=", "colour=red", "slots=1", "rows=1", "user=a; slots=2"} {
		if _, err := ParseRule(BlockPrefix+"r", bad); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
	for _, bad := range []string{"user=a", "slots=2", "user=a; slots=0", "user=a; slots=x", "user=a; slots=1; queue=-1", "rows=0; slots=1"} {
		if _, err := ParseRule(LanePrefix+"r", bad); err == nil {
			t.Errorf("lane %q was accepted", bad)
		}
	}
	rules := ParseRules(map[string]string{
		BlockPrefix + "big": "text=*from big*",
		LanePrefix + "a":    "user=b*; slots=1",
		"other":             "x",
		BlockPrefix + "new": "planet=mars",
	})
	if err := rules.Blocked(s); sqlerr.Code(err) != sqlerr.InsufficientPrivilege || len(rules.Blocks) != 1 {
		t.Errorf("blocked: %v", err)
	}
	if l := rules.Lane(s); l == nil || l.Name != "a" || rules.Lane(Statement{User: "x"}) != nil {
		t.Errorf("lane: %v", l)
	}
	rules = ParseRules(map[string]string{LanePrefix + "a_huge": "rows=1000; slots=1", LanePrefix + "b": "user=bob; rows=100; slots=2"})
	lane := func(rows int64, want string) {
		t.Helper()
		s.Rows = func() int64 { return rows }
		if l := rules.Lane(s); (l == nil) != (want == "") || l != nil && l.Name != want {
			t.Errorf("%d rows: %+v, want %q", rows, l, want)
		}
	}
	lane(1000, "a_huge")
	lane(999, "b")
	lane(99, "")
}

// TestAdmissionQueue checks that a full lane queues and then rejects statements without blocking
// other statements.
func TestAdmissionQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		aq, lane := NewAdmissionQueue(), &Rule{Name: "scans", Slots: 1, Queue: 1}
		ctx := context.Background()
		leave, err := aq.Enter(ctx, "u", lane)
		if err != nil {
			t.Fatal(err)
		}
		entered := make(chan func())
		go func() {
			next, err := aq.Enter(ctx, "u", lane)
			if err != nil {
				t.Error(err)
			}
			entered <- next
		}()
		synctest.Wait()
		if _, err := aq.Enter(ctx, "u", lane); sqlerr.Code(err) != sqlerr.TooManyConnections {
			t.Errorf("a third statement: %v", err)
		}
		free, err := aq.Enter(ctx, "u", nil)
		if err != nil {
			t.Errorf("a dashboard waits for a scan: %v", err)
		}
		free()
		leave()
		next := <-entered
		stopped, stop := context.WithCancelCause(ctx)
		go stop(errors.New("enough"))
		if _, err := aq.Enter(stopped, "u", lane); err == nil || err.Error() != "enough" {
			t.Errorf("a cancelled one: %v", err)
		}
		next()
		if aq.all.running != 0 || len(aq.lanes) != 0 {
			t.Errorf("left over: %+v", aq.all)
		}
	})
}

func TestOneUserCannotHoldAllSlots(t *testing.T) {
	aq := NewAdmissionQueue()
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	var leaves []func()
	fill := func(user string) (n int) {
		for ; ; n++ {
			leave, err := aq.Enter(noWait, user, nil)
			if err != nil {
				return n
			}
			leaves = append(leaves, leave)
		}
	}
	if ann, bob := fill("ann"), fill("bob"); ann != slotsPerCore*Cores() || bob != fewStatements {
		t.Errorf("ann runs %d statements and bob %d", ann, bob)
	}
	for _, leave := range leaves {
		leave()
	}
	if aq.all.running+aq.spare+len(aq.byUser) != 0 {
		t.Errorf("left over: %d slots, %d spare slots, users %v", aq.all.running, aq.spare, aq.byUser)
	}
}

func TestWaitingStatementGetsItsUsersSpareSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		aq := NewAdmissionQueue()
		const statements = 3 * fewStatements
		var done sync.WaitGroup
		start := func(user string, n int, takes time.Duration) {
			for range n {
				done.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), takes*statements)
					defer cancel()
					leave, err := aq.Enter(ctx, user, nil)
					if err != nil {
						t.Errorf("%s: %v", user, err)
						return
					}
					time.Sleep(takes)
					leave()
				})
			}
			synctest.Wait()
		}
		start("slow", 2*slotsPerCore*Cores(), time.Hour)
		start("quick", statements, time.Second)
		done.Wait()
		if aq.all.running+aq.spare+len(aq.byUser) != 0 {
			t.Errorf("left over: %d slots, %d spare slots, users %v", aq.all.running, aq.spare, aq.byUser)
		}
	})
}

func TestApplicationLeavesSpareSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		aq := NewAdmissionQueue()
		var done sync.WaitGroup
		for i := range 3 * slotsPerCore * Cores() {
			done.Go(func() {
				leave, err := aq.EnterCustomer(t.Context(), "app:partner:"+strconv.Itoa(i), nil)
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(time.Hour)
				leave()
			})
		}
		synctest.Wait()
		for _, user := range []string{"ann", "app:other:1"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if leave, err := aq.Enter(ctx, user, nil); err != nil {
				t.Errorf("%s: %v", user, err)
			} else {
				leave()
			}
			cancel()
		}
		done.Wait()
		if len(aq.spareByApplication) != 0 {
			t.Errorf("left over: %v", aq.spareByApplication)
		}
	})
}

func TestCustomerDelaysOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		aq := NewAdmissionQueue()
		enter := func(user string, wait time.Duration) func() {
			t.Helper()
			start := time.Now()
			leave, err := aq.EnterCustomer(t.Context(), user, nil)
			if err != nil || time.Since(start) != wait {
				t.Fatalf("%s waited %v instead of %v: %v", user, time.Since(start), wait, err)
			}
			return leave
		}
		var running []func()
		for range max(Cores()/2, 1) {
			enter("busy", 0)()
			running = append(running, enter("busy", 0))
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := aq.EnterCustomer(canceled, "busy", nil); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled wait returned %v", err)
		}
		running = append(running, enter("other", 0), enter("busy", shortestTurn))
		for range Cores()/2 - 1 {
			running = append(running, enter("busy", 0))
		}
		for _, leave := range append(running, enter("busy", 4*shortestTurn)) {
			leave()
		}
		if synctest.Wait(); len(aq.lanes)+len(aq.byUser)+aq.all.running > 0 {
			t.Errorf("slots remain in use: %+v", aq)
		}
	})
}
