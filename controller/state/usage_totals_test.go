package state

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestUsageOfManyUsers(t *testing.T) {
	u, report := &usageTotals{}, &pb.RecordUsage{Source: "s", Number: 1}
	for i := range maxUsageRows + 50 {
		report.Rows = append(report.Rows, &pb.UsageRow{Table: "t", User: fmt.Sprint(i), Roles: []string{"b"}, Counts: &pb.UsageCounts{Queries: 1}})
	}
	report.Rows = append(report.Rows, &pb.UsageRow{Table: "t", User: "7", Roles: []string{"a"}, Counts: &pb.UsageCounts{Queries: 1}})
	if err := u.Record(logEntry{Command: &pb.Command{}}, report); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for r := range u.Rows() {
		got[r.User] = fmt.Sprint(r.Counts.Queries, r.Roles)
	}
	if len(got) != maxUsageRows+1 || got[otherUsers] != "50 []" || got["7"] != "2 [a b]" {
		t.Errorf("%d rows; others %s, one %s", len(got), got[otherUsers], got["7"])
	}
}
