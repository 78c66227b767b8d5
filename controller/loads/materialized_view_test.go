package loads

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestCopyRows(t *testing.T) {
	const head = `{"requestId":"1","dataSchema":{"columnNames":["n"],"columnDataTypes":["LONG"]}}` + "\n"
	f := func(answer, want string) {
		t.Helper()
		var out strings.Builder
		err := copyRows(&out, strings.NewReader(answer), &schema.Schema{Fields: []schema.Field{{Name: "n"}}})
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && out.String() != want {
			t.Errorf("%s: %q, %v", answer, out.String(), err)
		}
	}
	f(head+"[9007199254740993]\n[null]\n"+`{"exceptions":[]}`, `{"n":9007199254740993}`+"\n"+`{"n":null}`+"\n")
	f(head+"[1]\n", "response was interrupted")
	f(head+"[1]\n"+`{"exceptions":[{"message":"a server is gone"}]}`, "a server is gone")
	f(head+"[1]\n"+`{"partialResult":true}`, "is incomplete")
	f(head+"[1,2]\n{}", "expected 1 columns")
	f(`{"code":401,"error":"who are you"}`, "who are you")
	f(`{}`, "is incomplete")
}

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
