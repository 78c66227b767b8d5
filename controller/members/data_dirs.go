package members

import (
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// dataDirs detects two processes that run on copies of the same data directory. At first, the
// second process looks like a restart of the first. It is rejected as soon as another heartbeat
// shows that the first process is still running.
type dataDirs struct {
	mu sync.Mutex
	m  map[string]*dirClaim
}

const dirClaimExpiry = 3 * time.Second

type dirClaim struct {
	process, instance string
	lastHeartbeat     time.Time
	// rival is the incarnation ID of a second process that claims the directory, and since is the
	// time of its first heartbeat.
	rival string
	since time.Time
}

// evict drops the entries of data directories for which no heartbeat has arrived within
// dirClaimExpiry. The caller holds mu.
func (d *dataDirs) evict(now time.Time) {
	for name, u := range d.m {
		if now.Sub(u.lastHeartbeat) > dirClaimExpiry {
			delete(d.m, name)
		}
	}
}

// claim records that the sender of a heartbeat is using its data directory. It returns an error if
// another running process reports the same directory ID, which means that the directory was copied.
func (d *dataDirs) claim(r *pb.HeartbeatRequest, now time.Time) error {
	if r.DataDirId == "" {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.m == nil {
		d.m = map[string]*dirClaim{}
	}
	u := d.m[r.DataDirId]
	switch {
	case u == nil || u.process == r.Incarnation || now.Sub(u.lastHeartbeat) > dirClaimExpiry:
		if u == nil || u.process != r.Incarnation {
			d.evict(now)
			u = &dirClaim{process: r.Incarnation, instance: r.InstanceId}
			d.m[r.DataDirId] = u
		}
		u.lastHeartbeat = now
	case u.rival != r.Incarnation:
		u.rival, u.since = r.Incarnation, now
	case u.lastHeartbeat.After(u.since):
		return api.Errorf(http.StatusPreconditionFailed,
			"instance %s was started on a copy of the data directory of running instance %s: restart with an empty data directory",
			r.InstanceId, u.instance)
	}
	return nil
}
