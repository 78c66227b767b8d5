package loads

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer/proposertest"
	"github.com/alluviumdb/alluvium/controller/proxy"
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

func TestRefreshThatKillsBrokersIsSuspended(t *testing.T) {
	const crash = 0
	var response atomic.Int32
	broker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if response.Load() == crash {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, "{}", int(response.Load()))
	}))
	defer broker.Close()
	cluster := proposertest.New(t)
	in := &pb.Instance{Id: "b1", Role: pb.Role_ROLE_BROKER, HttpAddr: broker.Listener.Addr().String()}
	proposertest.Apply(t, cluster, &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}})
	liveness := members.NewTracker(members.Config{Cluster: cluster, Lease: time.Hour, Now: time.Now})
	if _, err := liveness.Heartbeat(t.Context(), &pb.HeartbeatRequest{ProtocolVersion: api.ProtocolVersion, InstanceId: in.Id}); err != nil {
		t.Fatal(err)
	}
	client := proxy.New(proxy.Config{Cluster: cluster, Liveness: liveness})

	now, view := time.Now(), &pb.StoredView{RefreshIntervalMicros: 1}
	b := &batchTable{msg: &pb.Table{View: view}}
	refresh := func(status int32, wantDue bool) {
		t.Helper()
		response.Store(status)
		_, err := client.Execute(t.Context(), nil, "REFRESH MATERIALIZED VIEW v")
		err = b.suspendAfterLostBrokers(err, now)
		if due := b.due(b.msg, now); due != wantDue || errors.Is(err, api.ErrUnavailable) == (status == http.StatusOK) {
			t.Fatalf("due = %v after %v", due, err)
		}
	}
	refresh(crash, true)
	refresh(http.StatusOK, true)
	refresh(crash, true)
	refresh(crash, true)
	refresh(http.StatusServiceUnavailable, true)
	refresh(crash, false)
	if !b.due(b.msg, now.Add(time.Minute)) || !b.due(&pb.Table{View: view, Version: 2}, now) {
		t.Error("the suspension outlasts a minute or a change of the view")
	}
}
