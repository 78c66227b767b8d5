package state

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// record adds a temporal table's change to the commit being built.
func (t *tx) record(c *pb.TableCommit) {
	if t.newCommit == nil {
		t.newCommit = &pb.Commit{Author: t.cmd.User}
	}
	key := tableBucket{c.TableId, schema.BucketOfSeq(c.FirstSeq)}
	if old := t.recorded[key]; old != nil {
		// The commit already has a change for this table and bucket, as happens when DDL splits a
		// transaction's writes into several commands. Extend that change's row range.
		old.EndSeq, old.SchemaVersion, old.Blocks = c.EndSeq, c.SchemaVersion, append(old.Blocks, c.Blocks...)
		if c.Rollback != 0 {
			old.Rollback, old.FirstSeq, old.Blocks = c.Rollback, c.FirstSeq, c.Blocks
		}
		if c.Removal != nil {
			old.Removal = c.Removal
		}
		return
	}
	if t.recorded == nil {
		t.recorded = map[tableBucket]*pb.TableCommit{}
	}
	t.recorded[key], t.newCommit.Tables = c, append(t.newCommit.Tables, c)
}

type tableBucket struct {
	table  uint32
	bucket schema.Bucket
}

// emptyChange returns a commit record with an empty row range for one bucket (write partition) of a
// temporal table.
func (s *State) emptyChange(tab *pb.Table, b schema.Bucket) *pb.TableCommit {
	next := s.NextSeq(tab.Id, b)
	return &pb.TableCommit{TableId: tab.Id, FirstSeq: next, EndSeq: next, SchemaVersion: tab.SchemaVersion}
}

// recordTableChange adds a change that affects a whole temporal table but inserts no rows to the
// commit being built. It adds one record per bucket (partition of SQL writes). removal describes
// expired or erased history, and may be nil.
func (t *tx) recordTableChange(tab *pb.Table, removal *pb.Removal) {
	for b := range clusterstate.Buckets(tab) {
		c := t.emptyChange(tab, b)
		c.Removal = removal
		t.record(c)
	}
}

// bucketChanges returns a commit record for each bucket (write partition) that w affects. It must
// be called before w is applied.
func (s *State) bucketChanges(tab *pb.Table, w *pb.TableWrites) (out []*pb.TableCommit) {
	for b := range clusterstate.Buckets(tab) {
		c := s.emptyChange(tab, b)
		c.Rollback = w.Rollback
		for _, block := range w.Blocks {
			if schema.Bucket(block.Bucket) == b {
				c.EndSeq += block.Rows
				c.Blocks = append(c.Blocks, &pb.CommitBlock{Rows: block.Rows, Digest: block.Digest, SchemaVersion: block.SchemaVersion})
			}
		}
		if c.FirstSeq < c.EndSeq || c.Rollback > 0 {
			out = append(out, c)
		}
	}
	return out
}

// recordWrites records the rows that are about to be appended to a temporal table.
func (t *tx) recordWrites(tab *pb.Table, w *pb.TableWrites) error {
	if w.Rollback > t.commits.Head() && w.Rollback != clusterstate.RollbackToEmpty {
		return apierr.NotFound("commit %d does not exist", w.Rollback)
	}
	if w.Rollback > 0 && w.Rollback < tab.Horizon.GetCommit() {
		return api.Errorf(clusterstate.CodeHistoryExpired,
			"table %q retains no history before commit %d and cannot be rolled back to commit %d",
			tab.Name, tab.Horizon.Commit, w.Rollback)
	}
	if err := t.recordImport(tab, w); err != nil {
		return err
	}
	for _, c := range t.bucketChanges(tab, w) {
		t.record(c)
	}
	return nil
}

// recordImport enforces that the system times of a table increase. Imports must precede all other
// writes, and their timestamps must be ascending and not in the future.
func (t *tx) recordImport(tab *pb.Table, w *pb.TableWrites) error {
	at, p := t.newCommit.GetImportedMicros(), t.Partition(tab.Id, clusterstate.WritePartition)
	format := func(micros int64) string { return time.UnixMicro(micros).UTC().Format(time.RFC3339Nano) }
	switch {
	case at == 0 && w.Rollback > 0 && p.GetImportedRows() > 0:
		p = clone(p)
		p.ImportedRows = 0 // ends the import
		t.setPartition(p)
		return nil
	case at == 0:
		return nil
	case p == nil:
		return apierr.Invalid("the first imported commit of table %q must add rows", tab.Name)
	case t.written(tab.Id) != p.ImportedRows:
		return apierr.Invalid("cannot import history into table %q: imports must precede all other changes to its rows", tab.Name)
	case at <= p.ImportedMicros:
		return apierr.Invalid("cannot import history at %s: table %q already has history up to %s", format(at), tab.Name, format(p.ImportedMicros))
	case at > t.cmd.TimeMicros:
		return apierr.Invalid("cannot import history at %s, which is in the future", format(at))
	}
	p = clone(p)
	p.ImportedMicros = at
	for _, b := range w.Blocks {
		p.ImportedRows += b.Rows
	}
	t.setPartition(p)
	t.record(t.emptyChange(tab, 0)) // readers find a table's imports in bucket 0
	return nil
}

// beginCommit checks a commit's preconditions: its idempotency token, its IF HEAD clause (no
// written table has changed since a given commit) and its read set. done is true if the token shows
// that the commit has already been applied.
func (t *tx) beginCommit(c *pb.CommitWrites) (done bool, err error) {
	info := c.GetInfo()
	if info == nil {
		return false, nil
	}
	if t.newCommit == nil {
		t.newCommit = &pb.Commit{}
	} else if t.newCommit.Token != "" {
		// The idempotency token is set, so an earlier command of the same transaction has already
		// checked the commit's preconditions.
		return false, nil
	}
	if old, ok := t.commits.ByToken(info.Token); ok && !FromStream(c) {
		if !t.commits.IsRetryOf(old, t.proposedTableCommits(c)) {
			return false, api.Errorf(clusterstate.CodeTokenReused,
				"idempotency token %q was already used by commit %d, which wrote different data", info.Token, old)
		}
		if len(t.newCommit.Tables) == 0 {
			t.newCommit = nil
		}
		return true, nil
	}
	if info.HasHead {
		for _, w := range c.Tables {
			if last := t.commits.LastChange(w.TableId); last > info.IfHead {
				return false, api.Errorf(clusterstate.CodeHeadMoved,
					"table %q was changed by commit %d, which is later than the expected head commit %d",
					t.Table(w.TableId).GetName(), last, info.IfHead)
			}
		}
	}
	if err := t.commits.CheckReads(info, FromStream(c), t.Table); err != nil {
		return false, err
	}
	t.newCommit.Author, t.newCommit.Message, t.newCommit.Token, t.newCommit.Streamed = info.Author, info.Message, info.Token, FromStream(c)
	t.newCommit.ImportedMicros = info.ImportedMicros
	return false, nil
}

// proposedTableCommits returns the temporal table changes that c would record.
func (s *State) proposedTableCommits(c *pb.CommitWrites) (out []*pb.TableCommit) {
	for _, w := range c.Tables {
		if tab := s.Table(w.TableId); tab.GetTemporal() {
			out = append(out, s.bucketChanges(tab, w)...)
		}
	}
	return out
}

// finishCommit appends the commit being built to the commit log, unless it is empty. It returns the
// command's response: answer if that is not nil, otherwise the new commit.
func (t *tx) finishCommit(answer proto.Message) proto.Message {
	c := t.newCommit
	if len(c.Tables)+len(c.Definitions) == 0 {
		return answer
	}
	t.commits.Append(t.entry(), c)
	if answer == nil {
		return c
	}
	return answer
}
