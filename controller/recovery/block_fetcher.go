package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/blockarchive"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

const (
	// A server gets blockFetchTimeout to send a block, plus the time that the block takes at
	// minBlockFetchRate bytes per second.
	blockFetchTimeout = 2 * time.Second
	minBlockFetchRate = 8 << 20
	// maxLoggedBlockBytes limits the inline blocks that one round reads from the Raft log.
	maxLoggedBlockBytes = 64 << 20
)

// errBlockUnavailable is returned when no server can provide a committed block.
var errBlockUnavailable = errors.New("could not fetch committed rows")

// blockFetcher gets the data of committed blocks for the archiver.
type blockFetcher struct {
	arc *Archive
	// failing holds the IDs of the servers whose last request failed. They are tried last, so that a
	// frozen server costs one timeout instead of one per block.
	failing sync.Map
}

// source returns a function that reads the data of the write blocks in st. archived is the log
// index of the last archived state.
//
// Small blocks are stored inline in their commit. The state drops that data about a second after
// the commit, but the Raft log still has it. Reading it from the log saves one request to a server
// per small INSERT.
func (f *blockFetcher) source(st *state.State, archived uint64) blockarchive.Source {
	logged := sync.OnceValue(func() map[string][]byte { return f.readInlineBlocks(archived, st.Index) })
	return func(ctx context.Context, b *pb.WriteBlock) ([]byte, error) {
		if b.Bytes <= clusterstate.MaxInlineBlockBytes {
			if data := logged()[b.Id]; blockarchive.Matches(b, data) {
				return data, nil
			}
		}
		return f.fetch(ctx, st, b)
	}
}

// readInlineBlocks returns the data of the inline blocks in the log entries (after, to], by block ID.
func (f *blockFetcher) readInlineBlocks(after, to uint64) map[string][]byte {
	blocks, size := map[string][]byte{}, 0
	var collect func(*pb.Command)
	collect = func(cmd *pb.Command) {
		for _, inner := range cmd.GetBatch().GetCommands() {
			collect(inner)
		}
		for _, table := range cmd.GetCommitWrites().GetTables() {
			for _, b := range table.Blocks {
				blocks[b.Id] = b.Data
				size += len(b.Data)
			}
		}
	}
	// An error only ends the scan: the remaining blocks are fetched from the servers.
	_ = f.arc.Cluster.Node.Commands(after, to, func(_ uint64, raw []byte) error {
		cmd := &pb.Command{}
		if proto.Unmarshal(raw, cmd) == nil {
			collect(cmd)
		}
		if size > maxLoggedBlockBytes {
			return fmt.Errorf("could not read row blocks from the Raft log: their total size exceeds the limit of %d MiB", maxLoggedBlockBytes>>20)
		}
		return nil
	})
	return blocks
}

// fetch requests a block from the servers that staged it and from the replicas of its partition.
func (f *blockFetcher) fetch(ctx context.Context, st *state.State, b *pb.WriteBlock) ([]byte, error) {
	var healthy, failing []string
	for _, id := range st.BlockServers(b) {
		if _, failed := f.failing.Load(id); failed {
			failing = append(failing, id)
		} else {
			healthy = append(healthy, id)
		}
	}
	var errs []error
	for _, id := range slices.Concat(healthy, failing) {
		data, err := f.fetchFrom(ctx, st.Instance(id), b)
		if err == nil {
			f.failing.Delete(id)
			return data, nil
		}
		f.failing.Store(id, true)
		errs = append(errs, fmt.Errorf("server %s: %w", id, err))
	}
	if len(errs) == 0 {
		errs = append(errs, errors.New("the rows are stored only on servers that are no longer registered in the cluster"))
	}
	return nil, fmt.Errorf("%w of table %q: %w", errBlockUnavailable, st.Table(b.TableId).GetName(), errors.Join(errs...))
}

func (f *blockFetcher) fetchFrom(ctx context.Context, server *pb.Instance, b *pb.WriteBlock) ([]byte, error) {
	conn, err := f.arc.Cluster.Peers.Conn(server.GrpcAddr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, blockFetchTimeout+time.Duration(b.Bytes)*time.Second/minBlockFetchRate)
	defer cancel()
	res, err := pb.NewServerClient(conn).FetchBlock(ctx, &pb.FetchBlockRequest{ProtocolVersion: api.ProtocolVersion, Id: b.Id})
	if err != nil {
		return nil, api.Plain(err)
	}
	if !blockarchive.Matches(b, res.Data) {
		return nil, fmt.Errorf("block %s has a wrong checksum", b.Id)
	}
	return res.Data, nil
}
