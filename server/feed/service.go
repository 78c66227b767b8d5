// Package feed ingests the stream of a table that SQL also writes to: a temporal table, a
// writable upsert table, or an upsert table of change events. Such a table needs a single order over
// the rows of each key, whatever their source and stream partition. A feeder, which is a server that reads the stream, therefore commits micro-batches
// of records to the table's buckets (hash partitions by key), just as a broker commits SQL writes.
// Package consume then appends the committed rows to segments.
//
// A table with one bucket, commit markers or change events elects one feeder. Otherwise, every server that holds
// a bucket is a feeder and leases a share of the stream's partitions.
//
// Elections and leases are best effort, and it is safe for two feeders to read the same partition.
// Each commit lists its offset ranges, and the Raft log accepts it only if they start where the
// previous commit ended. A feeder whose commit is rejected restarts from the committed offsets.
//
// Package streams reads the partitions. Each one's sink (blockSink) decodes records for the next commit.
//
// feedStatus.mu and leaseTable.mu are never held together or during I/O.
package feed

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/peer"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Service holds the settings and dependencies that transactional stream ingestion shares across all
// tables on a server.
type Service struct {
	// These default to the constants of the same names. Tests lower them before the start.
	MaxBufferedBytes, MaxGroupLag                    int64
	MaxUnappendedRows                                uint64
	ElectionInterval, FailoverAfter, RecheckInterval time.Duration

	// Execute runs a fragment on this server. It must be set before the first feed starts.
	Execute func(ctx context.Context, queryID string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error)

	// Blocks reads spilled rows back. It must be set before the first feed starts.
	Blocks *blockstore.Reader

	// Sessions is the number of running sessions, which a draining server waits for.
	Sessions atomic.Int32

	env      *instance.Env
	feeds    sync.Map // the running feeds, as *Feed by table ID
	owners   atomic.Pointer[tableOwners]
	peers    *peer.Pool
	locks    *locks.Manager
	uploader *blockstore.Uploader
	inline   blockstore.InlineBudget
	sharers  atomic.Int32 // the number of feeders that share the memory for buffers; see feeder.fillsBuffer
	// waitingBytes is the sum of feeder.waitingBytes.
	waitingBytes atomic.Int64
}

// New returns a service without feeds. keys is nil if the cluster does not encrypt. The caller must close
// the service.
func New(env *instance.Env, pool *peer.Pool, keys *keyring.Ring) *Service {
	propose := func(ctx context.Context, cmd *pb.Command) (*pb.ApplyResponse, error) {
		return env.Controller.Propose(ctx, cmd)
	}
	awaitIndex := func(ctx context.Context, index uint64) error {
		_, err := env.View.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= index })
		return err
	}
	return &Service{
		MaxBufferedBytes: maxBufferedBytes, MaxGroupLag: maxGroupLag, MaxUnappendedRows: maxUnappendedRows,
		ElectionInterval: electionInterval, FailoverAfter: failoverAfter, RecheckInterval: recheckInterval,
		env: env, peers: pool, inline: blockstore.InlineBudget{Limit: resource.Process().Inline},
		locks: locks.NewManager(locks.Config{Instance: env.Instance.GetId(), Propose: propose, AwaitIndex: awaitIndex}),
		uploader: blockstore.NewUploader(env.Ctx, blockstore.UploaderConfig{
			Store: func(context.Context) (objstore.Store, error) { return env.DeepStore, nil }, Keys: keys, Propose: propose,
			State: env.View.State, Interval: uploadInterval, Patience: uploadPatience, Log: env.Log, BufferBytes: resource.Process().Uploading,
		}),
	}
}

// Close stops the uploads and releases the locks. All feeds must have stopped.
func (s *Service) Close() {
	s.uploader.Close()
	s.locks.Close()
}

// UploadsSettled reports whether no block that was staged before a log index can still appear in the
// deep store.
func (s *Service) UploadsSettled(index uint64) bool { return s.uploader.Settled(index) }

// client returns a client of another server.
func (s *Service) client(server string) (pb.ServerClient, error) {
	addr := s.env.View.State().Instances[server].GetGrpcAddr()
	if addr == "" {
		return nil, errors.New("cannot connect to the other server: its address is unknown")
	}
	return s.peers.Client(addr)
}

// Feed manages transactional stream ingestion for one table on this server. It outlives individual
// ingestion sessions (see session) and is safe for concurrent use.
type Feed struct {
	*streams.Table
	Stream *streams.Stream // the table's stream; the owner of the Feed must close it

	env        *instance.Env
	svc        *Service
	feeder     atomic.Pointer[feeder] // nil while this server does not read the stream
	appended   func(table uint32) map[schema.Bucket]uint64
	status     feedStatus
	contention contention
	leases     *leaseTable
	announced  atomic.Uint64 // version of the status that the peers were last sent
	// listedMillis is the time of this server's last listing whose partitions are all registered, or 0.
	listedMillis atomic.Int64
}

// NewFeed returns a feed that is idle until Run. appended provides backpressure: it returns how far the
// local consumers have read their buckets.
func (s *Service) NewFeed(t *streams.Table, appended func(table uint32) map[schema.Bucket]uint64) *Feed {
	fd := &Feed{
		Table: t, Stream: t.NewStream("stream", t.OpenStream), env: s.env, svc: s, appended: appended,
		leases: newLeaseTable(t.Def().ID, s.env.Instance.Id, s.ElectionInterval),
	}
	fd.Stream.SinkError = fd.stuckCommit
	return fd
}

// state returns the table in this server's view, or nil if it was dropped.
func (fd *Feed) state() *clusterview.Table { return fd.env.View.State().Tables[fd.Def().ID] }

// impaired reports whether the disk is failing, or reading or committing has failed for long enough to
// fail over.
func (fd *Feed) impaired() bool {
	timeout := fd.svc.FailoverAfter
	return fd.env.Disk.Err() != nil || fd.unreachable() || fd.status.cannotCommit(timeout) || fd.env.View.Stale() > timeout
}

// Unavailable reports whether another server should be elected instead of this one.
func (fd *Feed) Unavailable() bool {
	return fd.groupImpaired() || fd.env.Draining.Load() && fd.leases.status().Health == pb.FeederHealth_FEEDER_IDLE
}

// Progress returns the staleness of each stream partition that this server reads. It includes the
// time for which a commit has been held up, but not the wait until a commit is due.
func (fd *Feed) Progress() (out []*pb.PartitionProgress) {
	heldUp := fd.heldUp()
	for partition, tracker := range fd.Trackers {
		if tracker.Reading() {
			out = append(out, &pb.PartitionProgress{TableId: fd.Def().ID, Partition: partition, StalenessMillis: max(tracker.Staleness(), heldUp).Milliseconds()})
		}
	}
	return out
}

// AwaitsPartitions reports whether this server should read the stream but has not started on any partition.
func (fd *Feed) AwaitsPartitions() bool {
	return fd.feeder.Load() != nil && len(fd.Stream.Tracked()) == 0
}
