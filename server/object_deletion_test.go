package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// lockedObject is a deep store that refuses to delete the files of one segment.
type lockedObject struct {
	objstore.Store
	segment atomic.Pointer[string]
	refused atomic.Int64
}

func (s *lockedObject) Delete(ctx context.Context, key string) error {
	if name := s.segment.Load(); name != nil && strings.Contains(key, *name) {
		s.refused.Add(1)
		return errors.New("access denied")
	}
	return s.Store.Delete(ctx, key)
}

// propose applies a command.
func (c *cluster) propose(cmd *pb.Command) {
	c.t.Helper()
	if _, err := c.ctl.Propose(c.t.Context(), cmd); err != nil {
		c.t.Fatal(err)
	}
}

// One object that cannot be deleted must not keep the leader from deleting the others.
func TestUndeletableObjectIsSkipped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		store := &lockedObject{}
		c := newController(t, 1, func(_ *cluster, cfg *controller.Config) { store.Store, cfg.DeepStore = cfg.DeepStore, store })
		c.start()
		c.makeTable(1, 10, "")
		for i := range 4 {
			c.add(0, 10*i, 10)
			c.awaitDurable(i + 1)
		}
		sealed := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		store.segment.Store(&sealed[0].Name)
		c.propose(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: "0s"}}})
		drop := &pb.DeleteSegments{TableId: sealed[0].TableId, Segments: []string{sealed[0].Name, sealed[1].Name, sealed[2].Name}}
		c.propose(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: drop}})
		released := func() []*pb.ReleasedFile { return slices.Collect(c.ctl.State().ReleasedFiles()) }
		eventually(t, "only the locked file remains", func() bool { return len(released()) == 1 && released()[0].Uri == sealed[0].Uri })
		store.segment.Store(nil)
		eventually(t, "no file remains", func() bool { return len(released()) == 0 })
	})
}

// A deep store that refuses every deletion must not get all of the requests again every few seconds.
func TestRefusedDeletionsAreRetriedSlowly(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const files = 500
		store := &lockedObject{}
		c := newController(t, 1, func(_ *cluster, cfg *controller.Config) { store.Store, cfg.DeepStore = cfg.DeepStore, store })
		store.segment.Store(new("locked"))
		c.propose(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: "0s"}}})
		drop := &pb.DeleteBackup{Name: "b", Uri: store.URI("manifest")}
		for i := range files {
			drop.Files = append(drop.Files, &pb.Segment{Uri: store.URI(fmt.Sprint("locked", i))})
		}
		c.propose(&pb.Command{Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: &pb.Backup{Name: drop.Name, Uri: drop.Uri}}}})
		c.propose(&pb.Command{Body: &pb.Command_DeleteBackup{DeleteBackup: drop}})
		time.Sleep(time.Minute)
		if n := store.refused.Load(); n < files || n > 3*files {
			t.Errorf("%d requests for %d files in a minute", n, files)
		}
		store.segment.Store(nil)
		time.Sleep(time.Minute)
		for file := range c.ctl.State().ReleasedFiles() {
			t.Fatalf("%s remains", file.Uri)
		}
	})
}
