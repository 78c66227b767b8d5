package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

var usageEpoch = time.Date(2026, 1, 30, 22, 10, 0, 0, time.UTC)

// reported applies a usage report that counts one query on each table.
func reported(t *testing.T, s *State, now time.Time, source string, number uint64, at time.Time, tables ...string) *State {
	t.Helper()
	c := &pb.RecordUsage{Source: source, Number: number}
	for _, name := range tables {
		c.Rows = append(c.Rows, &pb.UsageRow{Start: at.Unix(), Table: name, Tenant: "a", Counts: &pb.UsageCounts{Queries: 1}})
	}
	s, res := s.Apply(s.Index+1, &pb.Command{TimeMicros: now.UnixMicro(), Body: &pb.Command_RecordUsage{RecordUsage: c}})
	if res.Code != 0 || len(res.Changes) > 0 {
		t.Fatalf("%d %s, %d changes", res.Code, res.Error, len(res.Changes))
	}
	return s
}

func TestUsage(t *testing.T) {
	s, now := New(), usageEpoch
	want := func(rows ...string) {
		t.Helper()
		var got []string
		for r := range s.Usage().Rows() {
			got = append(got, fmt.Sprint(r.Span, " ", time.Unix(r.Start, 0).UTC().Format("06-01-02T15"), " ", r.Table, " ", r.Counts.Queries))
		}
		if !slices.Equal(got, rows) {
			t.Fatalf("got %q\nwant %q", got, rows)
		}
	}
	s = reported(t, s, now, "p", 1, now, "x", "y")
	before := s
	s = reported(t, s, now, "p", 1, now, "x", "y")             // retry after a lost response
	s = reported(t, s, now, "q", 1, now.Add(5*time.Hour), "x") // reported by a node whose clock is ahead
	s = reported(t, s, now, "p", 2, now.Add(-time.Hour), "x")
	want("USAGE_HOUR 26-01-30T21 x 1", "USAGE_HOUR 26-01-30T22 x 2", "USAGE_HOUR 26-01-30T22 y 1")
	if first := slices.Collect(before.Usage().Rows())[0]; first.Counts.Queries != 1 {
		t.Errorf("an earlier state was changed: %v", first)
	}

	now = now.AddDate(0, 0, 36)
	s = reported(t, s, now, "r", 1, now, "x")
	want("USAGE_DAY 26-01-30T00 x 3", "USAGE_DAY 26-01-30T00 y 1", "USAGE_HOUR 26-03-07T22 x 1")
	if s.Usage().Reported("p") != 0 || s.Usage().Reported("r") != 1 {
		t.Error("an inactive source was retained, or an active one expired")
	}

	now = now.AddDate(30, 0, 0)
	s = reported(t, s, now, "s", 7, now, "y")
	want("USAGE_MONTH 26-01-01T00 x 3", "USAGE_MONTH 26-01-01T00 y 1", "USAGE_MONTH 26-03-01T00 x 1", "USAGE_HOUR 56-03-07T22 y 1")

	var file bytes.Buffer
	if _, err := s.WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	read, err := Read(&file)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(slices.Collect(read.Usage().Rows()), slices.Collect(s.Usage().Rows()),
		func(a, b *pb.UsageRow) bool { return proto.Equal(a, b) }) ||
		read.Usage().Reported("s") != 7 {
		t.Error("usage differs after a snapshot restore")
	}
}

// Above the row limit, old hourly rows roll up into daily rows without changing the totals.
func TestUsageIsBounded(t *testing.T) {
	tables := make([]string, 9000)
	for i := range tables {
		tables[i] = fmt.Sprint("t", i)
	}
	const hours = 7
	s := New()
	for h := range hours {
		now := usageEpoch.Add(time.Duration(h) * time.Hour)
		s = reported(t, s, now, "p", uint64(h+1), now, tables...)
	}
	var rows [pb.UsageSpan_USAGE_MONTH + 1]int
	sum := 0
	for r := range s.Usage().Rows() {
		rows[r.Span]++
		sum += int(r.Counts.Queries)
	}
	if rows != [...]int{4 * len(tables), 2 * len(tables), 0} || sum != hours*len(tables) {
		t.Errorf("%v rows with %d queries", rows, sum)
	}
}
