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
	heard             time.Time
	// rival is the incarnation ID of a second process that claims the directory, and since is the
	// time of its first heartbeat.
	rival string
	since time.Time
}

// evict drops the entries of data directories for which no heartbeat has arrived within
// dirClaimExpiry. The caller holds mu.
func (f *dataDirs) evict(now time.Time) {
	for name, u := range f.m {
		if now.Sub(u.heard) > dirClaimExpiry {
			delete(f.m, name)
		}
	}
}

// claim records that the sender of a heartbeat is using its data directory. It returns an error if
// another running process reports the same directory ID, which means that the directory was copied.
func (f *dataDirs) claim(r *pb.HeartbeatRequest, now time.Time) error {
	if r.Folder == "" {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.m == nil {
		f.m = map[string]*dirClaim{}
	}
	u := f.m[r.Folder]
	switch {
	case u == nil || u.process == r.Incarnation || now.Sub(u.heard) > dirClaimExpiry:
		if u == nil || u.process != r.Incarnation {
			f.evict(now)
			u = &dirClaim{process: r.Incarnation, instance: r.InstanceId}
			f.m[r.Folder] = u
		}
		u.heard = now
	case u.rival != r.Incarnation:
		u.rival, u.since = r.Incarnation, now
	case u.heard.After(u.since):
		return api.Errorf(http.StatusPreconditionFailed, "instance %s was started on a copy of the data directory of running instance %s: restart with an empty data directory", r.InstanceId, u.instance)
	}
	return nil
}
