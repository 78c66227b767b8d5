package clusterstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Lineage returns an ID that survives renames and restores. A table's clones, branches and backups
// share it, because they may contain its rows.
func Lineage(t *pb.Table) string {
	return cmp.Or(t.GetLineage(), fmt.Sprintf("%d-%d", t.GetId(), t.GetCreatedMicros()))
}

// OwnCommit reports whether a commit to the table with the given id is part of t's history. That is
// the case if id is t itself, or if t was copied from that table after the commit.
func OwnCommit(t *pb.Table, id uint32, commit uint64) bool {
	return id == t.GetId() || slices.ContainsFunc(t.GetAncestors(), func(a *pb.Ancestor) bool { return a.TableId == id && commit <= a.Last })
}

// LedgerPrefix is the deep store prefix under which a table that ingests from S3 records the files
// that it has discovered. The records are keyed by the table's Lineage.
const LedgerPrefix = "sources/"
