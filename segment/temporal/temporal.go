// Package temporal resolves bi-temporal tables: of the events that their segments hold it
// finds what was known to be true at the wanted commits and for the wanted valid time, and
// shows it as segments that queries read like any others. It knows events, keys and the
// order of rows; it knows nothing of commits but which rows they show, and nothing of
// queries, files or clusters.
package temporal

import (
	"errors"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// The operations of events, as the column Columns.Op has them.
const (
	// Put asserts the row for its interval.
	Put = 0
	// Delete takes back what is known of the key in the interval. In a FORWARD table it
	// takes back what begins at the same time, and what was true before goes on.
	Delete = 1
	// Close ends what is true of the key, in FORWARD tables.
	Close = 2
)

// Errors of Resolve, checked with errors.Is.
var (
	// ErrPartitions is returned for rows of several partitions, which have no common order.
	ErrPartitions = errors.New("rows of a bitemporal table span several partitions")
	// ErrKeyType is returned for a key column whose values cannot be numbered.
	ErrKeyType = errors.New("a column of this type cannot be part of the key of a bitemporal table")
)

// Columns says, by column id, what the rows of a table tell of their event.
type Columns struct {
	Key []uint32
	// From is where the valid time of the event begins, To where it ends. To is 0 in
	// FORWARD tables: what is true there holds until the next event of the key.
	From, To uint32
	// Op is the operation. Segments without the column have Puts only.
	Op uint32
	// Time is the type of valid time: DATE, TIMESTAMP or TIMESTAMPTZ.
	Time schema.Type
}

// ColumnsOf returns which columns of a temporal table tell of what its rows are about.
func ColumnsOf(def *schema.Table) Columns {
	cfg, id := def.Config.Temporal, func(name string) uint32 { return def.Schema.Fields[def.Schema.Index(name)].ID }
	out := Columns{From: id(cfg.ValidFrom), Op: schema.OpColumnID, Time: def.ValidType()}
	if !cfg.Forward {
		out.To = id(cfg.ValidTo)
	}
	for _, name := range cfg.Key {
		out.Key = append(out.Key, id(name))
	}
	return out
}

// Forward tells that facts hold until the next one.
func (c *Columns) Forward() bool { return c.To == 0 }

// open opens the columns of valid time in a segment; the second is nil in FORWARD tables.
func (c *Columns) open(seg segment.Segment) (from, to *numbers, err error) {
	if from, err = openNumbers(seg, c.From, math.MinInt64); err != nil {
		return nil, nil, err
	}
	if !c.Forward() {
		if to, err = openNumbers(seg, c.To, c.forever()); err != nil {
			return nil, nil, err
		}
	}
	if from == nil || to == nil && !c.Forward() {
		return nil, nil, segment.Corruptf("segment %s is missing a valid-time column", seg.Metadata().Name)
	}
	return from, to, nil
}

// forever is the end of what has none, as the type of valid time has it.
func (c *Columns) forever() int64 { return infinity(c.Time) }

func infinity(t schema.Type) int64 {
	if t.Kind() == schema.KindInt32 {
		return math.MaxInt32
	}
	return math.MaxInt64
}

// KeyType reports whether columns of a type may be part of a key.
func KeyType(t schema.Type) bool {
	switch t.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat32, schema.KindFloat64, schema.KindDecimal, schema.KindBytes:
		return true
	}
	return false
}

// Span is a stretch of time, without its end.
type Span struct{ From, To int64 }

// Always is all valid time.
var Always = Span{math.MinInt64, math.MaxInt64}

// At is an instant.
func At(t int64) Span { return Span{t, t + 1} }

func (s Span) overlaps(from, to int64) bool { return from < s.To && s.From < to }

// instant tells that nothing changes within the span.
func (s Span) instant() bool { return s.From != math.MinInt64 && s.To-1 == s.From }

// Rows are the numbers From, From+1, … To-1 of rows (_seq).
type Rows struct{ From, To uint64 }

// Epoch is a stretch of system time in which rows are only added. The first begins with the
// table, each other one with a commit that took the table back to an earlier state.
type Epoch struct {
	// Commit is the first one of the epoch, and Seen the rows that it shows.
	Commit uint64
	Seen   []Rows
	// Next is the number of the first row that was written in the epoch.
	Next uint64
}

// Commits tells which commit made a row, and when commits were made.
type Commits interface {
	CommitOf(seq uint64) uint64
	// Micros returns the time of a commit, µs UTC.
	Micros(commit uint64) int64
}

// Query says what is asked of a table.
type Query struct {
	// Seen are the rows that the wanted commit shows, ascending. It is not changed any more.
	Seen []Rows
	// System, when not nil, asks for all that was known at some commit of a span, each
	// with the commits between which it was: Seen is what the last commit of the span
	// and those before it show together.
	System *System
	// Unlike, when not nil, are the rows that another commit shows. What it shows as well, of the same
	// event and time, is left out. Keys must be given.
	Unlike []Rows
	// Valid is the valid time that is asked for. What is true in a part of it is shown.
	Valid Span
	// Known, unless it is empty, is the valid time that the table still knows: what is true is shown as far as it
	// lies in it. Valid is a part of it.
	Known Span
	// Own is, if not 0, the number from which on rows are those of an open transaction: others
	// get the same numbers for other rows.
	Own uint64
	// Keys are the numbers of the keys that matter, ascending; nil for all. Others may be
	// left out.
	Keys []uint32
	// Parts are, for each of Keys, the valid time that matters: where something changed (Table.Changed), or what a join looks
	// up (Table.Moments). What is shown of other times may be wrong. nil for all time.
	Parts [][]Span
	// Clip tells that the columns of valid time are read. They then have the interval in
	// which the row is true, which may be a part of what its event asserted.
	Clip bool
	// Extra are the columns to add.
	Extra []Extra
	// Commits is needed for System and for Extra.
	Commits Commits
	// Reserve is asked for memory before it is taken; nil for none. What it gives ends with
	// the query.
	Reserve func(bytes int64) error
}

// System is a span of system time: From is its first commit, To the one behind its last.
type System struct {
	From, To uint64
	// Epochs are ascending. The first has Commit 0, or is the earliest commit that is still known: what was
	// true then is true since then.
	Epochs []Epoch
	// Shadowed asks also for what was never true, because a later event of the same commit took its place:
	// SystemFrom and SystemTo are that commit.
	Shadowed bool
	// Changes leaves out what was known before the span and after it, and SystemFrom is NULL of what was known
	// before.
	Changes bool
	// PerCommit makes the rows of each commit equal to what a query as of that commit returns. A
	// commit that shortens or extends an interval ends the whole row and starts new ones. Without
	// PerCommit it ends only the affected part, so later commits determine the valid time of
	// earlier rows.
	PerCommit bool
}

// Extra is a column that no segment has.
type Extra struct {
	Kind ExtraKind
	// Type is that of valid time for ValidFrom and ValidTo. The others are numbers of
	// commits, or their times if it is a time.
	Type schema.Type
}

// ExtraKind is what an Extra tells of a row.
type ExtraKind uint8

// The kinds of Extra.
const (
	ValidFrom  ExtraKind = iota // where the interval of the row begins
	ValidTo                     // and where it ends
	SystemFrom                  // the first commit that shows the row
	SystemTo                    // the commit that took it away, NULL for none
	AssertedAt                  // the commit of the row's event
	Commit                      // the same, so that both its number and its time can be asked for
	Asker                       // the row that a LookUp found it for
)

// ID returns the column id under which segments have the column.
func (k ExtraKind) ID() uint32 { return math.MaxUint32 - 1 - uint32(k) }

// ID is the id of the column: a query may ask for the number of a commit and for its time.
func (x Extra) ID() uint32 {
	if (x.Kind == SystemFrom || x.Kind == SystemTo) && x.Type.IsTime() {
		return x.Kind.ID() - 16
	}
	return x.Kind.ID()
}

func (q *Query) reserve(bytes int64) error {
	if q.Reserve == nil || bytes <= 0 {
		return nil
	}
	return q.Reserve(bytes)
}

// clips tells that the answer shows where intervals begin or end.
func (q *Query) clips() bool {
	return q.Clip || slices.ContainsFunc(q.Extra, func(x Extra) bool { return x.Kind == ValidFrom || x.Kind == ValidTo })
}

// asksMoment tells that only events which cover one instant matter. Where intervals are shown, others may end them.
func (q *Query) asksMoment() bool {
	return q.Valid.instant() && q.Keys == nil && q.System == nil && q.Unlike == nil && !q.clips()
}

// needsEnds tells that the query asks where intervals end that their events do not tell.
func (q *Query) needsEnds() bool {
	return slices.ContainsFunc(q.Extra, func(x Extra) bool { return x.Kind == ValidTo })
}
