package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/raft"
)

// archivePeriod is by how much the deep store's copy of the state may lag.
const archivePeriod = 2 * time.Second

// keepArchive has the deep store keep the state, as long as this controller leads.
func (c *Controller) keepArchive(ctx context.Context) {
	if c.cfg.DeepStore == nil {
		return
	}
	w := archive.NewWriter(c.cfg.DeepStore, c.State().ClusterID, c.cfg.Secret, c.cfg.TempFS, c.uploadDir())
	for sleep(ctx, ctx, archivePeriod) {
		err := errors.New("this controller has no --cluster-key and would write the state unencrypted")
		if !c.lacksKey() {
			err = c.archive(ctx, w)
		}
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			c.unarchived.Store(nil)
			continue
		}
		why := fmt.Sprintf("the state in the deep store is only at index %d: %v", w.Reached(), err)
		if old := c.unarchived.Swap(&why); old == nil {
			c.log.Warn("could not archive cluster state to the deep store; retrying", "err", err)
		}
	}
}

// archive brings the archive up to the state. For a wipe it keeps nothing older.
func (c *Controller) archive(ctx context.Context, w *archive.Writer) error {
	st := c.State()
	job := api.WantedWipe(st.Jobs())
	if job.GetNumber() <= c.wiped.archive.Load() {
		return w.Write(ctx, st, archiveLog{c.node})
	}
	if err := w.Wipe(ctx, st); err != nil {
		return err
	}
	c.wiped.archive.Store(job.Number)
	return nil
}

// archiveLog shows a node's log to the archive.
type archiveLog struct{ node *raft.Node }

// Commands implements archive.Log.
func (l archiveLog) Commands(after, to uint64, f func(uint64, []byte) error) error {
	err := l.node.Commands(after, to, f)
	if raft.IsGone(err) {
		return archive.ErrGone
	}
	return err
}
