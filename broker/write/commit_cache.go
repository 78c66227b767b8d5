package write

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// oldCommitBytes is the cache capacity for commit records that are no longer in the cluster state.
const oldCommitBytes = 32 << 20

// commitCache is a FIFO cache of packed commit records. The records of a run are immutable.
type commitCache struct {
	mu    sync.Mutex
	m     map[uint64][]byte // by the first commit of the run
	order []uint64          // insertion order
	bytes int
}

func (o *commitCache) get(first uint64) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.m[first]
}

func (o *commitCache) put(first uint64, data []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.m[first] != nil {
		return
	}
	if o.m == nil {
		o.m = map[uint64][]byte{}
	}
	o.m[first], o.order, o.bytes = data, append(o.order, first), o.bytes+len(data)
	for o.bytes > oldCommitBytes && len(o.order) > 1 {
		o.bytes -= len(o.m[o.order[0]])
		delete(o.m, o.order[0])
		o.order = o.order[1:]
	}
}

// commits returns the commits of a run, fetching them from the controllers on a cache miss.
func (o *commitCache) commits(ctx context.Context, ctl api.Controller, r *pb.CommitRun) ([]*pb.Commit, error) {
	data := o.get(r.First)
	if data == nil {
		res, err := ctl.ReadCommits(ctx, &pb.CommitRecordsRequest{ProtocolVersion: api.ProtocolVersion, First: r.First})
		if err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return nil, sqlerr.New(sqlerr.IOError, "could not read the records of commits %d to %d: %w", r.First, r.Last, err)
		}
		data = res.Data
	}
	list, err := clusterstate.UnpackCommits(r, data)
	if errors.Is(err, clusterstate.ErrCommitRecords) {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	}
	if err == nil {
		o.put(r.First, data)
	}
	return list, err
}
