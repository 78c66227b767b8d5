package txn

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestInlineBudgetFollowsRollbacks(t *testing.T) {
	s := &WriteSet{}
	check := func(used int) {
		t.Helper()
		if got := maxInlineBytes - s.InlineBudget(); got != used {
			t.Errorf("%d changes use %d bytes, want %d", len(s.changes), got, used)
		}
	}
	inline := func(n int) Change { return Change{Table: 1, Block: &pb.WriteBlock{Data: make([]byte, n)}} }
	check(0)
	s.add(0, inline(100), Change{Table: 1, Block: &pb.WriteBlock{}}, inline(20))
	s.changes = append(s.changes, Change{Command: &pb.Command{}}) // as DDL does
	check(120)
	s.add(0, inline(3))
	check(123)
	s.rollbackTo(2, nil)
	check(100)
	s.rollbackTo(0, nil)
	check(0)
}
