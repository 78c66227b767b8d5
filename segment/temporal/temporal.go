// Package temporal resolves bitemporal tables. Their segments store an append-only log of events.
// Given a system time and a valid time, the package determines which events are in effect and
// exposes them as ordinary segments, so the query executor needs no temporal logic. Callers
// describe commits as ranges of visible sequence numbers. See DESIGN.md.
//
// The package uses these terms:
//
//   - An event is a stored row that sets or deletes a key's value for an interval of valid time.
//     Where events of a key overlap, the one with the highest sequence number is in effect.
//   - A fragment is a part of an event's interval that remains visible when newer events supersede
//     the rest. Clipping computes these parts.
//   - A source is an input segment together with one query's read state for it.
//   - A FORWARD table stores only start times. An event is valid until the key's next event.
//
// Lock order: index.mu, then Keys.mu. Table.mu is never held together with either.
package temporal

import (
	"errors"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// Event operations, as stored in Columns.Op.
const (
	// Put sets the key's values for the event's valid-time interval.
	Put = 0
	// Delete retracts the key for its interval. In a FORWARD table, it retracts the event with the
	// same start time, which extends the preceding event.
	Delete = 1
	// Close ends the validity of the key's preceding event in a FORWARD table.
	Close = 2
)

// Errors of Resolve, checked with errors.Is.
var (
	// ErrPartitions is returned for rows of several partitions, which have no common order.
	ErrPartitions = errors.New("cannot resolve row versions of a bitemporal table: the input segments must all belong to one partition")
)

// Columns holds the IDs of a table's temporal columns.
type Columns struct {
	Key []uint32
	// From and To are the start and end of valid time. To is 0 in FORWARD tables, where an event is
	// valid until the key's next event.
	From, To uint32
	// Op is the column that holds each event's operation: Put, Delete or Close. In a segment
	// without this column, every event is a Put.
	Op uint32
	// Time is the type of valid time: DATE, TIMESTAMP or TIMESTAMPTZ.
	Time schema.Type
}

// ColumnsOf returns the temporal columns of def.
func ColumnsOf(def *schema.Table) Columns {
	cfg, id := def.Config.Temporal, func(name string) uint32 { return def.Schema.Fields[def.Schema.Index(name)].ID }
	out := Columns{Op: schema.OpColumnID, Time: def.ValidType()}
	switch {
	case cfg.SystemOnly():
		out.From, out.To = implicitFromID, implicitToID
	case cfg.Forward:
		out.From = id(cfg.ValidFrom)
	default:
		out.From, out.To = id(cfg.ValidFrom), id(cfg.ValidTo)
	}
	for _, name := range cfg.Key {
		out.Key = append(out.Key, id(name))
	}
	return out
}

// Forward reports whether the table is a FORWARD table, in which an event has no end time and is
// valid until the key's next event.
func (c *Columns) Forward() bool { return c.To == 0 }

// open opens a segment's valid-time start and end columns. The end column is nil in FORWARD tables.
func (c *Columns) open(seg segment.Segment) (from, to *intReader, err error) {
	if c.From == implicitFromID {
		return constantDate(c.From, math.MinInt32), constantDate(c.To, math.MaxInt32), nil
	}
	if from, err = openIntReader(seg, c.From, math.MinInt64); err != nil {
		return nil, nil, err
	}
	if !c.Forward() {
		if to, err = openIntReader(seg, c.To, c.forever()); err != nil {
			return nil, nil, err
		}
	}
	if from == nil || to == nil && !c.Forward() {
		return nil, nil, segment.Corruptf("segment %s is missing a valid-time column", seg.Metadata().Name)
	}
	return from, to, nil
}

// forever returns +infinity in the valid-time type.
func (c *Columns) forever() int64 { return infinity(c.Time) }

func infinity(t schema.Type) int64 {
	if t.Kind() == schema.KindInt32 {
		return math.MaxInt32
	}
	return math.MaxInt64
}

// Span is the half-open time interval [From, To).
type Span struct{ From, To int64 }

// Always is all valid time.
var Always = Span{math.MinInt64, math.MaxInt64}

// At returns the span that contains only t.
func At(t int64) Span { return Span{t, t + 1} }

func (s Span) overlaps(from, to int64) bool { return from < s.To && s.From < to }

// instant reports whether s contains exactly one finite time.
func (s Span) instant() bool { return s.From != math.MinInt64 && s.To-1 == s.From }

// Rows is the range [From, To) of sequence numbers (_seq).
type Rows struct{ From, To uint64 }

// RowsOf converts the list of the rows that are visible at a commit, after it has reserved the memory.
// Each rollback can add a range to such a list, and a query can need a list for each rollback or commit.
func RowsOf[R ~struct{ From, To uint64 }](list []R, reserve func(bytes int64) error) ([]Rows, error) {
	const holderBytes = 100 // for the caller's entry, such as an Epoch, in a slice that grows
	if err := reserve(holderBytes + offheap.BytesOf[Rows](len(list))); err != nil {
		return nil, err
	}
	out := make([]Rows, len(list))
	for i, r := range list {
		out[i] = Rows(r)
	}
	return out, nil
}

// Epoch is a range of commits that only append rows. Each rollback starts a new epoch.
type Epoch struct {
	// Commit is the epoch's first commit, and Seen lists the rows visible at that commit.
	Commit uint64
	Seen   []Rows
	// Next is the sequence number of the first row written during the epoch's commits.
	Next uint64
}

// Commits maps rows to commits and commits to timestamps.
type Commits interface {
	CommitOf(seq uint64) uint64
	// Micros returns the time of a commit, µs UTC.
	Micros(commit uint64) int64
}

// Query selects a system time, a valid time and optionally a set of keys.
type Query struct {
	// Seen lists the rows visible at the queried commit, in order. The caller must not modify it
	// afterwards.
	Seen []Rows
	// System, if set, requests every row version in a range of commits, with its system-time
	// interval. Seen must then include the rows of all commits up to the end of the range.
	System *System
	// Except, if set, turns the query into a difference between two commits. It lists the rows
	// visible at the other commit, like Seen. The result omits each row that the other commit also
	// has, with the same event and valid-time interval. Keys must be set.
	Except []Rows
	// Valid selects the rows whose valid time overlaps it.
	Valid Span
	// Known, if non-zero, is the retained range of valid time. It must contain Valid, and intervals
	// are clipped to it.
	Known Span
	// Own, if non-zero, is the first sequence number of the querying transaction's uncommitted
	// rows. Other transactions use the same numbers for different rows, so these rows must not be
	// cached by sequence number alone.
	Own uint64
	// Keys lists the required key IDs in order. Other keys may be omitted. Nil means all keys.
	Keys []uint32
	// Parts[i] lists the valid-time spans in which the caller needs results for Keys[i], as
	// returned by Table.Changed or Table.ProbeSpans. Events outside these spans may be skipped, so
	// results there may be wrong. Nil means all time.
	Parts [][]Span
	// Clip must be set if the query reads the valid-time columns. They then hold the visible
	// interval, which can be shorter than the stored one.
	Clip bool
	// Extra lists the computed system columns to add to the result.
	Extra []Extra
	// Commits maps rows to commits. It is required if System or Extra is set.
	Commits Commits
	// Reserve, if set, is called before memory is allocated, and with a negative size to release
	// working memory. The other reservations last until the query ends.
	Reserve func(bytes int64) error
	// Canceled, if set, is called regularly, and ends the query with its error.
	Canceled func() error
	// UnderPressure, if set, reports whether per-key state of this size should spill to the Table's
	// Memory instead of being reserved.
	UnderPressure func(bytes int64) bool
	// AwaitSpillTurn, if set, limits concurrent spilling. A Table method calls it before its first spill, and calls release on return.
	// Spilled state is accessed at random, so it is only fast while the kernel can keep it in memory.
	AwaitSpillTurn func() (release func(), err error)
}

// System is the system-time range of a query: the commits [From, To).
type System struct {
	From, To uint64
	// Epochs is the table's commit history, split at each rollback, oldest first. The first epoch
	// starts at commit 0 or at the oldest retained commit. Rows that are older than that commit
	// report it as their system-time start.
	Epochs []Epoch
	// Shadowed includes events superseded within their own commit. Their SystemFrom and SystemTo
	// are both that commit.
	Shadowed bool
	// Changes omits rows that are visible throughout the range. SystemFrom is NULL for rows that
	// were visible at its start.
	Changes bool
	// PerCommit selects how a commit that shortens or extends a row's valid-time interval is
	// reported. If it is true, the commit ends the whole row version and starts new ones, so the
	// versions visible at any commit equal the result of a query as of that commit. If it is false,
	// the commit ends only the affected part of the interval, so earlier versions appear split at
	// boundaries that later commits introduced.
	PerCommit bool
}

// Extra is a computed system column.
type Extra struct {
	Kind ExtraKind
	// Type is the valid-time type for ValidFrom and ValidTo. For commit columns, it selects between
	// the commit's number and its timestamp.
	Type schema.Type
}

// ExtraKind identifies a system column.
type ExtraKind uint8

// The kinds of Extra.
const (
	ValidFrom  ExtraKind = iota // start of the visible interval
	ValidTo                     // end of the visible interval
	SystemFrom                  // first commit at which the row is visible
	SystemTo                    // commit that superseded the row, or NULL
	AssertedAt                  // commit that wrote the row's event
	Commit                      // same as AssertedAt; a query can read one as a number and the other as a timestamp
	ProbeIndex                  // in an ASOF JOIN (Table.LookUp), index of the probe row that matched
)

// ID returns the reserved column id of this kind of system column in output segments.
func (k ExtraKind) ID() uint32 { return math.MaxUint32 - 1 - uint32(k) }

// ID returns the column ID. The number and the timestamp of a commit have different IDs, because a
// query can read both.
func (e Extra) ID() uint32 {
	if (e.Kind == SystemFrom || e.Kind == SystemTo) && e.Type.IsTime() {
		return e.Kind.ID() - 16
	}
	return e.Kind.ID()
}

func (q *Query) reserve(bytes int64) error {
	if q.Reserve == nil || bytes <= 0 {
		return nil
	}
	return q.Reserve(bytes)
}

// clips reports whether the query reads interval endpoints.
func (q *Query) clips() bool {
	return q.Clip || slices.ContainsFunc(q.Extra, func(e Extra) bool { return e.Kind == ValidFrom || e.Kind == ValidTo })
}

// isInstantScan reports whether only events that cover a single instant can affect the result.
func (q *Query) isInstantScan() bool {
	return q.Valid.instant() && q.Keys == nil && q.System == nil && q.Except == nil && !q.clips()
}

// needsEnds reports whether the query reads ValidTo, which FORWARD tables must compute.
func (q *Query) needsEnds() bool {
	return slices.ContainsFunc(q.Extra, func(e Extra) bool { return e.Kind == ValidTo })
}
