package state

import (
	"bytes"
	"iter"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Temporal tables are append-only, and numbered commits identify their past versions. A log
// entry creates at most one commit, however many tables it writes. The state machine assigns the
// commit's number, time and hash, because they depend on the previous commit, which the proposer
// cannot know.

// CommitLog is the commit history of the temporal tables. It holds recent commits in full. Older
// commits are archived as runs, each a compact summary of consecutive commits.
type CommitLog struct {
	commits sortedMap[*pb.Commit] // unarchived commits, by number
	// runs holds the summaries of archived commit ranges, by last commit number.
	runs sortedMap[*pb.CommitRun]
	// keys holds the hashes of the row keys that recent commits wrote, by commit number and table.
	// They are used to detect conflicts.
	keys       sortedMap[*pb.CommitKeys]
	tokens     sortedMap[uint64] // commit numbers by idempotency token
	lastChange sortedMap[uint64] // number of each table's latest commit, by table ID
	head       uint64
	// recordBytes is the sum of commitBytes over the unarchived commits.
	recordBytes     int64
	permanentBytes  int64            // see PermanentBytes
	summaryByUser   sortedMap[int64] // sums of HistoryCharge.SummaryBytes
	summaryBytes    int64            // the total of summaryByUser
	permanentByUser sortedMap[int64]

	// definitions holds the catalog definitions as of the latest commit, except for tags. Earlier
	// states share the map, so it is never modified in place.
	definitions clusterstate.Definitions
	// bodies is the cache of WithDefinitions. It affects no result, and is shared like definitions.
	bodies clusterstate.TableBodies
}

// Head returns the number of the latest commit, or 0.
func (l *CommitLog) Head() uint64 { return l.head }

// ByToken returns the number of the commit that used an idempotency token.
func (l *CommitLog) ByToken(token string) (uint64, bool) { return l.tokens.Get(token) }

// LastChange returns the latest commit that transactions on a table can conflict with, or 0.
func (l *CommitLog) LastChange(tableID uint32) uint64 {
	last, _ := l.lastChange.Get(key32(tableID))
	return last
}

// DropTable forgets the LastChange and the key hashes of a table. Its commits stay in the commit log.
func (l *CommitLog) DropTable(tableID uint32) {
	l.lastChange.Delete(key32(tableID))
	l.dropKeys(tableID)
}

// Append assigns the number, time and hash of c, and stores it.
func (l *CommitLog) Append(e logEntry, c *pb.Commit) {
	last := l.Commit(l.head)
	c.Number, c.Index = l.head+1, e.Index
	c.TimeMicros = max(e.Command.TimeMicros, last.GetTimeMicros()+1)
	c.Hash = clusterstate.CommitHash(c)
	l.Add(c)
	l.recordKeys(e, c)
	e.Emit(commitEntity(c))
}

func commitEntity(c *pb.Commit) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Commit{Commit: c}}
}

// All iterates over the unarchived commits in order.
func (l *CommitLog) All() iter.Seq[*pb.Commit] { return valuesWithPrefix(l.commits, "") }

// Commit returns a commit, or nil if it is archived or does not exist.
func (l *CommitLog) Commit(number uint64) *pb.Commit {
	c, _ := l.commits.Get(key64(number))
	return c
}

// Add stores a commit and indexes its token and tables.
func (l *CommitLog) Add(c *pb.Commit) {
	l.commits.Set(key64(c.GetNumber()), c)
	l.head = max(l.head, c.GetNumber())
	l.recordBytes += commitBytes(c)
	l.permanentBytes += definitionBytes(c.GetDefinitions())
	clusterstate.ChargePermanent(c, l.chargePermanent)
	l.addDefinitions(c.GetDefinitions())
	if c.GetToken() != "" && !c.GetStreamed() {
		l.addToken(c.GetToken(), c.GetNumber())
	}
	for _, t := range c.GetTables() {
		if !onlyExpires(t) {
			l.lastChange.Set(key32(t.GetTableId()), c.GetNumber())
		}
	}
}

// PermanentBytes estimates the memory of the log's definitions and idempotency tokens, which archiving does not free.
func (l *CommitLog) PermanentBytes() int64 { return l.permanentBytes }

// PermanentBytesOf returns the part of PermanentBytes that is charged to a user.
func (l *CommitLog) PermanentBytesOf(user string) int64 {
	n, _ := l.permanentByUser.Get(user)
	return n
}

func (l *CommitLog) chargePermanent(user string, n int64) { addToSum(&l.permanentByUser, user, n) }

func definitionBytes(list []*pb.Definition) (n int64) {
	for _, d := range list {
		n += clusterstate.DefinitionBytes(d)
	}
	return n
}

// addToken indexes an idempotency token. It is idempotent.
func (l *CommitLog) addToken(token string, number uint64) {
	if _, known := l.tokens.Get(token); !known {
		l.permanentBytes += clusterstate.TokenBytes(token)
	}
	l.tokens.Set(token, number)
}

// onlyExpires reports whether a commit did nothing but expire history. Expiry runs in the
// background, so it must not conflict with transactions. An ERASE commit does conflict, because a
// concurrent transaction could write the erased data back.
func onlyExpires(t *pb.TableCommit) bool {
	r := t.GetRemoval()
	return r != nil && !r.Erased && t.FirstSeq == t.EndSeq && t.Rollback == 0
}

// IsRetryOf reports whether the proposed changes have the same content as the commit with that number.
func (l *CommitLog) IsRetryOf(number uint64, is []*pb.TableCommit) bool {
	return bytes.Equal(l.contentOf(number), clusterstate.CommitContent(is))
}

// contentOf returns the hash of a commit's changes to temporal tables, which is used to recognize a
// retry of the commit. It returns nil if the hash is unknown.
func (l *CommitLog) contentOf(number uint64) []byte {
	if c := l.Commit(number); c != nil {
		return clusterstate.CommitContent(c.Tables)
	}
	for _, k := range l.runOf(number).GetTokens() {
		if k.Number == number {
			return k.Content
		}
	}
	return nil
}

// CommitAt returns the number of the latest commit at or before a Unix time in microseconds, or 0
// if there is none.
func (l *CommitLog) CommitAt(micros int64) uint64 {
	for r := range valuesWithPrefix(l.runs, "") {
		if r.LastMicros <= micros {
			continue
		}
		for c := range clusterstate.PastCommits(r) {
			if c.Micros > micros {
				return c.Number - 1
			}
		}
	}
	// All archived commits are at or before micros. Commit returns nil for them, so their time
	// reads as 0 and the binary search's predicate stays monotonic.
	return uint64(sort.Search(int(l.head), func(i int) bool { return l.Commit(uint64(i)+1).GetTimeMicros() > micros }))
}

// CommitMicros returns the time of a commit, 0 for none.
func (l *CommitLog) CommitMicros(commit uint64) int64 { return l.PastCommit(commit).Micros }

// Changed reports whether a commit in (after, last] changed a temporal table, not counting history
// expiry and erasure. Archived commits can cause false positives.
func (l *CommitLog) Changed(tab *pb.Table, after, last uint64) bool {
	for n := last; n > after; {
		if r := l.runOf(n); r != nil {
			if slices.ContainsFunc(r.Tables, func(t *pb.TableRun) bool { return clusterstate.OwnCommit(tab, t.TableId, t.First) }) {
				return true
			}
			n = r.First - 1
			continue
		}
		if slices.ContainsFunc(l.Commit(n).GetTables(), func(t *pb.TableCommit) bool { return clusterstate.OwnCommit(tab, t.TableId, n) && t.Removal == nil }) {
			return true
		}
		n--
	}
	return false
}
