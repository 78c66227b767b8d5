package clusterstate

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// TableDisabled is the pause code of a table that neither consumes nor serves queries.
const TableDisabled = "DISABLED"

// TableLocked is the pause code of a table that is disabled because one of its encryption keys is
// unusable. The table stays disabled until the key can be used again.
const TableLocked = "KEY_UNUSABLE"

// Locked returns an error message if p says that the table is disabled because one of its
// encryption keys is unusable, and "" otherwise.
func Locked(table string, p *pb.TablePause) string {
	if p.GetCode() != TableLocked {
		return ""
	}
	return fmt.Sprintf("table %q has been locked since %s: %s", table, time.UnixMicro(p.TimeMicros).UTC().Format(time.RFC3339), p.Reason)
}

// PauseOf returns the record of why a table is disabled or paused, or nil.
func PauseOf(tab *pb.Table) *pb.TablePause { return cmp.Or(tab.GetDisabled(), tab.GetPause()) }

// TableRepartitioned is the pause code of an upsert or dedup table that was paused because
// partitions were added to its stream.
const TableRepartitioned = "PARTITIONS_ADDED"

// TableDuplicateKeys is the pause code of an upsert or dedup table that was paused because a
// primary key was found in two partitions of its stream.
const TableDuplicateKeys = "DUPLICATE_KEYS"

// TableValuesMissing is the pause code of a table that could not apply a key change of its source,
// because neither the change events nor the table have all values of the row.
const TableValuesMissing = "VALUES_MISSING"

// Paused returns a message that explains why a table is paused, disabled or locked.
func Paused(table string, p *pb.TablePause) string {
	if p.Code == TableLocked {
		return Locked(table, p)
	}
	how := "paused"
	if p.Code == TableDisabled {
		how = "disabled"
	}
	text := fmt.Sprintf("table %q was %s at %s by %s", table, how,
		time.UnixMicro(p.TimeMicros).UTC().Format(time.RFC3339), cmp.Or(p.User, "the cluster"))
	if p.Reason != "" {
		text += ": " + p.Reason
	}
	return text
}

// Stopped returns a message about the partitions that are stopped until an operator acts, or "".
func Stopped(table string, partitions iter.Seq[*pb.Partition]) string {
	var stopped []*pb.Partition
	for p := range partitions {
		if p.Stop != nil {
			stopped = append(stopped, p)
		}
	}
	if len(stopped) == 0 {
		return ""
	}
	first := slices.MinFunc(stopped, func(a, b *pb.Partition) int { return cmp.Compare(a.Id, b.Id) })
	more := ""
	if n := len(stopped) - 1; n > 0 {
		more = fmt.Sprintf(" (and %d more)", n)
	}
	return fmt.Sprintf("table %q is missing recent rows: partition %s%s is stopped: %s", table, first.Name, more, first.Stop.Reason)
}
