package define

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// editHybrid returns the commands that apply change to a table. For a hybrid table, it applies
// change to both the REALTIME and the OFFLINE part.
func editHybrid(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, change func(*ddl.Table) error) ([]*pb.Command, error) {
	cmd, err := object.EditCommand(env, ex, rel, change)
	if err != nil {
		return nil, err
	}
	cmds, err := editOffline(env, ex, rel, change)
	if cmd != nil {
		cmds = append(cmds, cmd)
	}
	return cmds, err
}

// editOffline returns the command that applies change to the OFFLINE part of a hybrid table. It
// returns nil if the table is not hybrid or nothing changes.
func editOffline(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, change func(*ddl.Table) error) ([]*pb.Command, error) {
	if rel.Offline == nil {
		return nil, nil
	}
	notices := len(ex.Notices)
	cmd, err := object.EditCommand(env, ex, &catalog.ResolvedRelation{Table: rel.Offline}, change)
	ex.Notices = ex.Notices[:notices]
	if cmd == nil {
		return nil, err
	}
	return []*pb.Command{cmd}, nil
}

// alterOffline returns the commands that must precede ALTER TABLE of a hybrid table: they remove the
// indexes of dropped columns from the OFFLINE table. next is the new schema.
func alterOffline(env *stmt.Env, ex *stmt.Execution, rel *catalog.ResolvedRelation, a *pg.AlterTableStmt, next *schema.Schema) ([]*pb.Command, error) {
	setsOptions := slices.ContainsFunc(a.Cmds, func(n *pg.Node) bool {
		kind := n.GetAlterTableCmd().Subtype
		return kind == pg.AlterTableType_AT_SetRelOptions || kind == pg.AlterTableType_AT_ResetRelOptions
	})
	if rel.Offline != nil && setsOptions {
		if strings.EqualFold(a.Relation.Relname, catalog.BaseName(rel.Raw)+"_"+string(schema.Offline)) {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported,
				"ALTER TABLE cannot change the options of the OFFLINE part of a hybrid table").
				WithHint("Update its table config with the REST API.")
		}
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "the options apply only to the REALTIME table of this hybrid table")
	}
	return editOffline(env, ex, rel, func(t *ddl.Table) error {
		for i := range t.Schema.Fields {
			if f := &t.Schema.Fields[i]; next.IndexID(f.ID) < 0 {
				t.RemoveFromIndexes(f.Name)
			}
		}
		current := t.Schema
		t.Schema = next
		// Only the config change is needed here. The caller drops the indexes' catalog objects.
		dropOrphanedIndexes(env, rel, t)
		t.Schema = current
		return nil
	})
}
