package txn

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// localCatalog caches the committed catalog overlaid with the session's uncommitted DDL and
// temporary objects. It also records those inputs, to detect when the cache is stale.
type localCatalog struct {
	catalog  catalog.Reader
	overlay  clusterview.Overlay
	last     *pb.Command // the transaction's last DDL command when catalog was built
	temps    int         // version of the temporary tables and views
	ddlBytes int64       // estimated memory of the uncommitted DDL
}

// Catalog returns the session's view of the catalog: the committed one, plus uncommitted DDL and
// temporary objects.
func (tx *Txn) Catalog() catalog.Reader {
	last := tx.Writes.lastDDL()
	if last == nil && len(tx.Temps.tables) == 0 && len(tx.Temps.views) == 0 {
		tx.local = localCatalog{}
		return tx.Shared
	}
	if tx.local.catalog == nil || tx.local.last != last || tx.local.temps != tx.Temps.version {
		effects, bytes := tx.Writes.effects()
		overlay := clusterview.NewOverlay(append(effects, tx.Temps.viewChanges()...), tx.local.overlay)
		tx.local = localCatalog{
			catalog: tx.DDLApplier.With(overlay, tx.Temps.relations()), overlay: overlay, last: last, temps: tx.Temps.version, ddlBytes: bytes,
		}
	}
	return tx.local.catalog
}

// CatalogBytes estimates the memory of the session-local catalog that the last call of Catalog returned.
func (tx *Txn) CatalogBytes() int64 {
	if tx.local.catalog == nil {
		return 0
	}
	return tx.local.ddlBytes + tx.local.catalog.Bytes()
}

// HasLocalCatalog reports whether the last call of Catalog returned a session-local catalog.
func (tx *Txn) HasLocalCatalog() bool { return tx.local.catalog != nil }

// NewDDLRequest returns a request for commands, with a new idempotency key.
func (tx *Txn) NewDDLRequest(cmds ...*pb.Command) *pb.ApplyDDLRequest {
	return &pb.ApplyDDLRequest{User: tx.User, Key: tx.NewID() + "-" + RandomText(), Commands: cmds}
}

// CatalogVersion changes whenever the session's plans may be stale, through DDL, a change of
// role, or a snapshot that may have other definitions.
func (tx *Txn) CatalogVersion() uint64 {
	const spread = 0x9e3779b97f4a7c15 // keeps a small index from cancelling out a small version
	return tx.Catalog().Version() ^ tx.settings.Parsed().RoleHash ^ tx.DefinitionIndex("")*spread
}

// Alters reports whether the transaction has changed the definition of a table.
func (s *WriteSet) Alters(table uint32) bool {
	return slices.ContainsFunc(s.changes, func(c Change) bool {
		return slices.ContainsFunc(c.Effects, func(e *pb.Change) bool { return e.GetTable().GetId() == table })
	})
}

// SharedVersion is like CatalogVersion, but ignores uncommitted DDL and temporary objects.
func (tx *Txn) SharedVersion() uint64 {
	return tx.Shared.Version() ^ tx.settings.Parsed().RoleHash
}

// ApplyDDL executes commands, or validates them and adds them to the open transaction. The caller
// must have authorized them. reauthorize becomes Change.Reauthorize, and warn receives the controller's warnings.
func (tx *Txn) ApplyDDL(ctx context.Context, whenTaken string, cmds []*pb.Command, reauthorize func() error, warn func(string)) error {
	req := tx.NewDDLRequest(cmds...)
	var res *pb.ApplyDDLResponse
	send := func() (err error) {
		if res, err = tx.DDLApplier.ApplyDDL(ctx, req); err != nil {
			return DDLError(err, whenTaken)
		}
		for _, w := range res.Warnings {
			warn(w)
		}
		return nil
	}
	if !tx.DefersCommit() {
		return commitStatement(ctx, send)
	}
	if err := tx.reserveIDs(ctx, cmds); err != nil {
		return err
	}
	if err := copyStrings(req); err != nil {
		return err
	}
	req.Check, req.Before = true, tx.Writes.definitions()
	version := tx.Shared.Version()
	if err := send(); err != nil {
		return err
	}
	tx.ddlValidAt = version
	if err := tx.FlushWrites(ctx); err != nil {
		return err
	}
	changes := make([]Change, len(res.Commands))
	for i, c := range res.Commands {
		changes[i].Command = c
	}
	if len(changes) == 0 {
		return nil
	}
	last := &changes[len(changes)-1]
	last.Effects, last.ddlBytes, last.Reauthorize = res.Changes, estimateDDLBytes(res), reauthorize
	tx.Writes.changes, tx.Writes.hasDDL = append(tx.Writes.changes, changes...), true
	return nil
}

// copyStrings replaces the commands of req with copies that, unlike those of proto.Clone, have their own strings. A controller in
// the same process returns the names that it was given, and each of them would keep the whole text of its script alive.
func copyStrings(req *pb.ApplyDDLRequest) error {
	encoded, err := proto.Marshal(req)
	if err != nil {
		return err
	}
	return proto.Unmarshal(encoded, req)
}

// RecheckDDL fails with 40001 if the transaction's DDL has been overtaken, which means that another session has
// since committed a conflicting change, such as a table of the same name. RecheckDDL contacts no controller unless
// the committed catalog has changed since the last check.
//
// DDL takes no locks, and Catalog lays its effects over whatever others have committed since. Overtaken effects
// would hide a REVOKE, or attach the privileges of the transaction's table to another table of the same name. A plan
// that was made with Catalog is therefore safe to run only if a later call of RecheckDDL succeeds.
func (tx *Txn) RecheckDDL(ctx context.Context) error {
	if !tx.Writes.HasDDL() {
		return nil
	}
	version := tx.Shared.Version()
	if version == tx.ddlValidAt {
		return nil
	}
	req := tx.NewDDLRequest()
	req.Check, req.Before = true, tx.Writes.definitions()
	_, err := tx.DDLApplier.ApplyDDL(ctx, req)
	if rejected, ok := errors.AsType[*api.Error](err); ok && !errors.Is(err, api.ErrUnavailable) {
		// The controller has accepted these commands before, so any rejection is a conflict.
		err = api.Errorf(api.ErrConflict.Code, "%s", rejected.Message)
	}
	if err == nil {
		tx.ddlValidAt = version
	}
	return DDLError(err, sqlerr.SerializationFailure)
}

// estimateDDLBytes returns the memory of validated commands and their effects.
func estimateDDLBytes(res *pb.ApplyDDLResponse) int64 {
	const decodedFactor = 8
	const columnBytes = 1 << 10 // a column takes a few bytes when encoded, but has several large structs
	n := decodedFactor * proto.Size(res)
	for _, c := range res.Changes {
		n += columnBytes * len(c.GetTable().GetSchema().GetColumns())
	}
	return int64(n)
}

// reserveIDs allocates IDs for new objects before the commit, because later commands of the
// transaction refer to them.
func (tx *Txn) reserveIDs(ctx context.Context, cmds []*pb.Command) error {
	for _, c := range cmds {
		if o := c.GetPutObject().GetObject(); o != nil && o.Id == 0 {
			reserved, err := tx.DDLApplier.AllocateSequence(ctx, 0, 1)
			if err != nil {
				return DDLError(err, sqlerr.SerializationFailure)
			}
			o.Id = reserved.Id
		}
	}
	return nil
}

// TempVersion changes whenever the definitions of temporary objects may have changed.
func (tx *Txn) TempVersion() int { return tx.Temps.version }

// PinnedCatalogBytes estimates what a plan can keep alive of the session's own catalog after DDL has
// replaced that catalog.
func (tx *Txn) PinnedCatalogBytes() int64 {
	if !tx.HasLocalCatalog() {
		return 0
	}
	const systemRelationBytes = 64 << 10
	n := systemRelationBytes + tx.CatalogBytes()
	for _, x := range tx.Temps.tables {
		n += x.definitionBytes()
	}
	return n
}
