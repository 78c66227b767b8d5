// Package write is the broker's write path. It implements txn.Writer: it makes the rows of SQL
// statements durable and commits them through the controllers.
//
// Rows are encoded as blocks. A small block is sent inline in the log entry that commits it. A
// larger block is staged, that is, uploaded to the deep store (package blockstore), and the log
// entry refers to it. No server takes part in either. Concurrent small inserts share a group commit.
//
// Lock order: the mutexes of this package are never nested, and none is held during an RPC.
package write

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/keyring"
)

const (
	// uploadPatience is how long a statement waits for a deep store that accepts no upload.
	uploadPatience = 20 * time.Second
	// placeTimeout bounds the wait for a table's first server assignment.
	placeTimeout = 10 * time.Second
	// commitTimeout bounds the retries of a commit that gets no response.
	commitTimeout = 30 * time.Second
	// visibilityTimeout bounds the wait for a commit to appear in this broker's state.
	visibilityTimeout = 10 * time.Second
)

// Writer implements txn.Writer. It is safe for concurrent use.
type Writer struct {
	view     *clusterview.View
	ctl      api.Controller
	uploader *blockstore.Uploader
	log      *slog.Logger
	id       string // identifies this process in block IDs and commits
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	groups groupCommitter
	*Backpressure

	mu     sync.Mutex // guards the fields below
	blocks uint64     // counter from which the IDs of staged blocks are derived
	number uint64     // last sequence number given to a commit request of this Writer
	open   []uint64   // sequence numbers of the commit requests in flight, ascending

	inline blockstore.InlineBudget
	// CommitCache caches the archived commits that are read through Log.
	CommitCache *commitlog.Cache
}

// New returns a Writer that commits through ctl. store returns the deep store. keys is nil if the
// cluster does not encrypt.
func New(
	view *clusterview.View, ctl api.Controller, store func(context.Context) (objstore.Store, error), keys *keyring.Ring,
	backpressure *Backpressure, log *slog.Logger,
) *Writer {
	var id [9]byte
	rand.Read(id[:]) // never fails (crypto/rand)
	w := &Writer{view: view, ctl: ctl, log: log, id: hex.EncodeToString(id[:]), CommitCache: commitlog.NewCache(), Backpressure: backpressure}
	w.inline.Limit = resource.Process().Inline
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.uploader = blockstore.NewUploader(w.ctx, blockstore.UploaderConfig{
		Store: store, Keys: keys, State: view.State, Propose: ctl.Propose, Patience: uploadPatience, Log: log,
		BufferBytes: resource.Process().Uploading,
	})
	w.groups.run, w.groups.ctx, w.groups.wg = w.run, w.ctx, &w.wg
	return w
}

// Close cancels background work and waits for it.
func (w *Writer) Close() {
	w.cancel()
	w.wg.Wait()
	w.uploader.Close()
}

// buffers pools block encoding buffers.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Stage implements txn.Writer.
func (w *Writer) Stage(ctx context.Context, t *schema.Table, rows *column.Batch, rejected blockstore.Rejected, carry int) ([]*pb.WriteBlock, error) {
	rows = withOp(t, rows)
	var tail []byte
	if rejected.Count > 0 {
		var err error
		if tail, err = json.Marshal(rejected); err != nil {
			return nil, err
		}
	}
	ownSchema, err := w.encodeUnknownSchema(t)
	if err != nil {
		return nil, err
	}
	if t.Buckets() == 1 || t.BucketKey() == nil {
		b, err := w.stageBlock(ctx, t, mathrand.N(t.Buckets()), rows, ownSchema, tail, carry)
		if err != nil {
			return nil, err
		}
		return []*pb.WriteBlock{b}, nil
	}
	blocks := make([]*pb.WriteBlock, t.Buckets())
	carry = min(carry, clusterstate.MaxInlineBlockBytes)
	group, groupCtx := safego.NewGroup(ctx)
	for bucket, part := range rowblock.SplitByKey(t, rows) {
		if part != nil {
			own := tail
			tail = nil
			group.Start(func() (err error) {
				blocks[bucket], err = w.stageBlock(groupCtx, t, schema.Bucket(bucket), part, ownSchema, own, carry*part.N/rows.N)
				return err
			})
		}
	}
	err = group.Wait()
	blocks = slices.DeleteFunc(blocks, func(b *pb.WriteBlock) bool { return b == nil })
	if err != nil {
		w.Release(blocks)
		return nil, err
	}
	return blocks, nil
}

// encodeUnknownSchema returns the schema of t as JSON if servers may not know it, as after the transaction's
// own ALTER TABLE, and otherwise nil. It can be large, so the blocks of all buckets share it.
func (w *Writer) encodeUnknownSchema(t *schema.Table) ([]byte, error) {
	if known := w.view.State().Tables[t.ID]; known != nil && known.Def != nil && known.Def.Schema.Version == t.Schema.Version {
		return nil, nil
	}
	return json.Marshal(t.Schema)
}

// stageBlock starts to upload the rows of one hash bucket. It may instead embed the rows in the
// returned block if their encoded size does not exceed carry, a limit in bytes. tail is an encoded
// blockstore.Rejected, or nil. ownSchema is the result of encodeUnknownSchema.
func (w *Writer) stageBlock(
	ctx context.Context, t *schema.Table, bucket schema.Bucket, rows *column.Batch, ownSchema, tail []byte, carry int,
) (*pb.WriteBlock, error) {
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf) // the uploader does not retain the data
	data, err := rowblock.Append((*buf)[:0], rows)
	data = append(data, tail...)
	*buf = data
	if err != nil {
		return nil, sqlerr.New(sqlerr.NumericOutOfRange, "could not encode rows for table %q: %w", t.Name, err)
	}
	if len(data) > blockstore.MaxBlockBytes {
		return nil, sqlerr.New(sqlerr.ConfigLimitExceeded,
			"cannot write %d rows to table %q: their size of %d bytes exceeds the maximum block size", rows.N, t.Name, len(data))
	}
	if err := w.ensureWriteSegment(ctx, t, bucket); err != nil {
		return nil, err
	}
	w.mu.Lock()
	w.blocks++
	n := w.blocks
	w.mu.Unlock()
	b := &pb.WriteBlock{
		Id: clusterstate.BlockID(w.id, n), TableId: t.ID, Bucket: uint32(bucket), Rows: uint64(rows.N), Bytes: uint64(len(data)),
		Schema: ownSchema, SchemaVersion: t.Schema.Version, RejectedBytes: uint32(len(tail)), Layout: uint32(t.BucketLayout),
	}
	if t.MergesRows() {
		b.SumDrift = rowblock.SumDrift(t, rowblock.RunsOf(rows))
	}
	if b.SumDrift > 0 {
		b.Tombstones = countTombstones(t, rows)
	}
	if t.Model().KeepsHistory() {
		b.Digest = rowblock.Digest(rows)
		b.KeyHashes = rowblock.KeyHashes(rowblock.KeyColumns(t, rows), clusterstate.MaxCommitKeys)
	}
	if len(data) <= min(carry, clusterstate.MaxInlineBlockBytes) && w.inline.HasCapacity(w.view.State(), t.ID) {
		b.Data = bytes.Clone(data)
		return b, nil
	}
	if err := w.uploader.Add(ctx, t.Config.Encryption.Key, b, data); err != nil {
		return nil, uploadError(ctx, err)
	}
	return b, nil
}

// AwaitBlocks waits until staged blocks are in the deep store.
func (w *Writer) AwaitBlocks(ctx context.Context, blocks []*pb.WriteBlock) error {
	if err := w.uploader.Await(ctx, blocks); err != nil {
		return uploadError(ctx, err)
	}
	return nil
}

// UploadsSettled reports whether no block that was staged before a log index can still appear in the
// deep store.
func (w *Writer) UploadsSettled(index uint64) bool { return w.uploader.Settled(index) }

func uploadError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, objstore.ErrFull) {
		return sqlerr.New(sqlerr.DiskFull, "could not write rows: %w", err).
			WithHint("No rows were committed. Ask an administrator to free disk space.")
	}
	return sqlerr.New(sqlerr.IOError, "could not write rows to the deep store: %w", err).
		WithHint("No rows were committed. Retry the transaction when the deep store is available.")
}

// ensureWriteSegment makes sure that a hash bucket of t has a segment that receives SQL writes. On the
// table's first write, it asks the controller to create the write partitions and waits until servers
// have been assigned to the segment.
func (w *Writer) ensureWriteSegment(ctx context.Context, t *schema.Table, bucket schema.Bucket) error {
	assigned := func(st *clusterview.State) bool {
		// After a rewrite, the bucket may be gone. The commit then fails, and can be retried.
		return len(st.Tables[t.ID].Bucket(bucket).Segment().GetReplicas()) > 0 || st.Tables[t.ID].LayoutID() > t.BucketLayout
	}
	if assigned(w.view.State()) {
		return nil
	}
	known := w.view.State().Tables[t.ID] != nil
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	if w.view.State().Tables[t.ID].Bucket(bucket).Segment() == nil {
		_, err := w.ctl.ProposePartitions(ctx, &pb.ProposePartitionsRequest{
			ProtocolVersion: api.ProtocolVersion, TableId: t.ID, TimeMicros: time.Now().UnixMicro(),
			Partitions: clusterstate.WritePartitions(t.BucketLayout, t.Buckets()),
		})
		if err != nil {
			return controllerError(err)
		}
	}
	// If the table is dropped meanwhile, the commit reports that.
	if _, err := w.view.WaitFor(ctx, func(st *clusterview.State) bool { return assigned(st) || known && st.Tables[t.ID] == nil }); err != nil {
		return sqlerr.New(sqlerr.IOError, "no server is available to accept writes to table %q", t.Name).
			WithHint(`Run "alluvium instance list" to check the servers.`)
	}
	return nil
}

// Release implements txn.Writer.
func (w *Writer) Release(blocks []*pb.WriteBlock) { w.uploader.Release(blocks) }

// AwaitLayoutSwitch implements txn.Writer.
func (w *Writer) AwaitLayoutSwitch(ctx context.Context, tables []uint32) error {
	return w.view.AwaitLayoutSwitch(ctx, tables...)
}

// AwaitJob implements txn.Writer.
func (w *Writer) AwaitJob(ctx context.Context, number uint64) (*pb.Job, error) {
	st, err := w.view.WaitFor(ctx, func(st *clusterview.State) bool {
		return st.Index >= number && (st.Jobs[number] == nil || st.Jobs[number].FinishedMicros > 0)
	})
	return st.Jobs[number], err
}

// Written implements txn.Writer.
func (w *Writer) Written(table uint32) uint64 { return w.view.State().Tables[table].Written() }

// AppliedDDLIndex implements txn.Writer.
func (w *Writer) AppliedDDLIndex() uint64 { return w.view.State().Index }

// Publish implements txn.Writer.
func (w *Writer) Publish(ctx context.Context, cmds []*pb.Command) error {
	var blocks []*pb.WriteBlock
	for _, cmd := range cmds {
		for _, writes := range cmd.GetCommitWrites().GetTables() {
			blocks = append(blocks, writes.Blocks...)
		}
	}
	if err := w.AwaitBlocks(ctx, blocks); err != nil {
		return err
	}
	if len(cmds) == 1 && cmds[0].GetCommitWrites() != nil {
		return w.commit(cmds[0])
	}
	cmd := &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
	if len(cmds) == 1 {
		cmd = cmds[0]
	}
	cmd.Key = uuid.NewString()
	before := w.view.State()
	if err := w.propose(cmd); err != nil {
		return err
	}
	w.view.WaitForNewSchemas(w.ctx, before)
	return nil
}

// commit sends a CommitWrites command to the controllers. It adds this Writer's ID and a sequence number, so that the
// controllers apply a retried commit only once.
func (w *Writer) commit(cmd *pb.Command) error {
	c := cmd.GetCommitWrites()
	w.mu.Lock()
	w.number++
	n := w.number
	w.open = append(w.open, n)
	c.Writer, c.Number, c.Acknowledged = w.id, n, w.open[0]-1
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		i, _ := slices.BinarySearch(w.open, n)
		w.open = slices.Delete(w.open, i, i+1)
	}()
	return w.propose(cmd)
}

// propose applies a command and waits until this broker's state includes it. It ignores statement
// cancellation, because a proposed command cannot be withdrawn.
func (w *Writer) propose(cmd *pb.Command) error {
	ctx, cancel := context.WithTimeout(w.ctx, commitTimeout)
	defer cancel()
	res, err := w.ctl.Propose(ctx, cmd)
	if errors.Is(err, api.ErrConflict) && writesDisabledTable(w.view.State(), cmd) {
		// Do not report a serialization failure, which clients would retry: writes keep failing for
		// as long as the table is disabled.
		return &sqlerr.Error{Code: sqlerr.ObjectNotInState, Message: err.Error(), Err: errors.Join(err, sqlerr.ErrDisabled)}
	}
	if err != nil {
		return controllerError(err)
	}
	ctx, cancel = context.WithTimeout(w.ctx, visibilityTimeout)
	defer cancel()
	if w.view.State().Index >= res.Index {
		return nil
	}
	if _, err := w.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= res.Index }); err != nil {
		w.log.Warn("commit succeeded but is not yet visible on this broker", "index", res.Index)
	}
	return nil
}

// writesDisabledTable reports whether a command writes rows to a table that is disabled or locked.
func writesDisabledTable(st *clusterview.State, cmd *pb.Command) bool {
	for _, writes := range cmd.GetCommitWrites().GetTables() {
		if t := st.Tables[writes.TableId]; t != nil && t.Disabled() != nil {
			return true
		}
	}
	return slices.ContainsFunc(cmd.GetBatch().GetCommands(), func(part *pb.Command) bool { return writesDisabledTable(st, part) })
}

// controllerError maps an error from the controllers to a SQLSTATE.
func controllerError(err error) error {
	var e *api.Error
	if !errors.As(err, &e) {
		return ambiguousCommitError(err)
	}
	switch e.Code {
	case clusterstate.CodeHeadMoved:
		return sqlerr.New(sqlerr.HeadMoved, "%w", err).WithHint("Review the newer commits in system.commits, and retry the transaction.")
	case clusterstate.CodeKeysMayConflict:
		return txn.ErrKeysMayConflict
	case clusterstate.CodeTokenReused:
		return sqlerr.New(sqlerr.TokenReused, "%w", err).
			WithHint("Use a unique token for each commit. Reuse a token only to retry a commit with the same rows.")
	case clusterstate.CodeDuplicateRequest:
		return txn.ErrDuplicateRequest
	case clusterstate.CodeHistoryExpired:
		return sqlerr.New(sqlerr.HistoryExpired, "%w", err).WithHint("Versions retained by a tag or a hold can still be queried.")
	case http.StatusNotFound:
		return sqlerr.New(sqlerr.UndefinedTable, "%w", err)
	case clusterstate.CodeKeyReferenced:
		return sqlerr.New("2BP01", "%w", err)
	case clusterstate.CodeNoUniqueKey:
		return sqlerr.New("42830", "%w", err)
	case http.StatusConflict, http.StatusPreconditionFailed, clusterstate.CodeLockHeld, clusterstate.CodeLayoutSwitching, clusterstate.CodeSumsDrifted:
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: %w", err).WithHint("The transaction might succeed if retried.")
	case http.StatusBadRequest:
		return sqlerr.New(sqlerr.ObjectNotInState, "%w", err)
	case http.StatusInsufficientStorage:
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "%w", err)
	case http.StatusUnprocessableEntity:
		return sqlerr.New(sqlerr.FeatureNotSupported, "%w", err)
	}
	return ambiguousCommitError(err)
}

func ambiguousCommitError(err error) error {
	return sqlerr.New(sqlerr.TransactionUnknown, "could not determine whether the transaction was committed: %w", err).
		WithHint("No controller responded. Check whether the rows were written before you retry.")
}

// countTombstones returns how many rows of an upsert table delete their key.
func countTombstones(t *schema.Table, rows *column.Batch) (n uint64) {
	if i := t.Schema.Index(t.Config.TombstoneColumn()); i >= 0 {
		for row := range rows.N {
			if v := rows.Cols[i].Value(row); !v.Null && v.I != 0 {
				n++
			}
		}
	}
	return n
}
