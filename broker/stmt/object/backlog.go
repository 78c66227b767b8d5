package object

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/query/sql"
)

// awaitBacklogs waits until servers have consumed the committed rows of the tables whose schema cmds change.
// Such a change puts all rows that a bucket has not sealed into one segment, which may not fit in a server's
// memory. Consumers divide the same rows into segments that do.
//
// A query waits for these rows. If it fails, the change proceeds, because DDL must work without servers.
func awaitBacklogs(env *stmt.Env, ex *stmt.Execution, cmds []*pb.Command) error {
	for _, cmd := range cmds {
		change := cmd.GetChangeTable()
		if change.GetSchema() == nil || env.ClusterState == nil || !mayHaveBacklog(env.ClusterState().Tables[change.TableId]) {
			continue
		}
		rel := env.Catalog().ByTableID(change.TableId)
		if rel == nil || rel.Table == nil {
			continue
		}
		count := sql.Select{Columns: []*pg.Node{sql.CountAll()}, From: sql.From(env.TableRef(rel.Table, ""))}
		old := ex.Runner
		ex.Runner = env.OpenRunnerAt(ex, false, "", nil) // reads the latest rows, and gives the transaction no snapshot
		_, err := env.FirstRow(ex, syntax.Unguarded(new(sql.Builder).Statement(count.Node())))
		if ex.Runner = old; err != nil && ex.Ctx.Err() != nil {
			return context.Cause(ex.Ctx)
		}
	}
	return nil
}

// minBacklogRows is the number of unsealed rows from which a schema change waits. Brokers do not know their size.
const minBacklogRows = 1000

// mayHaveBacklog reports whether the unsealed rows of a bucket of t could take much memory. t may be nil.
func mayHaveBacklog(t *clusterview.Table) bool {
	rows := uint64(minBacklogRows)
	if t != nil && t.Def != nil && t.Def.MergesRows() {
		rows = 1 // each row can inherit long values
	}
	for bucket := range t.Buckets() {
		if seg := bucket.Segment(); seg != nil && bucket.NextSeq() >= seg.FirstSeq+rows {
			return true
		}
	}
	return false
}
