package clusterview

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// SeqRange is the range of row sequence numbers [From, To).
type SeqRange struct{ From, To uint64 }

// commitKey orders commits. Numbers, times, log indexes and row sequence numbers all increase
// together, so one tree can be searched by any of them.
type commitKey struct {
	number, index, end uint64
	micros             int64
	// from is nil in stored keys. In a search key, it reports whether a stored commit is at or
	// after the wanted position; the search key sorts just before the first such commit.
	from func(commit, wanted commitKey) bool
}

// Compare implements treemap.Key.
func (k commitKey) Compare(o commitKey) int {
	switch {
	case o.from != nil && o.from(k, o):
		return 1
	case o.from != nil:
		return -1
	case k.from != nil:
		return -o.Compare(k)
	}
	return cmp.Compare(k.number, o.number)
}

func byNumber(c, wanted commitKey) bool { return c.number >= wanted.number }
func byIndex(c, wanted commitKey) bool  { return c.index >= wanted.index }
func byTime(c, wanted commitKey) bool   { return c.micros >= wanted.micros }
func byRow(c, wanted commitKey) bool    { return c.end >= wanted.end }

// commits indexes commits globally and per table. Recent commits are stored individually. Older
// commits are archived in a compact form, in runs of consecutive commits.
type commits struct {
	runs  []*pb.CommitRun          // ranges of archived commits, oldest first
	times []clusterstate.TimeIndex // times[i] indexes the commit times of runs[i]
	all   treemap.Map[commitKey, *pb.Commit]
	head  uint64                    // number of the latest commit, or 0
	of    map[uint32][]tableCommits // commits by table ID, then by write partition
	// inherited is the highest commit number that any cloned or restored table has inherited.
	inherited uint64
	// definitions lists every creation, change and drop of a temporal table or SQL object, oldest
	// first. catalog is the same without tags and legal holds.
	definitions, catalog definitionList
}

// tableCommits holds the commits to one bucket (write partition) of a table.
type tableCommits struct {
	runs     []tableRun // ranges of archived commits, oldest first
	archived int        // total number of archived commits
	m        treemap.Map[commitKey, tableCommit]
	commitEvents
}

// commitEvents lists a table's commits that did more than add rows, in ascending order.
type commitEvents struct {
	rollbacks []Rollback
	schemas   []schemaCommit
	// erasures holds the numbers of ERASE commits.
	erasures []uint64
	imports  []importedCommit // only in bucket 0
}

// tableCommit pairs a commit with its changes to one table.
type tableCommit struct {
	*pb.TableCommit
	commit *pb.Commit
}

// schemaCommit is the commit at which a schema version took effect.
type schemaCommit struct {
	commit  uint64
	version uint32
}

func keyOfCommit(c *pb.Commit) commitKey {
	return commitKey{number: c.Number, index: c.Index, micros: c.TimeMicros}
}

// addCommit adds a commit to the global and per-table commit indexes. The watch may deliver a
// commit before its table, in which case the table picks up the commit when it arrives.
func (b *builder) addCommit(c *pb.Commit) {
	e := b.editCommits(c.Number)
	e.addDefinitions(c.Definitions)
	b.unlinked = b.unlinked || c.Number <= e.inherited
	e.all = treemap.Set(e.all, keyOfCommit(c), c)
	for _, tc := range c.Tables {
		t, key := e.bucket(tc.TableId, tc.FirstSeq), keyOfCommit(c)
		key.end = tc.EndSeq
		t.m = treemap.Set(t.m, key, tableCommit{tc, c})
		t.recordEvents(clusterstate.MarkOf(c, tc))
	}
	b.setCommits(&e)
}

// commitsEdit is a copy-on-write version of the commit index.
type commitsEdit struct {
	commits
	tables []uint32 // IDs of the tables whose entry in commits.of is already a mutable copy
}

// editCommits returns a mutable copy of the commit index, with its latest commit number raised to
// at least number.
func (b *builder) editCommits(number uint64) commitsEdit {
	n := b.commits
	n.head, n.of = max(n.head, number), maps.Clone(n.of)
	if n.of == nil {
		n.of = map[uint32][]tableCommits{}
	}
	return commitsEdit{commits: n}
}

// bucket returns a mutable copy of the commit list of the table's write partition that contains row
// sequence number seq. The result is valid until the next call.
func (e *commitsEdit) bucket(table uint32, seq uint64) *tableCommits {
	if !slices.Contains(e.tables, table) {
		e.tables, e.of[table] = append(e.tables, table), slices.Clone(e.of[table])
	}
	b := schema.BucketOfSeq(seq)
	for len(e.of[table]) <= int(b) {
		e.of[table] = append(e.of[table], tableCommits{})
	}
	return &e.of[table][b]
}

func (b *builder) setCommits(e *commitsEdit) {
	b.commits = e.commits
	for _, id := range e.tables {
		if b.Tables[id] != nil {
			b.link(b.table(id))
		}
	}
}

// recordEvents records a commit's rollback, erasure, import or schema change. It is idempotent.
func (t *tableCommits) recordEvents(m *pb.CommitMark) {
	if last := len(t.rollbacks) - 1; m.Rollback > 0 && (last < 0 || t.rollbacks[last].Commit < m.Number) {
		back := Rollback{Commit: m.Number, To: m.Rollback, FirstSeq: m.FirstSeq}
		if m.Rollback == clusterstate.RollbackToEmpty {
			back.To = 0
		}
		t.rollbacks = append(slices.Clip(t.rollbacks), back)
	}
	if last := len(t.erasures) - 1; m.Erased && (last < 0 || t.erasures[last] < m.Number) {
		t.erasures = append(slices.Clip(t.erasures), m.Number)
	}
	if last := len(t.imports) - 1; m.ImportedMicros != 0 && schema.BucketOfSeq(m.FirstSeq) == 0 && (last < 0 || t.imports[last].commit < m.Number) {
		t.imports = append(slices.Clip(t.imports), importedCommit{m.Number, m.ImportedMicros})
	}
	was, last := uint32(firstSchema), len(t.schemas)-1
	if last >= 0 {
		if t.schemas[last].commit >= m.Number {
			return
		}
		was = t.schemas[last].version
	}
	if m.SchemaVersion != was {
		t.schemas = append(slices.Clip(t.schemas), schemaCommit{m.Number, m.SchemaVersion})
	}
}

// Head returns the number of the latest commit, 0 for none.
func (s *State) Head() uint64 { return s.commits.head }

// Commit returns the commit with the given number, or nil if it does not exist or has been archived
// (see OldCommits).
func (s *State) Commit(number uint64) *pb.Commit {
	c, _ := treemap.Get(s.commits.all, commitKey{number: number})
	return c
}

// Commits iterates over the unarchived commits, starting at number from.
func (s *State) Commits(from uint64) iter.Seq[*pb.Commit] {
	return func(yield func(*pb.Commit) bool) {
		for _, c := range treemap.From(s.commits.all, commitKey{number: from, from: byNumber}) {
			if !yield(c) {
				return
			}
		}
	}
}

// before returns the number of the last commit for which the search predicate key.from is false, or
// 0 if there is none.
func (s *State) before(key commitKey) uint64 {
	is := func(c clusterstate.PastCommit) bool {
		return key.from(commitKey{number: c.Number, index: c.Index, micros: c.Micros}, key)
	}
	if c := s.searchRuns(is); c.Number > 0 {
		return c.Number - 1
	}
	for _, c := range treemap.From(s.commits.all, key) {
		return c.Number - 1
	}
	return s.Head()
}

// CommitAt returns the latest commit at or before a time in µs, or 0 if there is none.
func (s *State) CommitAt(micros int64) uint64 {
	return s.before(commitKey{micros: micros + 1, from: byTime})
}

// CommitAsOf returns the latest commit at or before a Raft log index, or 0 if there is none.
func (s *State) CommitAsOf(index uint64) uint64 {
	return s.before(commitKey{index: index + 1, from: byIndex})
}

// NextCommit returns the table's first commit after the given commit number, or 0. It includes
// commits inherited through a clone or restore.
func (t *Table) NextCommit(commit uint64) (next uint64) {
	for b := range t.loggedBuckets {
		if c, ok := b.nextCommit(commit); ok && (next == 0 || c.Number < next) {
			next = c.Number
		}
	}
	return next
}

// LastCommit returns the table's latest commit that is not after the given one, or 0.
func (t *Table) LastCommit(upTo uint64) uint64 {
	if t.NextCommit(upTo-1) == upTo {
		return upTo
	}
	return uint64(sort.Search(int(upTo), func(n int) bool {
		next := t.NextCommit(uint64(n))
		return next == 0 || next > upTo
	}))
}

// after returns the table's first commit after the given one.
func (t *tableCommits) after(commit uint64) (clusterstate.PastRows, bool) {
	if r := t.runFrom(func(r *pb.TableRun) bool { return r.Last > commit }); r != nil {
		for c := range r.rows.From(func(c clusterstate.PastRows) bool { return c.Number > commit }) {
			return c, true
		}
	}
	for _, c := range treemap.From(t.m, commitKey{number: commit + 1, from: byNumber}) {
		return clusterstate.PastRows{Number: c.commit.Number, FirstSeq: c.FirstSeq, EndSeq: c.EndSeq}, true
	}
	return clusterstate.PastRows{}, false
}

// CommitSpan is a commit with the rows that it wrote to a table.
type CommitSpan struct {
	Number uint64
	Micros int64
	Rows   SeqRange
}

// spans yields each commit that wrote a row with sequence number seq or higher, together with its
// row range, oldest first.
func (t *tableCommits) spans(seq uint64, yield func(CommitSpan) bool) {
	for _, r := range t.runs[t.firstRun(func(r *pb.TableRun) bool { return r.EndSeq > seq }):] {
		if !r.spans(seq, yield) {
			return
		}
	}
	for _, c := range treemap.From(t.m, commitKey{end: seq + 1, from: byRow}) {
		if c.FirstSeq < c.EndSeq && !yield(CommitSpan{c.commit.Number, c.commit.TimeMicros, SeqRange{c.FirstSeq, c.EndSeq}}) {
			return
		}
	}
}

// Horizon returns the retention horizon of a temporal table, or nil if nothing has expired.
func (t *Table) Horizon() *pb.Horizon { return t.msg.GetHorizon() }

// firstSchema is the schema version of a new table.
const firstSchema = 1

// SchemaAt returns the schema version of a temporal table at a commit.
func (t *Table) SchemaAt(commit uint64) uint32 {
	// Schema changes are recorded in every bucket, so checking bucket 0 is enough.
	for _, c := range slices.Backward(t.Bucket(0).past().schemas) {
		if c.commit <= commit {
			return c.version
		}
	}
	return firstSchema
}

// Rollback is a commit that reverted a temporal table to commit To, or to empty if To is 0.
// FirstSeq is the first row written afterwards.
type Rollback struct{ Commit, To, FirstSeq uint64 }

// Erasures returns the ERASE commits after the given commit. A read as of that commit may lack the
// erased rows.
func (t *Table) Erasures(after uint64) (out []uint64) {
	for b := range t.loggedBuckets {
		list := b.past().erasures
		out = append(out, list[sort.Search(len(list), func(i int) bool { return list[i] > after }):]...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// OnlyAppendedSince reports whether the rows written after a commit are all still stored, and are
// the only change to the table since then.
func (t *Table) OnlyAppendedSince(commit uint64) bool {
	for b := range t.Buckets() {
		if b.RowsAt(t.Horizon().GetCommit()) > b.RowsAt(commit) {
			return false
		}
	}
	// Rollbacks are recorded in every bucket, so checking bucket 0 is enough.
	rollbacks := t.Bucket(0).Rollbacks()
	return (len(rollbacks) == 0 || rollbacks[len(rollbacks)-1].Commit <= commit) && len(t.Erasures(commit)) == 0 &&
		t.SchemaAt(commit) == t.SchemaAt(math.MaxUint64)
}
