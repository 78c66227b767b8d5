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

// Rows that SQL writes come as blocks. A broker has them staged here, commits them by an
// entry of the log, and the consumer of the table's write partition reads them in the order
// that the log gave them, as it would read a stream (writesource.go). So replicas, seals,
// merges and audits are those of streams.

// sweepBlocksInterval is how often blocks are looked for that nobody wants any more.
const sweepBlocksInterval = 10 * time.Second

// writeStream is what consumers of the write partition go by in the place of a stream's config.
var writeStream = &schema.StreamConfig{Kind: "writes", Decoder: "writes", Start: "smallest"}

// maxWriteBlocks is the number of blocks from which on the segment that takes them ends: the
// state names each of them until then.
const maxWriteBlocks = 20_000

// streamOf returns the config of the stream that a table's partitions are read from, which may be
// its write partition.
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

// consumed tells whether a table has partitions that are read.
func consumed(t *clusterview.Table) bool {
	return t.Def.Config.Stream != nil || t.Partitions[api.WritePartition] != nil
}

// openBlocks opens the folder of staged blocks.
func (s *Server) openBlocks() (err error) {
	s.blocks, err = blocks.Open(s.cfg.FS, filepath.Join(s.cfg.DataDir, "blocks"))
	return err
}

// StageBlock keeps rows until their block is committed or dropped. When it returns without an
// error they outlive a crash.
func (s *Server) StageBlock(_ context.Context, b *pb.WriteBlock, data []byte) error {
	if s.draining.Load() {
		return api.Errorf(http.StatusServiceUnavailable, "server %s is shutting down and does not accept writes", s.cfg.Instance.Id)
	}
	if got := blocks.Sum(data); got != b.GetCrc() {
		return api.Errorf(http.StatusBadRequest, "block %s arrived with checksum %08x, expected %08x", b.GetId(), got, b.GetCrc())
	}
	return s.blocks.Put(blocks.Block{ID: b.Id, Staged: time.UnixMicro(b.StagedMicros), Data: data, Sum: b.Crc})
}

// DropBlocks forgets staged blocks that are not going to be committed.
func (s *Server) DropBlocks(_ context.Context, ids []string) error {
	s.blocks.Drop(ids...)
	return nil
}

// keepBlocks forgets blocks of rows that are in the deep store by now, or that nobody is going
// to commit, until the server closes.
func (s *Server) keepBlocks() {
	for sleep(s.ctx, sweepBlocksInterval) {
		s.sweepBlocks()
	}
}

func (s *Server) sweepBlocks() {
	if s.blocks.Len() > 0 {
		// An hour more than a transaction has: clocks differ.
		s.blocks.Sweep(s.wantedBlocks, s.cfg.Now().Add(-api.StagedFor-time.Hour))
	}
}

// wantedBlocks returns the committed blocks whose rows are not in the deep store yet; false means that
// the state is not known well enough.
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
