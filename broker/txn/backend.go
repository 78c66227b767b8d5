package txn

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"iter"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Writer brings what statements write to servers and controllers. It is safe for concurrent
// use. Its errors have the SQLSTATE that the client is to see.
type Writer interface {
	CommitIndex
	CommitLog
	HistoryPruner
	// Stage puts rows of a table into files of servers, where nobody sees them until their
	// block is published. The columns of rows are those of the table's schema, in order. A block of
	// at most carry bytes may instead hold its rows itself, which costs no time until it is published.
	Stage(ctx context.Context, t *schema.Table, rows *column.Batch, carry int) (*pb.WriteBlock, error)
	// Insert stages rows and publishes them, together with what others insert at the time.
	Insert(ctx context.Context, t *schema.Table, rows *column.Batch) error
	// Publish carries out commands in one step, all or none. When it returns, the statements
	// of this broker see it. An error of the code TransactionUnknown leaves it open whether it
	// was done.
	Publish(ctx context.Context, cmds []*pb.Command) error
	// Written returns how many rows of a table are committed that statements of this broker see.
	Written(table uint32) uint64
	// Known returns the entry of the log up to which statements of this broker know all definitions.
	Known() uint64
	// Discard tells that staged blocks are not going to be published. It does not wait.
	Discard(blocks []*pb.WriteBlock)
}

// DDLApplier brings changes of definitions to the controllers. It is safe for concurrent use.
type DDLApplier interface {
	// Define has commands checked and carried out, or only checked. When it returns, the
	// statements of this broker see the change.
	Define(ctx context.Context, r *pb.DefineRequest) (*pb.DefineResponse, error)
	// Draw takes the next numbers of a sequence, which nobody else gets, and returns it.
	Draw(ctx context.Context, sequence uint32, count uint64) (*pb.SQLObject, error)
	// Abandon drops a table that a transaction made which is given up. It does not wait.
	Abandon(table string)
	// Broker is the id of this broker.
	Broker() string
	// With returns the catalog with what only one session sees: changes that are not
	// published yet, and its temporary tables.
	With(changes []*pb.Change, temps []*plan.Virtual) catalog.Reader
}

func AllocationError(err error) error {
	var e *api.Error
	if errors.As(err, &e) {
		return DDLError(err, sqlerr.SequenceLimit)
	}
	return sqlerr.New(sqlerr.CannotConnectNow, "could not allocate sequence values from any controller: %w", err)
}

// CommitIndex is the part of Writer that knows commits of temporal tables.
type CommitIndex interface {
	// Head returns the number of the latest commit that statements of this broker see.
	Head() uint64
}

// HistoryPruner is the part of Writer that has temporal tables forget.
type HistoryPruner interface {
	// Horizons returns how far back a table knows its past, nil for all of it, and how far its RETAIN asks for
	// now, nil if it asks for nothing.
	Horizons(t *schema.Table) (now, due *pb.Horizon)
	// KnownSince returns the first commit as of which a table can be read, and its time in µs; 0 for all of them.
	KnownSince(table uint32) (commit uint64, micros int64)
	// Erasures returns the commits after one by which ERASE took rows from a table, 0 for all tables, rising.
	Erasures(table uint32, after uint64) []uint64
	// Objects iterates over the objects of the cluster, in no order.
	Objects() iter.Seq[*pb.SQLObject]
	// Undisturbed waits until nothing is being erased from a table.
	Undisturbed(ctx context.Context, table uint32) error
	// Erased waits until nobody sees the rows any more that a job erases, and returns how many these were.
	Erased(ctx context.Context, job uint64) (rows uint64, err error)
}

func (tx *Txn) HistoryPruner(what string) (HistoryPruner, error) {
	f := tx.Writer
	if f == nil {
		return nil, sqlerr.Unsupported(what + " on this server")
	}
	return f, nil
}

// CommitLog is the part of Writer that has the records of commits.
type CommitLog interface {
	// Commits iterates over all commits, until one cannot be read.
	Commits(ctx context.Context) iter.Seq2[*pb.Commit, error]
	// OwnCommits returns a function that tells whether what a commit did to the table of an id is a part of
	// the past of a table, which may be a clone.
	OwnCommits(table uint32) func(id uint32, commit uint64) bool
	// TableThen returns a temporal table with the columns that it had at a commit.
	TableThen(id uint32, commit uint64) (*schema.Table, error)
}

func RandomText() string {
	b := make([]byte, 8)
	rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}

// DDLError gives the refusal of a controller its SQLSTATE.
func DDLError(err error, whenTaken string) error {
	var e *api.Error
	if err == nil || !errors.As(err, &e) {
		return err
	}
	codes := map[int]string{
		http.StatusBadRequest: sqlerr.InvalidParameter, http.StatusNotFound: sqlerr.UndefinedTable, http.StatusConflict: whenTaken,
		http.StatusUnprocessableEntity: sqlerr.FeatureNotSupported, http.StatusServiceUnavailable: sqlerr.CannotConnectNow,
		api.StillReferred: ddl.DependentObjects, api.NoKeyThere: ddl.InvalidForeignKey, api.Forgotten: sqlerr.PastForgotten,
	}
	code := codes[e.Code]
	if code == "" {
		code = sqlerr.SystemError
	}
	out := sqlerr.New(code, "%s", e.Message)
	switch code {
	case sqlerr.CannotConnectNow:
		return out.WithHint("Check whether the change was applied before you retry.")
	case sqlerr.SerializationFailure:
		return out.WithHint("Another session made a conflicting change. Retry the statement or the whole transaction.")
	}
	return out
}
