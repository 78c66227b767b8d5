package session

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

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
	With(changes []*pb.Change, temps []*plan.Virtual) Reader
}

// localCatalog is what a session's own catalog was made of.
type localCatalog struct {
	catalog Reader
	last    *pb.Command // of the transaction's definitions
	temps   int         // version of the temporary tables and views
}

// catalog returns what names mean to the session: what they mean to everybody, but for the
// changes of its open transaction, its temporary tables and views.
func (tx *Txn) catalog() Reader {
	last, effects := tx.writes.effects()
	if last == nil && len(tx.temps.tables) == 0 && len(tx.temps.views) == 0 {
		tx.local = localCatalog{}
		return tx.Shared
	}
	if tx.local.catalog == nil || tx.local.last != last || tx.local.temps != tx.temps.version {
		tx.local = localCatalog{tx.Definer.With(append(slices.Clip(effects), tx.temps.viewChanges()...), tx.temps.relations()), last, tx.temps.version}
	}
	return tx.local.catalog
}

// effects returns what the definitions of a transaction change, and the last of them.
func (t *WriteSet) effects() (last *pb.Command, effects []*pb.Change) {
	for i := range t.changes {
		if c := &t.changes[i]; len(c.Effects) > 0 {
			last, effects = c.Command, append(effects, c.Effects...)
		}
	}
	return last, effects
}

// definitions returns the commands of a transaction that change definitions.
func (t *WriteSet) definitions() (out []*pb.Command) {
	for i := range t.changes {
		if c := t.changes[i].Command; c != nil {
			out = append(out, c)
		}
	}
	return out
}

// previewDDL returns the catalog as it would be after a command, without executing the command.
func (tx *Txn) previewDDL(ctx context.Context, cmd *pb.Command) (Reader, error) {
	res, err := tx.Definer.Define(ctx, &pb.DefineRequest{User: tx.User, Check: true, Before: tx.writes.definitions(), Commands: []*pb.Command{cmd}})
	if err != nil {
		return nil, ddlError(err, sqlerr.SerializationFailure)
	}
	_, effects := tx.writes.effects()
	return tx.Definer.With(append(slices.Clone(effects), res.Changes...), nil), nil
}

// hasLocalCatalog reports whether the last call of Catalog returned a session-local catalog.
func (tx *Txn) hasLocalCatalog() bool { return tx.local.catalog != nil }

// defineRequest returns a request for commands, with a new idempotency key.
func (tx *Txn) defineRequest(cmds ...*pb.Command) *pb.DefineRequest {
	return &pb.DefineRequest{User: tx.User, Key: tx.NewID() + "-" + randomText(), Commands: cmds}
}
