package server

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/blocks"
)

// sweepBlocksInterval is how often unneeded blocks are deleted.
const sweepBlocksInterval = 10 * time.Second

// writeStream is the stream config of write partitions.
var writeStream = &schema.StreamConfig{Kind: "writes", Decoder: "writes", Start: "smallest"}

// maxWriteBlocks is the block count at which a segment ends. It bounds the cluster state, which
// lists every block.
const maxWriteBlocks = 20_000

// streamOf returns the stream config for a table's consumers, which may read its write partition.
func streamOf(t *schema.Table) *schema.StreamConfig {
	s := t.Config.Stream
	switch {
	case s == nil:
		return writeStream
	case t.Config.Consumes():
		return s
	}
	w := *writeStream
	w.FlushRows, w.FlushTime, w.FlushBytes = s.FlushRows, s.FlushTime, s.FlushBytes
	return &w
}

// needsConsumers reports whether a table has a stream or a write partition.
func needsConsumers(t *clusterview.Table) bool {
	return t.Def.Config.Stream != nil || t.Partitions[api.WritePartition] != nil
}

// writeStore holds the write blocks of a server and fetches missing ones. It is safe for
// concurrent use.
type writeStore struct {
	env   *serverEnv
	peers *peers
	// blocks holds the blocks on this server's disk. It is nil until the store is opened.
	blocks *blocks.Store
}

// newWriteStore returns a store that has yet to be opened.
func newWriteStore(env *serverEnv, pool *peers) *writeStore {
	return &writeStore{env: env, peers: pool}
}

// source returns a table's write partition as a stream.
func (s *writeStore) source(table uint32) ingest.Source { return &writeSource{s, table} }

// close closes the block files, if they were opened.
func (s *writeStore) close() error {
	if s.blocks == nil {
		return nil
	}
	return s.blocks.Close()
}

// openBlocks opens the block files. It must be called before the store is used.
func (s *writeStore) openBlocks() (err error) {
	s.blocks, err = blocks.Open(s.env.FS, filepath.Join(s.env.DataDir, "blocks"))
	return err
}

// StageBlock durably stores a block of rows ahead of its commit. It fails if the checksum is wrong
// or the server is draining.
func (s *writeStore) StageBlock(_ context.Context, b *pb.WriteBlock, data []byte) error {
	if s.env.draining.Load() {
		return api.Errorf(http.StatusServiceUnavailable, "server %s is shutting down and does not accept writes", s.env.Instance.Id)
	}
	if got := blocks.Sum(data); got != b.GetCrc() {
		return api.Errorf(http.StatusBadRequest, "block %s arrived with checksum %08x, expected %08x", b.GetId(), got, b.GetCrc())
	}
	return s.blocks.Put(blocks.Block{ID: b.Id, Staged: time.UnixMicro(b.StagedMicros), Data: data, Sum: b.Crc})
}

// DropBlocks discards staged blocks that will not be committed.
func (s *Server) DropBlocks(_ context.Context, ids []string) error {
	s.writes.blocks.Drop(ids...)
	return nil
}

// runSweepLoop deletes unneeded blocks until the server closes: those whose segments are durable,
// and those that expired uncommitted.
func (s *writeStore) runSweepLoop() {
	for sleep(s.env.ctx, sweepBlocksInterval) {
		s.sweepBlocks()
	}
}

func (s *writeStore) sweepBlocks() {
	if s.blocks.Len() > 0 {
		// The extra hour allows for clock skew.
		s.blocks.Sweep(s.wantedBlocks, s.env.Now().Add(-api.StagedFor-time.Hour))
	}
}

// wantedBlocks returns the committed blocks whose segments are not durable yet. known is false if
// the view is stale.
func (s *writeStore) wantedBlocks() (wanted map[string]bool, known bool) {
	st := s.env.view.State()
	if !st.Synced || s.env.view.Stale() != 0 {
		return nil, false
	}
	wanted = map[string]bool{}
	for _, t := range st.Tables {
		for b := range t.Blocks(0) {
			wanted[b.Id] = true
		}
	}
	return wanted, true
}

// StageBlock implements pb.ServerServer.
func (g grpcServer) StageBlock(ctx context.Context, r *pb.StageBlockRequest) (*pb.StageBlockResponse, error) {
	if err := checkVersion(r.ProtocolVersion); err != nil {
		return nil, err
	}
	return &pb.StageBlockResponse{}, api.ToStatus(g.s.StageBlock(ctx, r.Block, r.Data))
}

// DropBlocks implements pb.ServerServer.
func (g grpcServer) DropBlocks(ctx context.Context, r *pb.DropBlocksRequest) (*pb.DropBlocksResponse, error) {
	return &pb.DropBlocksResponse{}, api.ToStatus(g.s.DropBlocks(ctx, r.Ids))
}

// wipe drops all unneeded blocks and compacts the files, so that their bytes leave the disk.
func (s *writeStore) wipe(st *clusterview.State) error {
	s.sweepBlocks()
	s.blocks.DropWhere(neverCommitted(st))
	return s.blocks.Compact()
}
