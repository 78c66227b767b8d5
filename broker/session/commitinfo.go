package session

import (
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A commit of temporal tables tells who made it and why. COMMIT MESSAGE 'text' TOKEN 'text' IF HEAD = n
// says so, or the settings commit_message, commit_token and commit_if_head, because most drivers send
// COMMIT by themselves.

// writesTemporal tells whether a command writes to a temporal table.
func writesTemporal(w *pb.CommitWrites) bool {
	for _, t := range w.GetTables() {
		if t.Rollback > 0 || t.Horizon != nil || slices.ContainsFunc(t.Blocks, func(b *pb.WriteBlock) bool { return len(b.Digest) > 0 }) {
			return true
		}
	}
	return false
}

// addCommitInfo puts what is known of a commit into its commands.
func (tx *Txn) addCommitInfo(t *WriteSet, cmds []*pb.Command) error {
	info, err := tx.commitInfo()
	if err != nil {
		return err
	}
	for _, c := range slices.Concat(t.changes, tx.temporalReads) {
		if !c.HasBase {
			continue
		}
		if len(info.Reads) == 0 || c.Base < info.Base {
			info.Base = c.Base
		}
		if !slices.Contains(info.Reads, c.Table) {
			info.Reads = append(info.Reads, c.Table)
		}
	}
	found := false
	for _, cmd := range cmds {
		switch w := cmd.GetCommitWrites(); {
		case writesTemporal(w):
			w.Info, found = info, true
			if slices.ContainsFunc(w.Tables, func(t *pb.TableWrites) bool { return t.Horizon != nil }) { // the token is for rows
				w.Info = &pb.CommitInfo{Author: info.Author, Message: info.Message}
			}
		case w != nil && len(info.Reads) > 0: // no commit of temporal tables, but it counts on some
			w.Info = &pb.CommitInfo{Base: info.Base, Reads: info.Reads}
		}
	}
	if c := tx.commitClause; !found && c != nil {
		return sqlerr.New(sqlerr.ObjectNotInState, "COMMIT with MESSAGE, TOKEN or IF HEAD requires a transaction that has written to a temporal table").
			WithHint("Use a plain COMMIT instead.")
	}
	return nil
}

func (tx *Txn) commitInfo() (*pb.CommitInfo, error) {
	info := &pb.CommitInfo{Author: tx.User}
	info.Message, _ = tx.settings.get("commit_message")
	info.Token, _ = tx.settings.get("commit_token")
	if v, _ := tx.settings.get("commit_if_head"); v != "" {
		n, err := strconv.ParseUint(v, 10, 63)
		if err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter %q: %q", "commit_if_head", v).WithHint("The value must be a commit number or an empty string.")
		}
		info.HasHead, info.IfHead = true, n
	}
	if c := tx.commitClause; c != nil {
		if c.Message != "" {
			info.Message = c.Message
		}
		if c.Token != "" {
			info.Token = c.Token
		}
		if c.HasHead {
			info.HasHead, info.IfHead = true, c.Head
		}
	}
	return info, nil
}

// clauseOf returns what a COMMIT says of its commit, nil for nothing.
func clauseOf(r *Result) *sql.CommitClause {
	if r.exec.prepared == nil || r.exec.prepared.Parsed == nil {
		return nil
	}
	return r.exec.prepared.Parsed.CommitClause()
}
