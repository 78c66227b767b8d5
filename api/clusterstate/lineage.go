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

// OwnCommit reports whether a commit to table id is part of t's history: id is t, or an ancestor
// from which t was later copied.
func OwnCommit(t *pb.Table, id uint32, commit uint64) bool {
	return id == t.GetId() || slices.ContainsFunc(t.GetAncestors(), func(a *pb.Ancestor) bool { return a.TableId == id && commit <= a.Last })
}

// LedgerPrefix is the deep store prefix under which tables with an S3 source record the files that
// they have discovered, by lineage.
const LedgerPrefix = "sources/"
