package loads

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestRefreshDue(t *testing.T) {
	now := time.Unix(1e9, 0)
	ago := func(minutes time.Duration) int64 { return now.Add(-minutes * time.Minute).UnixMicro() }
	f := func(interval time.Duration, status *pb.RefreshStatus, want bool) {
		t.Helper()
		if got := refreshDue(&pb.Table{View: &pb.StoredView{RefreshIntervalMicros: interval.Microseconds()}, Refresh: status}, now); got != want {
			t.Errorf("every %v with status %v: due = %v", interval, status, got)
		}
	}
	f(0, nil, false)
	f(time.Hour, nil, true)
	f(time.Hour, &pb.RefreshStatus{SucceededMicros: ago(59)}, false)
	f(time.Hour, &pb.RefreshStatus{SucceededMicros: ago(60)}, true)
	f(time.Hour, &pb.RefreshStatus{SucceededMicros: ago(90), FailedMicros: ago(5)}, false)
	f(time.Hour, &pb.RefreshStatus{SucceededMicros: ago(90), FailedMicros: ago(6)}, true)
}
