package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// stageTimeout limits one request with up to maxBlockBytes of blocks.
	stageTimeout = 3 * time.Second
	// retryTimePerByte extends stageTimeout once no replica has accepted a block. Otherwise a large
	// request to a slow replica would time out on every retry, and the stream would never advance.
	retryTimePerByte = time.Microsecond
)

// store makes blocks durable on the replicas of their buckets, and sets their Servers. Unlike a
// broker, a feeder accepts a single copy while the other replicas are unavailable. It waits while a
// bucket has no available replica.
func (f *feeder) store(list []*pb.StageBlockRequest) error {
	wait := retry.Backoff{Max: f.svc.ElectionInterval}
	for timePerByte := time.Duration(0); ; timePerByte = retryTimePerByte {
		begun := time.Now()
		err := f.replicate(list, timePerByte)
		list = slices.DeleteFunc(list, func(b *pb.StageBlockRequest) bool { return len(b.Block.Servers) > 0 })
		if len(list) == 0 || f.ctx.Err() != nil {
			return context.Cause(f.ctx)
		}
		f.feed.status.recordCommitFailure(begun, f.svc.FailoverAfter)
		f.feed.status.recordError(errors.Join(fmt.Errorf("could not write rows to any replica of bucket %d", list[0].Block.Bucket), err))
		retry.Sleep(f.ctx, wait.Next())
	}
}

// replicate sends blocks to all their servers concurrently, and replaces a server that fails with
// another replica. It returns the errors of the servers that failed.
func (f *feeder) replicate(list []*pb.StageBlockRequest, timePerByte time.Duration) (failures error) {
	failed := map[string]bool{}
	for f.ctx.Err() == nil {
		byServer := map[string][]*pb.StageBlockRequest{}
		for _, b := range list {
			for _, id := range f.missingCopies(b.Block, failed) {
				byServer[id] = append(byServer[id], b)
			}
		}
		if len(byServer) == 0 {
			break
		}
		var sending sync.WaitGroup
		results := map[string]*error{}
		for id, blocks := range byServer {
			result := new(error)
			results[id] = result
			safego.Go(&sending, func() error { return f.storeOn(id, blocks, timePerByte) }, func(err error) { *result = err })
		}
		sending.Wait()
		for id, result := range results {
			if err := *result; err != nil {
				f.env.Log.Warn("could not store stream rows on a replica", "table", f.table.Name, "server", id, "err", api.Plain(err))
				failed[id], failures = true, errors.Join(failures, fmt.Errorf("server %s: %w", id, api.Plain(err)))
				continue
			}
			for _, b := range byServer[id] {
				b.Block.Servers = append(b.Block.Servers, id)
			}
		}
	}
	return failures
}

// missingCopies returns the replicas to which a block should still be sent.
func (f *feeder) missingCopies(b *pb.WriteBlock, failed map[string]bool) (out []string) {
	seg := f.state().Bucket(schema.Bucket(b.Bucket)).Segment()
	if seg == nil {
		return nil
	}
	// Require one extra copy of the block for each server that the segment is moving away from
	// (seg.Leaving), because that server will drop its copy.
	need := min(clusterstate.BlockCopies, max(f.table.Config.Replication, 1)) + len(seg.Leaving) - len(b.Servers)
	var unreachable []string
	for _, id := range f.svc.localFirst(seg) {
		switch {
		case failed[id] || slices.Contains(b.Servers, id) || len(out) >= need:
		case f.feed.leases.unreachable(id):
			unreachable = append(unreachable, id)
		default:
			out = append(out, id)
		}
	}
	// Unreachable replicas will probably time out, so try them only if the block would otherwise
	// have no copy.
	if len(out)+len(b.Servers) == 0 {
		return unreachable
	}
	return out
}

// localFirst returns a segment's replicas in feeder priority order, but with this server first if
// it is a replica.
func (s *Service) localFirst(seg *pb.Segment) []string {
	order := feedOrder(seg)
	if i := slices.Index(order, s.env.Instance.Id); i > 0 {
		return slices.Concat(order[i:i+1], order[:i], order[i+1:])
	}
	return order
}

func (f *feeder) storeOn(server string, list []*pb.StageBlockRequest, timePerByte time.Duration) error {
	if server == f.env.Instance.Id {
		return f.svc.writes.Put(list)
	}
	client, err := f.svc.client(server)
	for len(list) > 0 && err == nil {
		n, size := 1, len(list[0].Data)
		for ; n < len(list) && size+len(list[n].Data) <= maxBlockBytes; n++ {
			size += len(list[n].Data)
		}
		err, list = sendBlocks(f.ctx, client, list[:n], timePerByte), list[n:]
	}
	return err
}

func sendBlocks(ctx context.Context, client pb.ServerClient, list []*pb.StageBlockRequest, timePerByte time.Duration) error {
	timeout := stageTimeout
	for _, b := range list {
		timeout += time.Duration(len(b.Data)) * timePerByte
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := client.StageBlocks(ctx, &pb.StageBlocksRequest{ProtocolVersion: api.ProtocolVersion, Blocks: list})
	return err
}

// checkStaged fails if no current replica of a block's bucket has the block. A former replica may be
// decommissioned at any time, so its copy is not durable.
func (f *feeder) checkStaged(list []*pb.WriteBlock) error {
	t := f.state()
	for _, b := range list {
		replicas := t.Bucket(schema.Bucket(b.Bucket)).Segment().GetReplicas()
		if len(b.Data) == 0 && !slices.ContainsFunc(b.Servers, func(id string) bool { return slices.Contains(replicas, id) }) {
			return fmt.Errorf("bucket %d moved to other servers before its rows were committed", b.Bucket)
		}
	}
	return nil
}
