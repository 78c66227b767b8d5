package session

import (
	"context"
	"fmt"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// command executes a statement that returns no rows.
func (s *Session) command(ctx context.Context, r *Result, n *pg.Node) (err error) {
	switch st := n.Node.(type) {
	case *pg.Node_TransactionStmt:
		r.exec.Tag, err = s.transaction(ctx, st.TransactionStmt, r)
	case *pg.Node_LockStmt:
		r.exec.Tag, err = "LOCK TABLE", s.lockTables(ctx, st.LockStmt)
	case *pg.Node_VacuumStmt:
		r.exec.Tag, err = s.vacuumOrAnalyze(ctx, st.VacuumStmt)
	case *pg.Node_ReindexStmt:
		r.exec.Tag = "REINDEX"
		if st.ReindexStmt.Kind == pg.ReindexObjectType_REINDEX_OBJECT_TABLE {
			err = s.mustExist(ctx, st.ReindexStmt.Relation)
		}
	case *pg.Node_ClusterStmt:
		r.exec.Tag, err = "CLUSTER", s.mustExist(ctx, st.ClusterStmt.Relation)
	case *pg.Node_CheckPointStmt: // acknowledged writes are already durable
		r.exec.Tag = "CHECKPOINT"
	case *pg.Node_CreateExtensionStmt:
		r.exec.Tag, err = "CREATE EXTENSION", createExtension(r, st.CreateExtensionStmt)
	case *pg.Node_VariableSetStmt:
		r.exec.Tag, err = s.variableSet(st.VariableSetStmt, r)
	case *pg.Node_DiscardStmt:
		r.exec.Tag, err = s.discard(st.DiscardStmt)
	case *pg.Node_DeallocateStmt:
		r.exec.Tag, err = s.deallocate(st.DeallocateStmt)
	case *pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt:
		r.exec.Tag, err = s.notification(n)
	case *pg.Node_ClosePortalStmt:
		r.exec.Tag, err = s.cursors.Close(st.ClosePortalStmt.Portalname)
	default:
		return sqlerr.Unsupported(syntax.StatementName(n))
	}
	return err
}

// vacuumOrAnalyze executes VACUUM and ANALYZE. Their work happens automatically, so it only checks that
// the tables exist.
func (s *Session) vacuumOrAnalyze(ctx context.Context, v *pg.VacuumStmt) (string, error) {
	tag := "ANALYZE"
	if v.IsVacuumcmd {
		if tag = "VACUUM"; s.txn.IsOpen() {
			return "", sqlerr.New(sqlerr.ActiveTransaction, "VACUUM cannot run inside a transaction block")
		}
	}
	lookups, done := s.beginPlanning(ctx, "") // each name can take a search of the whole search path
	defer done()
	for _, n := range v.Rels {
		if err := lookups.Canceled(); err != nil {
			return "", err
		}
		if err := s.mustExist(ctx, n.GetVacuumRelation().Relation); err != nil {
			return "", err
		}
	}
	return tag, nil
}

// mustExist fails if a relation does not exist. name may be nil.
func (s *Session) mustExist(ctx context.Context, name *pg.RangeVar) error {
	if name == nil {
		return nil
	}
	rel, err := s.txn.Catalog().Find(ctx, s.settings.SearchPath(), name.Schemaname, name.Relname)
	if err == nil && rel == nil {
		err = sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name.Relname).At(int(name.Location))
	}
	return err
}

// builtInExtensions are the extensions for which CREATE EXTENSION is a no-op.
var builtInExtensions = []string{"alluvium", "plpgsql", "uuid-ossp"}

// createExtension accepts built-in extensions, so that scripts written for PostgreSQL keep working.
func createExtension(r *Result, n *pg.CreateExtensionStmt) error {
	if !slices.Contains(builtInExtensions, n.Extname) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "extension %q is not available", n.Extname).
			WithHint("gen_random_uuid, sha256 and many other extension functions are built in. See docs/reference/functions.md.")
	}
	r.exec.Notice("NOTICE", sqlerr.DuplicateObject, fmt.Sprintf("extension %q already exists, skipping", n.Extname))
	return nil
}

func (s *Session) discard(d *pg.DiscardStmt) (string, error) {
	switch d.Target {
	case pg.DiscardMode_DISCARD_ALL:
		if s.txn.IsOpen() {
			return "", sqlerr.New(sqlerr.ActiveTransaction, "DISCARD ALL cannot run inside a transaction block")
		}
		s.dropAllPrepared()
		s.cursors.Close("")
		s.restore(s.settings.AtLogin())
		s.txn.Temps.Close()
		s.sequences.Discard()
		s.listen("", false)
		s.txn.Locks.Load().UnlockAll()
		return "DISCARD ALL", nil
	case pg.DiscardMode_DISCARD_PLANS:
		return "DISCARD PLANS", nil
	case pg.DiscardMode_DISCARD_SEQUENCES:
		s.sequences.Discard()
		return "DISCARD SEQUENCES", nil
	}
	s.txn.DiscardTemps()
	return "DISCARD TEMP", nil
}
