// Package writelog stores the blocks of rows that SQL statements and transactional stream ingestion
// (package feed) write. It presents the committed blocks of each of a table's buckets as a stream
// partition, called a write partition.
//
// A writer first stages blocks, that is, stores them durably on servers. It then commits them with
// one Raft entry, which assigns their row sequence numbers. An ordinary consumer reads the write
// partition, so replication, sealing and merging work as they do for streams. A block is kept until
// its segment is in the deep store.
package writelog

import (
	"net/http"
	"path/filepath"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/blocks"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
)

// sweepBlocksInterval is how often unneeded blocks are deleted.
const sweepBlocksInterval = 10 * time.Second

// Store holds the write blocks of a server and fetches missing ones. It is safe for
// concurrent use.
type Store struct {
	env   *instance.Env
	peers *peer.Pool
	// Blocks holds the blocks on this server's disk. It is nil until the store is opened.
	Blocks *blocks.Store
}

// NewStore returns a store that has yet to be opened.
func NewStore(env *instance.Env, pool *peer.Pool) *Store {
	return &Store{env: env, peers: pool}
}

// Source returns a table's write partition as a stream.
func (s *Store) Source(table uint32) ingest.Source { return &writeSource{s, table} }

// Close closes the block files, if they were opened.
func (s *Store) Close() error {
	if s.Blocks == nil {
		return nil
	}
	return s.Blocks.Close()
}

// Open opens the block files. It must be called before the store is used.
func (s *Store) Open() (err error) {
	s.Blocks, err = blocks.Open(s.env.FS, filepath.Join(s.env.DataDir, "blocks"))
	return err
}

// Stage durably stores blocks that another node has sent ahead of their commit. It fails if a
// checksum is wrong or the server is draining.
func (s *Store) Stage(list ...*pb.StageBlockRequest) error {
	if s.env.Draining.Load() {
		return api.Errorf(http.StatusServiceUnavailable, "server %s is shutting down and does not accept writes", s.env.Instance.Id)
	}
	for _, r := range list {
		if got := crc32c.Sum(r.Data); got != r.Block.GetCrc() {
			return api.Errorf(http.StatusBadRequest, "block %s arrived with checksum %08x, expected %08x", r.Block.GetId(), got, r.Block.GetCrc())
		}
	}
	return s.Put(list)
}

// Put durably stores blocks with one fsync, without the checks of Stage.
func (s *Store) Put(list []*pb.StageBlockRequest) error {
	files := make([]blocks.Block, len(list))
	for i, r := range list {
		files[i] = blocks.Block{ID: r.Block.GetId(), Staged: time.UnixMicro(r.Block.GetStagedMicros()), Data: r.Data, Sum: r.Block.GetCrc()}
	}
	return s.Blocks.Put(files...)
}

// RunSweepLoop deletes unneeded blocks until the server closes: those whose segments are durable,
// and those that expired uncommitted.
func (s *Store) RunSweepLoop() {
	for retry.Sleep(s.env.Ctx, sweepBlocksInterval) {
		s.sweepBlocks()
	}
}

func (s *Store) sweepBlocks() {
	if s.Blocks.Len() > 0 {
		// The extra hour allows for clock skew.
		s.Blocks.Sweep(s.wantedBlocks, time.Now().Add(-clusterstate.StagedWriteTTL-time.Hour))
	}
}

// wantedBlocks returns the committed blocks whose segments are not durable yet. known is false if
// the view is stale.
func (s *Store) wantedBlocks() (wanted map[string]bool, known bool) {
	st := s.env.View.State()
	if !st.Synced || s.env.View.Stale() != 0 {
		return nil, false
	}
	wanted = map[string]bool{}
	for _, t := range st.Tables {
		for b := range t.Blocks() {
			wanted[b.Id] = true
		}
	}
	return wanted, true
}

// Wipe drops all unneeded blocks and compacts the files, which physically erases the blocks' data.
func (s *Store) Wipe(st *clusterview.State) error {
	s.sweepBlocks()
	s.Blocks.DropWhere(neverCommitted(st))
	return s.Blocks.Compact()
}

// HasBlocks reports whether this server can restore a segment of SQL writes without other servers:
// it has all of the segment's blocks, or the segment is in the deep store.
func (s *Store) HasBlocks(t *clusterview.Table, seg *pb.Segment) bool {
	next, end := seg.FirstSeq, seg.FirstSeq+seg.Rows
	for b := range t.BucketOf(seg.Partition).Blocks(next) {
		if next >= end || b.FirstSeq != next {
			break
		}
		if len(b.Data) == 0 {
			if _, err := s.Blocks.Get(b.Id); err != nil {
				return false
			}
		}
		next += b.Rows
	}
	return next >= end || seg.Status == pb.SegmentStatus_SEGMENT_DURABLE
}

// neverCommitted returns a predicate that matches blocks that can no longer be committed: blocks
// staged before their table's cutoff (StagedFromMicros), and blocks of dropped tables. Table IDs
// only increase, so an unknown ID that is lower than a known ID belongs to a dropped table.
func neverCommitted(st *clusterview.State) func(id string, staged time.Time) bool {
	newest := uint32(0)
	for id := range st.Tables {
		newest = max(newest, id)
	}
	return func(id string, staged time.Time) bool {
		table := clusterstate.TableOfBlock(id)
		if t := st.Tables[table]; t != nil {
			return staged.UnixMicro() < t.Partitions[clusterstate.WritePartition].GetStagedFromMicros()
		}
		return table != 0 && table < newest
	}
}
