package state

import (
	"bytes"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Temporal tables keep every row that was ever written, and tell states of the past apart by
// commits. One entry of the log makes at most one commit, whatever number of tables it writes to.
// Its number, time and hash follow from the commit before: they are what the proposer cannot know,
// and the only things here that are not chosen by it.

func commitEntity(c *pb.Commit) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Commit{Commit: c}}
}

// Commits iterates over the commits that the state has whole, the first one first.
func (s *State) Commits() iter.Seq[*pb.Commit] { return s.commits.values("") }

// Commit returns the commit of a number, nil if there is none or it is an old one.
func (s *State) Commit(number uint64) *pb.Commit {
	c, _ := s.commits.get(indexKey(number))
	return c
}

// keepCommit adds a commit behind the others.
func (s *State) keepCommit(c *pb.Commit) {
	s.commits.set(indexKey(c.GetNumber()), c)
	s.head = max(s.head, c.GetNumber())
	if c.GetToken() != "" && !c.GetStreamed() {
		s.tokens.set(c.GetToken(), c.GetNumber())
	}
	for _, t := range c.GetTables() {
		if !onlyForgets(t) {
			s.touched.set(tableKey(t.GetTableId()), c.GetNumber())
		}
	}
}

// onlyForgets tells that a commit changed nothing that a transaction may have read: RETAIN moves
// horizons by itself, and must not get in its way. What was erased could be written back.
func onlyForgets(t *pb.TableCommit) bool {
	r := t.GetRemoval()
	return r != nil && !r.Erased && t.FirstSeq == t.EndSeq && t.Rollback == 0
}

// record notes what the command does to a temporal table.
func (t *tx) record(c *pb.TableCommit) {
	if t.made == nil {
		t.made = &pb.Commit{Author: t.cmd.User}
	}
	for _, old := range t.made.Tables {
		if old.TableId != c.TableId {
			continue
		}
		// Definitions stand between writes of one transaction: its rows are one range all the same.
		old.EndSeq, old.SchemaVersion, old.Blocks = c.EndSeq, c.SchemaVersion, append(old.Blocks, c.Blocks...)
		if c.Rollback != 0 {
			old.Rollback, old.FirstSeq, old.Blocks = c.Rollback, c.FirstSeq, c.Blocks
		}
		if c.Removal != nil {
			old.Removal = c.Removal
		}
		return
	}
	t.made.Tables = append(t.made.Tables, c)
}

// recordWrites notes rows that were written to a temporal table from a number on.
func (t *tx) recordWrites(tab *pb.Table, w *pb.TableWrites, first uint64) error {
	if w.Rollback > t.head && w.Rollback != api.BackToNothing {
		return notFound("commit %d does not exist", w.Rollback)
	}
	if w.Rollback > 0 && w.Rollback < tab.Horizon.GetCommit() {
		return api.Errorf(api.Forgotten, "table %q retains no history before commit %d and cannot be rolled back to commit %d", tab.Name, tab.Horizon.Commit, w.Rollback)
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

// beginCommit checks what a client demands of its commit. done tells that the commit was made
// before, by the same token.
func (t *tx) beginCommit(c *pb.CommitWrites) (done bool, err error) {
	info := c.GetInfo()
	if info == nil {
		return false, nil
	}
	if t.made == nil {
		t.made = &pb.Commit{}
	} else if t.made.Token != "" { // the second part of a transaction that was checked
		return false, nil
	}
	if old, ok := t.tokens.get(info.Token); ok && !fed(c) {
		if !t.repeats(old, c) {
			return false, api.Errorf(api.TokenReused, "token %q was already used by commit %d, which wrote different data", info.Token, old)
		}
		if len(t.made.Tables) == 0 {
			t.made = nil
		}
		return true, nil
	}
	if info.HasHead {
		for _, w := range c.Tables {
			if last, _ := t.touched.get(tableKey(w.TableId)); last > info.IfHead {
				return false, api.Errorf(api.HeadMoved, "table %q was changed by commit %d, which is later than the expected head commit %d", t.Table(w.TableId).GetName(), last, info.IfHead)
			}
		}
	}
	for _, id := range info.Reads {
		if last, _ := t.touched.get(tableKey(id)); last > info.Base {
			return false, conflict("table %q was modified concurrently by commit %d", t.Table(id).GetName(), last)
		}
	}
	t.made.Author, t.made.Message, t.made.Token, t.made.Streamed = info.Author, info.Message, info.Token, fed(c) && t.cmd.Version >= withHorizons
	return false, nil
}

// repeats tells whether a commit did what is to be done now.
func (t *tx) repeats(number uint64, c *pb.CommitWrites) bool {
	is := t.toBe(c)
	if t.cmd.Version >= withHorizons {
		sameDigests(t.Commit(number).GetTables(), is)
	}
	return bytes.Equal(t.contentOf(number), api.CommitContent(is))
}

// sameDigests gives blocks the digests that they had where those are of another length, which is that of another
// release: they cannot be compared, and a client that tries again while brokers are upgraded must not hear that it
// wrote something else. The numbers of rows have to do.
func sameDigests(was, is []*pb.TableCommit) {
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

// contentOf tells what a commit did to temporal tables. Of other tables it knows nothing.
func (s *State) contentOf(number uint64) []byte {
	if c := s.Commit(number); c != nil {
		return api.CommitContent(c.Tables)
	}
	for _, k := range s.runOf(number).GetTokens() {
		if k.Number == number {
			return k.Content
		}
	}
	return nil
}

// toBe is what a commit will say that it did to temporal tables.
func (s *State) toBe(c *pb.CommitWrites) (out []*pb.TableCommit) {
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

// seal gives the commit of a command its number, time and hash. It is the answer of commands that
// have no other.
func (t *tx) seal(answer proto.Message) proto.Message {
	c := t.made
	if len(c.Tables) == 0 {
		return answer
	}
	last := t.Commit(t.head)
	c.Number, c.Index = t.head+1, t.Index
	c.TimeMicros = max(t.cmd.TimeMicros, last.GetTimeMicros()+1)
	c.Hash = api.CommitHash(last.GetHash(), c)
	t.keepCommit(c)
	t.changed(commitEntity(c))
	if answer == nil {
		return c
	}
	return answer
}
