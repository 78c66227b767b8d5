package authz

import (
	"errors"
	"runtime"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestSummaryLivesAsLongAsItsTable(t *testing.T) {
	tab := &pb.Table{Name: "t"}
	key := weak.Make(tab)
	first := summaryOf(tab)
	if runtime.GC(); summaryOf(tab) != first {
		t.Error("the config was decoded again")
	}
	testutil.Eventually(t, func() error {
		runtime.GC()
		if _, kept := summaries.Load(key); kept {
			return errors.New("the summary has outlived its table")
		}
		return nil
	})
}
