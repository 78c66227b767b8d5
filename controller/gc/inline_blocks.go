package gc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

const (
	// inlinePeriod is how often the leader checks the size of the inline blocks in the state.
	inlinePeriod = 500 * time.Millisecond
	// minInlineUploadBytes is the size of the inline blocks of all tables from which the leader uploads
	// them. The upload only frees memory: the archive of the state already includes these blocks.
	minInlineUploadBytes = 1 << 20
	// maxMovedBlocks keeps the command that records an upload small.
	maxMovedBlocks = 4096
	// inlineRetryDelay is the pause after a failed upload.
	inlineRetryDelay = 5 * time.Second
)

// RunInlineUploader moves inline blocks from the cluster state to the deep store until ctx is done.
// It runs on the leader.
func (c *Collector) RunInlineUploader(ctx context.Context) {
	for checked, pause := uint64(0), inlinePeriod; c.Cluster.Sleep(ctx, pause); {
		pause = inlinePeriod
		// An upload changes the state, so this loop continues until too little is left.
		for st := c.Cluster.State(); st.Index != checked; st = c.Cluster.State() {
			moved, err := c.uploadInlineBlocks(ctx, st)
			if err != nil && ctx.Err() == nil {
				c.Log.Warn("could not move small writes from the cluster state to the deep store; retrying", "err", err)
				pause = inlineRetryDelay
			} else if err == nil {
				checked = st.Index
			}
			if !moved {
				break
			}
		}
	}
}

// uploadInlineBlocks uploads one object with inline blocks of any tables, if st has enough of them.
// A table whose key is unavailable does not hold back the others.
func (c *Collector) uploadInlineBlocks(ctx context.Context, st *state.State) (moved bool, err error) {
	var tables []*pb.Table
	size := uint64(0)
	for tab := range st.KeptTables() {
		if n := st.InlineBytes(tab); n > 0 && tab.Disabled.GetCode() != clusterstate.TableLocked {
			tables, size = append(tables, tab), size+n
		}
	}
	if size < minInlineUploadBytes {
		return false, nil
	}
	object := blockstore.NewObject(st.ClusterID, st.Index)
	move := &pb.MoveInlineBlocks{Object: object.Key}
	var skipped error
	for _, tab := range tables {
		key := clusterstate.Encryption(tab.ConfigJson).Key
		for b := range st.InlineBlocks(tab) {
			if object.Full() || len(move.Blocks) == maxMovedBlocks {
				break
			}
			stored, err := blockstore.Encrypt(ctx, c.Keys, key, b, b.Data)
			if err != nil {
				skipped = fmt.Errorf("table %q: %w", tab.Name, err)
				break
			}
			stub := &pb.WriteBlock{TableId: b.TableId, Layout: b.Layout, FirstSeq: b.FirstSeq}
			object.Add(stub, stored)
			stub.Location.Object = ""
			move.Blocks = append(move.Blocks, stub)
		}
	}
	if len(move.Blocks) == 0 {
		return false, skipped
	}
	if err = object.Put(ctx, c.DeepStore); err == nil {
		_, err = c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_MoveInlineBlocks{MoveInlineBlocks: move}})
	}
	err = errors.Join(err, skipped)
	return err == nil, err
}
