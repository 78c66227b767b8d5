package state

import (
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// keyWindow is the number of recent commits whose key hashes are retained. It bounds both the state
// and the work of CheckReads. Brokers check older commits against the stored rows.
const keyWindow = 256

func keysID(commit uint64, table uint32) string {
	return key64(commit) + key32(table)
}

// AddKeys stores the key hashes of a commit.
func (l *CommitLog) AddKeys(k *pb.CommitKeys) { l.keys.Set(keysID(k.GetCommit(), k.GetTableId()), k) }

// recordKeys stores the hashes of the row keys that a new commit wrote, for conflict detection, and
// drops hashes that are keyWindow commits old.
//
// INVARIANT: a table's hashes are stored only if the commit did nothing to the table but add rows
// with these keys. A batch command may contain DDL, so no hashes are stored for its commit.
func (l *CommitLog) recordKeys(e logEntry, c *pb.Commit) {
	if c.Number > keyWindow {
		for _, k := range slices.Collect(valuesWithPrefix(l.keys, key64(c.Number-keyWindow))) {
			l.keys.Delete(keysID(k.Commit, k.TableId))
		}
	}
	for i, t := range c.Tables {
		if t.Removal.GetErased() {
			l.dropKeys(t.TableId)
		}
		if t.Rollback > 0 || t.Removal != nil {
			continue
		}
		if i > 0 && c.Tables[i-1].TableId == t.TableId {
			// c.Tables lists a table once per bucket (hash partition). The key hashes of the whole
			// table were already stored for its first entry.
			continue
		}
		if hashes := writtenKeys(e.Command.GetCommitWrites(), t.TableId); len(hashes) > 0 {
			l.AddKeys(&pb.CommitKeys{TableId: t.TableId, Commit: c.Number, Hashes: hashes})
		}
	}
}

// dropKeys drops all key hashes of a table. A short key can be recovered from its hash, so the hashes
// must not outlive an erasure or the table. Missing hashes only make CheckReads inconclusive.
func (l *CommitLog) dropKeys(table uint32) {
	for _, k := range slices.Collect(valuesWithPrefix(l.keys, "")) {
		if k.TableId == table {
			l.keys.Delete(keysID(k.Commit, table))
		}
	}
}

// writtenKeys returns the hashes of all keys written to a table, or nil if some are unknown or
// there are too many.
func writtenKeys(c *pb.CommitWrites, table uint32) (hashes []uint32) {
	for _, w := range c.GetTables() {
		if w.TableId != table {
			continue
		}
		for _, b := range w.Blocks {
			if hashes = append(hashes, b.KeyHashes...); len(b.KeyHashes) == 0 || len(hashes) > clusterstate.MaxCommitKeys {
				return nil
			}
		}
	}
	slices.Sort(hashes)
	return slices.Compact(hashes)
}

// CheckReads fails if a commit may have changed what a transaction read from temporal tables.
//
// streamed is true if the transaction commits stream records. It then does not conflict with other
// rows from the stream: the offset check orders the records of one partition, and different
// partitions have no order. Otherwise the servers that ingest the stream would abort each other's
// commits whenever a commit has too many keys to list.
func (l *CommitLog) CheckReads(info *pb.CommitInfo, streamed bool, table func(id uint32) *pb.Table) error {
	const message = "table %q was modified concurrently by commit %d"
	for _, id := range info.Reads {
		i := slices.IndexFunc(info.ReadKeys, func(k *pb.CommitKeys) bool { return k.TableId == id })
		switch last := l.LastChange(id); {
		case last <= info.Base:
		case i < 0:
			return apierr.Conflict(message, table(id).GetName(), last)
		case l.mayConflict(info.ReadKeys[i], last, streamed):
			return api.Errorf(clusterstate.CodeKeysMayConflict, message, table(id).GetName(), last)
		}
	}
	return nil
}

// mayConflict reports whether a commit in (read.Commit, last] may have changed one of the keys.
func (l *CommitLog) mayConflict(read *pb.CommitKeys, last uint64, streamed bool) bool {
	for n := last; n > read.Commit; n-- {
		c := l.Commit(n)
		if c == nil || l.head-n >= keyWindow {
			return true
		}
		relevant := func(t *pb.TableCommit) bool {
			sameStream := streamed && c.Streamed && t.Rollback == 0
			return t.TableId == read.TableId && !onlyExpires(t) && !sameStream
		}
		if !slices.ContainsFunc(c.Tables, relevant) {
			continue
		}
		if written, ok := l.keys.Get(keysID(n, read.TableId)); !ok || len(read.Hashes) == 0 || intersects(written.Hashes, read.Hashes) {
			return true
		}
	}
	return false
}

func intersects(a, b []uint32) bool {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] < b[0]:
			a = a[1:]
		case a[0] > b[0]:
			b = b[1:]
		default:
			return true
		}
	}
	return false
}
