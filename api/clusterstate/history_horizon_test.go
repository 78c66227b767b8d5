package clusterstate

import (
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// commitTimes holds the time of each commit, starting with commit 1.
type commitTimes []time.Time

func (c commitTimes) CommitAt(micros int64) uint64 {
	n, _ := slices.BinarySearchFunc(c, micros, func(t time.Time, at int64) int {
		if t.UnixMicro() <= at {
			return -1
		}
		return 1
	})
	return uint64(n)
}

func (c commitTimes) CommitMicros(commit uint64) int64 {
	if commit == 0 || commit > uint64(len(c)) {
		return 0
	}
	return c[commit-1].UnixMicro()
}

// TestDueHorizonOfWrongClock checks that a clock jump does not expire years of history.
func TestDueHorizonOfWrongClock(t *testing.T) {
	table := schema.NewTable(1, 1, "t", schema.Offline, &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64},
		{ID: 2, Name: "vf", Type: schema.Date},
		{ID: 3, Name: "vt", Type: schema.Date},
	}},
		&schema.TableConfig{})
	period, err := schema.ReadPeriod("1 year")
	if err != nil {
		t.Fatal(err)
	}
	table.Config.Temporal = &schema.Temporal{Key: []string{"k"}, ValidFrom: "vf", ValidTo: "vt", RetainSystem: period, RetainValid: period}
	first := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(day int) time.Time { return first.AddDate(0, 0, day) }
	f := func(what string, days []int, now, commit int, valid time.Time) {
		t.Helper()
		var c commitTimes
		for _, d := range days {
			c = append(c, at(d))
		}
		h := DueHorizon(table, at(now), c)
		if h.Commit != uint64(commit) || h.Valid != valid.Unix()/86_400 {
			t.Errorf("%s: got commit %d and valid time %s, want %d and %s", what, h.Commit, time.Unix(h.Valid*86_400, 0).UTC(), commit, valid)
		}
	}
	monthly := func(n int) (days []int) {
		for i := range n {
			days = append(days, 30*i)
		}
		return days
	}
	f("nothing was committed", nil, 1000, 0, at(1000).AddDate(-1, 0, 0))
	f("two years", monthly(25), 725, 13, at(725).AddDate(-1, 0, 0))
	f("two years, and the clock jumps by ten", monthly(25), 725+3650, 15, at(720+92).AddDate(-1, 0, 0))
	f("and commits follow", append(monthly(25), 725+3650, 725+3651), 725+3652, 15, at(720+92+2).AddDate(-1, 0, 0))
	f("the clock was ahead, and is right again", append(monthly(25), 725+3650), 726, 13, at(726).AddDate(-1, 0, 0))
	f("quarters", []int{0, 91, 182, 273, 364, 455, 546}, 550, 3, at(550).AddDate(-1, 0, 0))
}
