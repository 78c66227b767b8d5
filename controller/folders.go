package controller

import (
	"net/http"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// folders are the data folders that heartbeats name. Of two processes that use copies
// of one folder the first goes on, and the other is refused. A process that was
// restarted looks like a second one as well, until the first has been silent for
// folderSilence.
type folders struct {
	mu sync.Mutex
	m  map[string]*folderUse
}

const folderSilence = 3 * time.Second

type folderUse struct {
	process, instance string
	heard             time.Time
	// rival is another process, seen first at since.
	rival string
	since time.Time
}

// forget drops folders that nobody has used for so long that anybody may; mu is held.
func (f *folders) forget(now time.Time) {
	for name, u := range f.m {
		if now.Sub(u.heard) > folderSilence {
			delete(f.m, name)
		}
	}
}

// claim notes who uses a folder, and refuses a second process.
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
