package liveness

import (
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// folders detects two processes that run on copies of one data directory. The second is rejected
// once the first sends another heartbeat, which distinguishes a copy from a restart.
type folders struct {
	mu sync.Mutex
	m  map[string]*folderUse
}

const folderSilence = 3 * time.Second

type folderUse struct {
	process, instance string
	heard             time.Time
	// rival is a second process, first seen at since.
	rival string
	since time.Time
}

// forget drops expired claims. The caller holds mu.
func (f *folders) forget(now time.Time) {
	for name, u := range f.m {
		if now.Sub(u.heard) > folderSilence {
			delete(f.m, name)
		}
	}
}

// claim records the sender as the user of its directory, or rejects it as a copy.
func (f *folders) claim(r *pb.HeartbeatRequest, now time.Time) error {
	if r.Folder == "" {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.m == nil {
		f.m = map[string]*folderUse{}
	}
	u := f.m[r.Folder]
	switch {
	case u == nil || u.process == r.Incarnation || now.Sub(u.heard) > folderSilence:
		if u == nil || u.process != r.Incarnation {
			f.forget(now)
			u = &folderUse{process: r.Incarnation, instance: r.InstanceId}
			f.m[r.Folder] = u
		}
		u.heard = now
	case u.rival != r.Incarnation:
		u.rival, u.since = r.Incarnation, now
	case u.heard.After(u.since):
		return api.Errorf(http.StatusPreconditionFailed, "the data directory of %s is a copy of the one in use by %s: restart with an empty data directory", r.InstanceId, u.instance)
	}
	return nil
}
