package clusterview

import (
	"sort"
)

// A commit that imports history has two times: that of the commit, and the original system time that its
// author claims. Queries of the table use the latter. Imports precede all other writes to their table,
// and their times increase.

// importedCommit is an imported commit with its original system time.
type importedCommit struct {
	commit uint64
	micros int64
}

// importsUpTo returns the table's imported commits that are not after the given commit.
func (t *Table) importsUpTo(commit uint64) []importedCommit {
	list := t.Bucket(0).past().imports
	return list[:sort.Search(len(list), func(i int) bool { return list[i].commit > commit })]
}

// importedMicros returns the original system time of an imported commit, and 0 for any other.
func (t *Table) importedMicros(commit uint64) int64 {
	if list := t.importsUpTo(commit); len(list) > 0 && list[len(list)-1].commit == commit {
		return list[len(list)-1].micros
	}
	return 0
}

// SystemMicros returns the system time that a commit has in table t, or 0 if there is no such commit.
func (s *State) SystemMicros(t *Table, commit uint64) int64 {
	list := t.importsUpTo(commit)
	if n := len(list); n > 0 && (list[n-1].commit == commit || n < len(t.Bucket(0).past().imports)) {
		return list[n-1].micros // a commit between two imports must not be later than the second
	}
	return s.CommitMicros(commit)
}

// CommitAtSystemTime returns the commit at which t has the rows of a system time in µs. It ignores the
// commits after head. t may be nil.
func (s *State) CommitAtSystemTime(t *Table, micros int64, head uint64) uint64 {
	commit, list := min(s.CommitAt(micros), head), t.importsUpTo(head)
	switch n := sort.Search(len(list), func(i int) bool { return list[i].micros > micros }); {
	case len(list) == 0:
		return commit
	case n == 0:
		return list[0].commit - 1
	case n < len(list):
		return list[n-1].commit
	default:
		return max(commit, list[n-1].commit)
	}
}
