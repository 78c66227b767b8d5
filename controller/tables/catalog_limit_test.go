package tables

import (
	"cmp"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestApplyBudget(t *testing.T) {
	create, drop := &pb.Command{Body: &pb.Command_CreateTable{}}, &pb.Command{Body: &pb.Command_DeleteTable{}}
	f := func(fits bool, parts []*pb.Command, seconds ...float64) {
		t.Helper()
		var err error
		budget := applyBudget{parts: parts}
		for _, s := range seconds {
			err = cmp.Or(err, budget.spend(time.Duration(s*float64(time.Second))))
		}
		if (err == nil) != fits {
			t.Errorf("steps of %v seconds: error %v", seconds, err)
		}
	}
	f(true, []*pb.Command{create}, 3.5, 0)
	f(false, []*pb.Command{create}, 4.5, 0)
	f(false, []*pb.Command{create}, 0, 4.5)
	f(false, []*pb.Command{create, create, create}, 1.5, 1.5, 1.5, 0)
	f(true, []*pb.Command{create, drop}, 1, 30, 0.5)
	f(false, []*pb.Command{drop, create}, 0, 30, 0)
	f(false, []*pb.Command{drop}, 0, 30)
}
