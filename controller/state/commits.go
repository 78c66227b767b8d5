package state

import (
	"bytes"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Temporal tables are append-only, and commits identify their past versions. A log entry creates at
// most one commit, however many tables it writes. The state machine assigns the commit's number,
// time and hash, because they depend on the previous commit, which the proposer cannot know.

func commitEntity(c *pb.Commit) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Commit{Commit: c}}
}

// Commits iterates over the unarchived commits in order.
func (s *State) Commits() iter.Seq[*pb.Commit] { return s.commits.values("") }

// Commit returns a commit, or nil if it is archived or does not exist.
func (s *State) Commit(number uint64) *pb.Commit {
	c, _ := s.commits.get(indexKey(number))
	return c
}

// addCommit stores a commit and indexes its token and tables.
func (s *State) addCommit(c *pb.Commit) {
	s.commits.set(indexKey(c.GetNumber()), c)
	s.head = max(s.head, c.GetNumber())
	if c.GetToken() != "" && !c.GetStreamed() {
		s.tokens.set(c.GetToken(), c.GetNumber())
	}
	for _, t := range c.GetTables() {
		if !onlyExpires(t) {
			s.touched.set(tableKey(t.GetTableId()), c.GetNumber())
		}
	}
}

// onlyExpires reports whether a commit only expired history. RETAIN does that in the background, so
// it must not conflict with transactions. An erasure must, because a transaction could write the
// erased data back.
func onlyExpires(t *pb.TableCommit) bool {
	r := t.GetRemoval()
	return r != nil && !r.Erased && t.FirstSeq == t.EndSeq && t.Rollback == 0
}

// record adds a temporal table's change to the commit being built.
func (t *tx) record(c *pb.TableCommit) {
	if t.newCommit == nil {
		t.newCommit = &pb.Commit{Author: t.cmd.User}
	}
	for _, old := range t.newCommit.Tables {
		if old.TableId != c.TableId {
			continue
		}
		// Merge writes that DDL separated within one transaction into one row range.
		old.EndSeq, old.SchemaVersion, old.Blocks = c.EndSeq, c.SchemaVersion, append(old.Blocks, c.Blocks...)
		if c.Rollback != 0 {
			old.Rollback, old.FirstSeq, old.Blocks = c.Rollback, c.FirstSeq, c.Blocks
		}
		if c.Removal != nil {
			old.Removal = c.Removal
		}
		return
	}
	t.newCommit.Tables = append(t.newCommit.Tables, c)
}

// recordWrites records the rows written to a temporal table, starting at sequence number first.
func (t *tx) recordWrites(tab *pb.Table, w *pb.TableWrites, first uint64) error {
	if w.Rollback > t.head && w.Rollback != clusterstate.RollbackToEmpty {
		return notFound("commit %d does not exist", w.Rollback)
	}
	if w.Rollback > 0 && w.Rollback < tab.Horizon.GetCommit() {
		return api.Errorf(clusterstate.CodeHistoryExpired, "table %q retains no history before commit %d and cannot be rolled back to commit %d", tab.Name, tab.Horizon.Commit, w.Rollback)
	}
	c := &pb.TableCommit{TableId: tab.Id, FirstSeq: first, EndSeq: t.written(tab.Id), SchemaVersion: tab.SchemaVersion, Rollback: w.Rollback}
	for _, b := range w.Blocks {
		c.Blocks = append(c.Blocks, &pb.CommitBlock{Rows: b.Rows, Digest: b.Digest})
	}
	if c.FirstSeq < c.EndSeq || c.Rollback > 0 {
		t.record(c)
	}
	return nil
}

// beginCommit checks the idempotency token, IF HEAD and the read set. done is true if the token
// shows that the commit is already applied.
func (t *tx) beginCommit(c *pb.CommitWrites) (done bool, err error) {
	info := c.GetInfo()
	if info == nil {
		return false, nil
	}
	if t.newCommit == nil {
		t.newCommit = &pb.Commit{}
	} else if t.newCommit.Token != "" { // an earlier part of this transaction was checked
		return false, nil
	}
	if old, ok := t.tokens.get(info.Token); ok && !fromStream(c) {
		if !t.isRetryOf(old, c) {
			return false, api.Errorf(clusterstate.CodeTokenReused, "token %q was already used by commit %d, which wrote different data", info.Token, old)
		}
		if len(t.newCommit.Tables) == 0 {
			t.newCommit = nil
		}
		return true, nil
	}
	if info.HasHead {
		for _, w := range c.Tables {
			if last, _ := t.touched.get(tableKey(w.TableId)); last > info.IfHead {
				return false, api.Errorf(clusterstate.CodeHeadMoved, "table %q was changed by commit %d, which is later than the expected head commit %d", t.Table(w.TableId).GetName(), last, info.IfHead)
			}
		}
	}
	for _, id := range info.Reads {
		if last, _ := t.touched.get(tableKey(id)); last > info.Base {
			return false, conflict("table %q was modified concurrently by commit %d", t.Table(id).GetName(), last)
		}
	}
	t.newCommit.Author, t.newCommit.Message, t.newCommit.Token, t.newCommit.Streamed = info.Author, info.Message, info.Token, fromStream(c) && t.cmd.Version >= withHorizons
	return false, nil
}

// isRetryOf reports whether c has the same content as the commit with that number.
func (t *tx) isRetryOf(number uint64, c *pb.CommitWrites) bool {
	is := t.proposedTableCommits(c)
	if t.cmd.Version >= withHorizons {
		adoptLegacyDigests(t.Commit(number).GetTables(), is)
	}
	return bytes.Equal(t.contentOf(number), clusterstate.CommitContent(is))
}

// adoptLegacyDigests copies a digest from was to is if their lengths differ, so that only row
// counts are compared. Such digests come from different releases, and a retry during a rolling
// upgrade must not fail because of that.
func adoptLegacyDigests(was, is []*pb.TableCommit) {
	for _, tab := range is {
		i := slices.IndexFunc(was, func(x *pb.TableCommit) bool { return x.TableId == tab.TableId })
		if i < 0 || len(was[i].Blocks) != len(tab.Blocks) {
			continue
		}
		for n, b := range tab.Blocks {
			if old := was[i].Blocks[n]; old.Rows == b.Rows && len(old.Digest) != len(b.Digest) {
				b.Digest = old.Digest
			}
		}
	}
}

// contentOf returns the clusterstate.CommitContent of a commit. It covers temporal tables only.
func (s *State) contentOf(number uint64) []byte {
	if c := s.Commit(number); c != nil {
		return clusterstate.CommitContent(c.Tables)
	}
	for _, k := range s.runOf(number).GetTokens() {
		if k.Number == number {
			return k.Content
		}
	}
	return nil
}

// proposedTableCommits returns the temporal table changes that c would record.
func (s *State) proposedTableCommits(c *pb.CommitWrites) (out []*pb.TableCommit) {
	for _, w := range c.Tables {
		if !s.Table(w.TableId).GetTemporal() || len(w.Blocks) == 0 && w.Rollback == 0 {
			continue
		}
		x := &pb.TableCommit{TableId: w.TableId, Rollback: w.Rollback}
		for _, b := range w.Blocks {
			x.Blocks = append(x.Blocks, &pb.CommitBlock{Rows: b.Rows, Digest: b.Digest})
		}
		out = append(out, x)
	}
	return out
}

// finishCommit assigns the commit's number, time and hash and stores it. It returns answer, or the
// commit if answer is nil.
func (t *tx) finishCommit(answer proto.Message) proto.Message {
	c := t.newCommit
	if len(c.Tables) == 0 {
		return answer
	}
	last := t.Commit(t.head)
	c.Number, c.Index = t.head+1, t.Index
	c.TimeMicros = max(t.cmd.TimeMicros, last.GetTimeMicros()+1)
	c.Hash = clusterstate.CommitHash(last.GetHash(), c)
	t.addCommit(c)
	t.changed(commitEntity(c))
	if answer == nil {
		return c
	}
	return answer
}
