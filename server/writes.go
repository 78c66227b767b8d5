package server

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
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
func consumed(t *clusterview.Table) bool {
	return t.Def.Config.Stream != nil || t.Partitions[api.WritePartition] != nil
}

// openBlocks opens the block files. It must be called before the store is used.
func (s *Server) openBlocks() (err error) {
	s.blocks, err = blocks.Open(s.cfg.FS, filepath.Join(s.cfg.DataDir, "blocks"))
	return err
}

// StageBlock durably stores a block of rows ahead of its commit. It fails if the checksum is wrong
// or the server is draining.
func (s *Server) StageBlock(_ context.Context, b *pb.WriteBlock, data []byte) error {
	if s.draining.Load() {
		return api.Errorf(http.StatusServiceUnavailable, "server %s is shutting down and does not accept writes", s.cfg.Instance.Id)
	}
	if got := blocks.Sum(data); got != b.GetCrc() {
		return api.Errorf(http.StatusBadRequest, "block %s arrived with checksum %08x, expected %08x", b.GetId(), got, b.GetCrc())
	}
	return s.blocks.Put(blocks.Block{ID: b.Id, Staged: time.UnixMicro(b.StagedMicros), Data: data, Sum: b.Crc})
}

// DropBlocks discards staged blocks that will not be committed.
func (s *Server) DropBlocks(_ context.Context, ids []string) error {
	s.blocks.Drop(ids...)
	return nil
}

// runSweepLoop deletes unneeded blocks until the server closes: those whose segments are durable,
// and those that expired uncommitted.
func (s *Server) keepBlocks() {
	for sleep(s.ctx, sweepBlocksInterval) {
		s.sweepBlocks()
	}
}

func (s *Server) sweepBlocks() {
	if s.blocks.Len() > 0 {
		// The extra hour allows for clock skew.
		s.blocks.Sweep(s.wantedBlocks, s.cfg.Now().Add(-api.StagedFor-time.Hour))
	}
}

// wantedBlocks returns the committed blocks whose segments are not durable yet. known is false if
// the view is stale.
func (s *Server) wantedBlocks() (wanted map[string]bool, known bool) {
	st := s.view.State()
	if !st.Synced || s.view.Stale() != 0 {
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
