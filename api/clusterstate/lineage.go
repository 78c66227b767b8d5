package clusterstate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Lineage returns an ID that a table shares with its clones, branches and backups, and which
// therefore identifies everything that may contain copies of its rows. The ID survives renames and
// restores.
func Lineage(t *pb.Table) string {
	return cmp.Or(t.GetLineage(), fmt.Sprintf("%d-%d", t.GetId(), t.GetCreatedMicros()))
}

// LineageStart returns when the first table of a lineage was created, or the zero time if lineage is malformed.
func LineageStart(lineage string) time.Time {
	var id, micros int64
	if _, err := fmt.Sscanf(lineage, "%d-%d", &id, &micros); err != nil {
		return time.Time{}
	}
	return time.UnixMicro(micros)
}

// OwnCommit reports whether a commit to the table with the given id is part of t's history. That is
// the case if id is t's own ID, or if t is a copy of that table and inherited the commit because
// the copy was made later.
func OwnCommit(t *pb.Table, id uint32, commit uint64) bool {
	return id == t.GetId() || slices.ContainsFunc(t.GetAncestors(), func(a *pb.Ancestor) bool { return a.TableId == id && commit <= a.Last })
}

// LedgerPrefix is the deep store prefix of ingestion ledgers. A ledger lists the source files that
// a table ingesting from S3 has discovered. It is keyed by the ID that Lineage returns for the
// table.
const LedgerPrefix = "sources/"
