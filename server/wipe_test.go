package server

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
)

// stickyFiles is a disk from which no segment file can be removed while stuck is set.
type stickyFiles struct {
	vfs.FS
	stuck atomic.Bool
}

func (d *stickyFiles) Remove(name string) error {
	if d.stuck.Load() && strings.HasSuffix(name, ".seg") {
		return vfstest.ErrInjected
	}
	return d.FS.Remove(name)
}

func TestWipeWaitsForFileThatCannotBeRemoved(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c, disk := newController(t, 1), &stickyFiles{FS: vfs.OS}
		c.fs = disk
		c.start()
		c.makeTable(1, 10, "")
		c.add(0, 0, 10)
		c.awaitDurable(1)
		seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
		path := c.srv.env.SegmentPath(seg.TableId, seg.Name)
		disk.stuck.Store(true)
		c.startMinion()
		c.post("/v1/tables/events/purge", `{"where":"n = 0"}`, http.StatusOK)
		time.Sleep(time.Minute)
		eventually(t, "the purge is done", func() bool { return !c.ctl.State().Purging(seg.TableId) })
		c.call("POST", "/v1/wipe", nil)
		wiped := func() bool { return clusterstate.RunningWipeJob(c.ctl.State().Jobs()) == nil }
		if time.Sleep(30 * time.Second); wiped() {
			t.Fatal("the wipe has finished, but the file with the purged row remains")
		}
		disk.stuck.Store(false)
		eventually(t, "the wipe is done", wiped)
		if _, err := os.Stat(path); err == nil {
			t.Error("the file with the purged row remains")
		}
	})
}
