package clusterstate

import (
	"iter"
	"sort"

	"github.com/alluviumdb/alluvium/api/pb"
)

// indexInterval is the number of commits between two entries of a sparse index. The commits of a
// pb.CommitRun are delta-encoded, so without an index they can be decoded only from the start. Each
// entry saves the decoder's state, which costs about one byte per commit.
const indexInterval = 64

func buildIndex[C any](cursor C, advance func(*C) bool) []C {
	index := []C{cursor}
	for n := 1; advance(&cursor); n++ {
		if n%indexInterval == 0 {
			index = append(index, cursor)
		}
	}
	return index
}

// TimeCursor decodes the delta-encoded commits of an archive (pb.CommitRun) one at a time. It holds
// the current commit and the bytes that remain to be decoded.
type TimeCursor struct {
	PastCommit
	rest []byte
}

func newTimeCursor(r *pb.CommitRun) TimeCursor {
	return TimeCursor{PastCommit{Number: r.GetFirst() - 1}, r.GetTimes()}
}

func (c *TimeCursor) advance() bool {
	if len(c.rest) == 0 {
		return false
	}
	c.Number++
	c.Micros += int64(next(&c.rest))
	c.Index += next(&c.rest)
	return true
}

// TimeIndex is a sparse index of the archived commits of a pb.CommitRun.
type TimeIndex []TimeCursor

// IndexTimes builds a sparse index for finding the archived commits in r without decoding r from
// the start.
func IndexTimes(r *pb.CommitRun) TimeIndex {
	return buildIndex(newTimeCursor(r), (*TimeCursor).advance)
}

// Search returns the first commit for which reached is true, or the zero value if there is none. As
// with sort.Search, reached must also be true for all later commits.
func (x TimeIndex) Search(reached func(PastCommit) bool) PastCommit {
	for c := x[sort.Search(len(x)-1, func(i int) bool { return reached(x[i+1].PastCommit) })]; c.advance(); {
		if reached(c.PastCommit) {
			return c.PastCommit
		}
	}
	return PastCommit{}
}

// Seek advances c to the commit with the given number, and returns that commit's timestamp in Unix
// microseconds. c may point to a zero TimeCursor.
func (x TimeIndex) Seek(c *TimeCursor, number uint64) int64 {
	if start := x[min((number-x[0].Number)/indexInterval, uint64(len(x)-1))]; c.Number <= start.Number {
		*c = start
	}
	for c.Number < number && c.advance() {
	}
	return c.Micros
}

type rowCursor struct {
	PastRows
	rest  []byte
	marks []*pb.CommitMark
}

func newRowCursor(t *pb.TableRun) rowCursor {
	return rowCursor{PastRows{Number: t.GetFirst(), EndSeq: t.GetFirstSeq()}, t.GetCommits(), t.GetMarks()}
}

func (c *rowCursor) advance() bool {
	if len(c.rest) == 0 {
		return false
	}
	c.Number += next(&c.rest)
	c.FirstSeq = c.EndSeq
	c.EndSeq += next(&c.rest)
	if len(c.marks) > 0 && c.marks[0].Number == c.Number {
		c.FirstSeq, c.marks = c.marks[0].FirstSeq, c.marks[1:]
	}
	return true
}

// RowIndex is a sparse index of the row ranges that the commits of an archive (pb.CommitRun) added
// to one table.
type RowIndex []rowCursor

// IndexRows builds the sparse index of one table's commits in a pb.CommitRun.
func IndexRows(t *pb.TableRun) RowIndex { return buildIndex(newRowCursor(t), (*rowCursor).advance) }

// From iterates over the row range of each commit, starting at the first for which reached is true.
// As with sort.Search, reached must also be true for all later commits.
func (x RowIndex) From(reached func(PastRows) bool) iter.Seq[PastRows] {
	return func(yield func(PastRows) bool) {
		for c := x[sort.Search(len(x)-1, func(i int) bool { return reached(x[i+1].PastRows) })]; c.advance(); {
			if reached(c.PastRows) && !yield(c.PastRows) {
				return
			}
		}
	}
}
