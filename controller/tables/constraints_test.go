package tables

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

func TestRenameHidesNoChangedExpression(t *testing.T) {
	define := func(first, second, generated, check string) *pb.Schema {
		return &pb.Schema{
			Columns:     []*pb.Column{{Id: 1, Name: first}, {Id: 2, Name: second}, {Id: 3, Name: "g", Identity: schema.GeneratedStored, Computed: generated}},
			Constraints: []*pb.Constraint{{Id: 1, Kind: pb.Constraint_CHECK, Condition: check}},
		}
	}
	mgr, tab := &Manager{RenameColumns: storedexpr.RenameColumns}, &pb.Table{Schema: define("a", "b", "abs(a)", "a > 0")}
	f := func(next *pb.Schema, accepted bool) {
		t.Helper()
		if err := mgr.checkConstraintsHold(tab, &schema.TableConfig{}, &Definition{Stored: next, Config: &schema.TableConfig{}}); (err == nil) != accepted {
			t.Errorf("%v: got error %v", next, err)
		}
	}
	f(define("c", "b", `abs("c")`, "c > 0"), true)
	f(define("b", "a", "abs(b)", "b > 0"), true)
	f(define("a", "c", "-a", "a > 0"), false)
	f(define("a", "c", "abs(a)", "a > 5"), false)
	f(define("b", "a", "abs(a)", "b > 0"), false)
}
