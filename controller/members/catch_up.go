package members

import (
	"context"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
)

const (
	// catchUpTimeout is how long a new watcher waits for this controller to catch
	// up with the cluster.
	catchUpTimeout = 5 * time.Second
	catchUpPoll    = 10 * time.Millisecond
)

// AwaitCurrent waits until the local state has caught up with the leader, if there is one. Log replay at
// startup passes through old states; a server that saw one would consume segments that ended long
// ago, and a broker would miss rows.
func (t *Tracker) AwaitCurrent(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for !t.Cluster.Synced() {
		if !t.Cluster.Sleep(ctx, catchUpPoll) {
			return api.Errorf(http.StatusServiceUnavailable, "this controller has not caught up with the cluster yet")
		}
	}
	if t.Cluster.IsLeader() {
		return nil
	}
	if leader, err := t.Status(ctx); err == nil && t.Cluster.Node.WaitIndex(ctx, leader.Index) != nil {
		return api.Errorf(http.StatusServiceUnavailable, "this controller has not caught up with Raft log index %d yet", leader.Index)
	}
	return nil
}
