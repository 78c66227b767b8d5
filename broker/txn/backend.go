package txn

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"iter"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Writer stages rows in the deep store and commits them through the controllers. It is safe for concurrent
// use. Its errors have the SQLSTATE for the client.
type Writer interface {
	CommitIndex
	CommitLog
	HistoryPruner
	// Stage starts to upload rows, as one block for each hash bucket that receives rows. The rows
	// are invisible until their block is committed. rows has the table's columns in schema order.
	// One of the blocks carries rejected to the log of rejected records. The caller must release the blocks.
	//
	// To save a round trip, small blocks may instead keep their rows inline, to be sent with the
	// commit. carry limits the total size of such blocks in bytes.
	Stage(ctx context.Context, t *schema.Table, rows *column.Batch, rejected blockstore.Rejected, carry int) ([]*pb.WriteBlock, error)
	// Insert stages and commits rows, in a group commit with concurrent inserts. claim is the result of
	// Txn.SequenceClaim. It lists no keys, because the inserts of a group are not checked against each other.
	Insert(ctx context.Context, t *schema.Table, rows *column.Batch, claim *pb.KeyWrites) error
	// AwaitBlocks waits until staged blocks are in the deep store. Publish does that too.
	AwaitBlocks(ctx context.Context, blocks []*pb.WriteBlock) error
	// AwaitBacklog delays the commit of large blocks while servers lag behind the earlier commits to their tables.
	// It fails only if ctx ends. Insert does that too.
	AwaitBacklog(ctx context.Context, blocks []*pb.WriteBlock) error
	// Publish waits for the upload of the commands' blocks, and then commits the commands atomically.
	// When it returns, this broker sees them. After an error with the code TransactionUnknown, they
	// may or may not have committed.
	Publish(ctx context.Context, cmds []*pb.Command) error
	// AwaitLayoutSwitch waits until no rewrite holds off the writers of the tables.
	AwaitLayoutSwitch(ctx context.Context, tables []uint32) error
	// AwaitJob waits until a job has ended. It returns nil if the job's record has been deleted.
	AwaitJob(ctx context.Context, number uint64) (*pb.Job, error)
	// Written returns how many rows committed writes have added to a table, according to this
	// broker's cluster state.
	Written(table uint32) uint64
	// AppliedDDLIndex returns the log index up to which this broker has applied all DDL.
	AppliedDDLIndex() uint64
	// Release ends the lease on staged blocks. It is called once the blocks are no longer waiting for
	// a commit, whatever its outcome.
	Release(blocks []*pb.WriteBlock)
}

// CommitIndex is the part of Writer that tracks the latest commit to temporal tables.
type CommitIndex interface {
	// Head returns the number of the latest commit that statements of this broker see.
	Head() uint64
}

// CommitLog is the part of Writer that reads the commit records of temporal tables.
type CommitLog interface {
	// Log returns the commits that this broker sees now.
	Log() commitlog.Log
	// Commits iterates over all commits in order. It stops after yielding an error.
	Commits(ctx context.Context) iter.Seq2[*pb.Commit, error]
	// AwaitCommit waits, with a timeout, until this broker's cluster state includes the commit with
	// the given number.
	AwaitCommit(ctx context.Context, number uint64) (*clusterview.State, error)
	// TableAtCommit returns a temporal table with the columns that it had at a commit.
	TableAtCommit(id uint32, commit uint64) (*schema.Table, error)
}

// HistoryPruner is the part of Writer that EXPIRE and ERASE use.
type HistoryPruner interface {
	// Horizons returns two retention horizons, the points before which history is dropped. now is
	// the horizon in effect, or nil if the table has its full history. due is the horizon that the
	// table's RETAIN clause implies at the current time, or nil if there is none.
	Horizons(t *schema.Table) (now, due *pb.Horizon)
	// KnownSince returns the earliest commit at which a table can be read, and its time in Unix
	// µs. It returns 0 if no history has expired.
	KnownSince(table uint32) (commit uint64, micros int64)
	// Erasures returns, in ascending order, the ERASE commits that have removed rows from a tag's
	// tables since the tagged commit.
	Erasures(tag *clusterstate.Tag) []uint64
	// Objects iterates over the cluster's catalog objects, such as views, tags and legal holds, in
	// no particular order.
	Objects() iter.Seq[*pb.SQLObject]
	// AwaitErasure waits until nothing is being erased from a table.
	AwaitErasure(ctx context.Context, table uint32) error
	// Erased waits until the rows of an erasure job are no longer visible, and returns their
	// number.
	Erased(ctx context.Context, job uint64) (rows uint64, err error)
}

// DDLApplier sends DDL to the controllers. It is safe for concurrent use.
type DDLApplier interface {
	// ApplyDDL validates commands and, unless r.Check is set, executes them. When it returns, this
	// broker sees the change. If the change may take effect despite an error, the SQLSTATE is 08007.
	// If a request that creates a pending table fails, ApplyDDL itself abandons the table.
	ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error)
	// AllocateSequence allocates count values of the SQL sequence with the given ID, and returns
	// the updated sequence. If the ID is 0, it instead reserves an ID for a new catalog object.
	AllocateSequence(ctx context.Context, sequence uint32, count uint64) (*pb.SQLObject, error)
	// Abandon asynchronously drops a table that was created under a hidden name by a transaction
	// that has rolled back.
	Abandon(table string)
	// Broker returns the ID of this broker.
	Broker() string
	// With returns the catalog overlaid with a session's uncommitted changes and temporary tables.
	With(changes clusterview.Overlay, temps []*plan.Virtual) catalog.Reader
}

// AllocationError converts an error of DDLApplier.AllocateSequence to a SQL error.
func AllocationError(err error) error {
	var e *api.Error
	if errors.As(err, &e) {
		return DDLError(err, sqlerr.SequenceLimit)
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "could not allocate sequence values from any controller: %w", err)
}

// HistoryPruner returns tx.Writer as a HistoryPruner. If the broker accepts no writes, it returns a
// "not supported" error for the feature named by what.
func (tx *Txn) HistoryPruner(what string) (HistoryPruner, error) {
	f := tx.Writer
	if f == nil {
		return nil, sqlerr.Unsupported(what + " on this server")
	}
	return f, nil
}

// RandomText returns 16 cryptographically random hexadecimal digits.
func RandomText() string {
	b := make([]byte, 8)
	rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}

// DDLError converts a controller's error to a SQL error. whenTaken is the SQLSTATE for a conflict.
func DDLError(err error, whenTaken string) error {
	var e *api.Error
	if err == nil || !errors.As(err, &e) || sqlerr.Code(err) == sqlerr.TransactionUnknown {
		return err
	}
	codes := map[int]string{
		http.StatusBadRequest: sqlerr.InvalidParameter, http.StatusNotFound: sqlerr.UndefinedTable, http.StatusConflict: whenTaken,
		http.StatusUnprocessableEntity: sqlerr.FeatureNotSupported, http.StatusServiceUnavailable: sqlerr.CannotConnectNow,
		clusterstate.CodeKeyReferenced: ddl.DependentObjects, clusterstate.CodeNoUniqueKey: ddl.InvalidForeignKey,
		clusterstate.CodeHistoryExpired: sqlerr.HistoryExpired, http.StatusInsufficientStorage: sqlerr.ConfigLimitExceeded,
	}
	code := codes[e.Code]
	if code == "" {
		code = sqlerr.SystemError
	}
	out := sqlerr.New(code, "%s", ddl.InSQLTerms(e.Message))
	if code == sqlerr.SerializationFailure {
		return out.WithHint("Another session made a conflicting change. Retry the statement or the whole transaction.")
	}
	return out
}
