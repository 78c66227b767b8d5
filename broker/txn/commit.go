package txn

import (
	"context"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A commit to temporal tables records its author. It can also carry a message, an idempotency
// token, and the condition that the tables are unchanged since a given commit. The client supplies
// these with COMMIT MESSAGE 'text' TOKEN 'text' IF HEAD = n. Because most drivers issue COMMIT
// themselves, the settings commit_message, commit_token and commit_if_head do the same.

func writesTemporal(w *pb.CommitWrites) bool {
	for _, t := range w.GetTables() {
		if t.Rollback > 0 || t.Horizon != nil || slices.ContainsFunc(t.Blocks, func(b *pb.WriteBlock) bool { return len(b.Digest) > 0 }) {
			return true
		}
	}
	return false
}

// splitsRowChanges reports whether more than one of the commands adds or removes rows.
func splitsRowChanges(cmds []*pb.Command) bool {
	changesRows := func(t *pb.TableWrites) bool { return t.Truncate || t.Rollback > 0 || len(t.Blocks)+len(t.Deletes) > 0 }
	n := 0
	for _, cmd := range cmds {
		if slices.ContainsFunc(cmd.GetCommitWrites().GetTables(), changesRows) {
			n++
		}
	}
	return n > 1
}

// addCommitInfo adds the author, the message and the temporal read set to the commands of a commit.
func (tx *Txn) addCommitInfo(s *WriteSet, cmds []*pb.Command) error {
	info, err := tx.commitInfo()
	if err != nil {
		return err
	}
	tx.addTemporalReads(s, info)
	found := false
	for _, cmd := range cmds {
		switch w := cmd.GetCommitWrites(); {
		case writesTemporal(w):
			w.Info, found = info, true
			if slices.ContainsFunc(w.Tables, func(t *pb.TableWrites) bool { return t.Horizon != nil }) {
				// Only EXPIRE sets a retention horizon. Its commit records just the author and the
				// message, because the client's idempotency token applies only to row writes.
				w.Info = &pb.CommitInfo{Author: info.Author, Message: info.Message}
			}
		// The transaction writes no temporal table but has read one, so the commit must still
		// validate those reads.
		case w != nil && len(info.Reads) > 0:
			w.Info = &pb.CommitInfo{Base: info.Base, Reads: info.Reads, ReadKeys: info.ReadKeys}
		}
	}
	if found && info.Token != "" && splitsRowChanges(cmds) {
		// The controllers recognize a retry within one command, and would apply the others again.
		return sqlerr.Unsupported("a commit token for a transaction that runs DDL between its writes").
			WithHint("Run the DDL before the first write or after the last one.")
	}
	if c := tx.CommitClause; !found && c != nil {
		return sqlerr.New(sqlerr.ObjectNotInState,
			"the COMMIT options MESSAGE, TOKEN, IF HEAD and IMPORTED AT cannot be used because the transaction did not write to a temporal table").
			WithHint("Use a plain COMMIT instead.")
	}
	return nil
}

func (tx *Txn) commitInfo() (*pb.CommitInfo, error) {
	info := &pb.CommitInfo{Author: tx.User}
	info.Message, _ = tx.settings.Get("commit_message")
	info.Token, _ = tx.settings.Get("commit_token")
	var err error
	if info.Load, _, err = tx.numberSetting("commit_load", "a load number"); err != nil {
		return nil, err
	}
	if info.IfHead, info.HasHead, err = tx.numberSetting("commit_if_head", "a commit number"); err != nil {
		return nil, err
	}
	if c := tx.CommitClause; c != nil {
		if c.Message != "" {
			info.Message = c.Message
		}
		if c.Token != "" {
			info.Token = c.Token
		}
		info.ImportedMicros = tx.ImportedMicros
		if c.HasHead {
			info.HasHead, info.IfHead = true, c.Head
		}
	}
	if n := len(info.Message) + len(info.Token); n > maxCommitTextBytes {
		return nil, sqlerr.New("54000", "the commit's message and token have %d bytes, but the limit is %d", n, maxCommitTextBytes)
	}
	return info, nil
}

// numberSetting parses a setting that holds a number or is empty. what describes the number in errors.
func (tx *Txn) numberSetting(name, what string) (n uint64, isSet bool, err error) {
	v, _ := tx.settings.Get(name)
	if v == "" {
		return 0, false, nil
	}
	if n, err = strconv.ParseUint(v, 10, 63); err != nil {
		return 0, false, sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter %q: %q", name, v).
			WithHint("The value must be %s or an empty string.", what)
	}
	return n, true, nil
}

// maxCommitTextBytes is small because every process keeps the records of the last 20,000 commits in memory.
const maxCommitTextBytes = 4 << 10

// commit commits a write set atomically, or undoes it.
func (tx *Txn) commit(ctx context.Context, s *WriteSet) error {
	if s.empty() {
		return nil
	}
	var err error
	if blocks := blocksOf(s.changes); len(blocks) > 0 {
		err = tx.Writer.AwaitBacklog(ctx, blocks)
	}
	if err == nil {
		err = tx.WhenUnlocked(ctx, s.writtenTables, func() error { return tx.checkAndSend(ctx, s) })
	}
	if err != nil && sqlerr.Code(err) != sqlerr.TransactionUnknown {
		s.rollbackTo(0, tx.Writer)
		return err
	}
	// The commit has or may have succeeded, so nothing must be undone.
	releaseBlocks(s.changes, tx.Writer)
	s.changes = nil
	return err
}

// unsentError is the failure of a commit that the controllers have not seen.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// CheckNoPendingCommit returns an error if the transaction has uncommitted writes to a temporal
// table. CREATE TAG calls it before tagging the latest commit, because the tag would not include
// these writes.
func (tx *Txn) CheckNoPendingCommit(ctx context.Context) error {
	if err := tx.FlushWrites(ctx); err != nil {
		return err
	}
	for _, cmd := range tx.Writes.commands() {
		if writesTemporal(cmd.GetCommitWrites()) {
			return sqlerr.New(sqlerr.ActiveTransaction, "cannot tag the uncommitted changes of a transaction").
				WithHint("Run COMMIT first, or name an earlier commit with AT VERSION.")
		}
	}
	return nil
}

// sendCommit asks the controllers to commit a write set. A transaction that consists only of DDL is
// sent with DDLApplier.ApplyDDL, which revalidates the commands. Any other is sent with
// Writer.Publish.
func (tx *Txn) sendCommit(ctx context.Context, s *WriteSet, limits []*pb.DriftLimit) error {
	release, err := tx.awaitTurn(ctx, s)
	if err != nil {
		return unsentError{err}
	}
	defer release()
	if err := s.storeSequencePositions(); err != nil {
		return unsentError{err}
	}
	s.abortOpenLoads()
	cmds := s.commands()
	if len(cmds) == 0 {
		return nil
	}
	if err := tx.addCommitInfo(s, cmds); err != nil {
		return err
	}
	if first := slices.IndexFunc(cmds, func(c *pb.Command) bool { return c.GetCommitWrites() != nil }); first >= 0 {
		cmds[first].GetCommitWrites().DriftLimits = limits
	}
	holder := tx.Locks.Load()
	if err := holder.Check(); err != nil {
		return err
	}
	if owner := holder.Owner(); owner != nil {
		for _, c := range cmds {
			if w := c.GetCommitWrites(); w != nil {
				w.LockOwner = owner
			}
		}
	}
	if validation := tx.readValidation(s); validation != nil {
		cmds = slices.Insert(cmds, 0, validation)
	}
	if len(cmds) > len(s.definitions()) {
		for _, c := range s.definitions() {
			c.User = tx.User // selects the default privileges of new objects
		}
		err := tx.Writer.Publish(ctx, cmds)
		if err == nil && slices.ContainsFunc(cmds, func(c *pb.Command) bool { return c.GetCommitWrites().GetInfo() != nil }) {
			tx.settings.LastCommit = tx.Head()
		}
		return err
	}
	_, err = tx.DDLApplier.ApplyDDL(ctx, tx.NewDDLRequest(cmds...))
	return DDLError(err, sqlerr.SerializationFailure)
}
