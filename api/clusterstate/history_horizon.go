package clusterstate

import (
	"encoding/json"
	"iter"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A temporal table's horizon is the oldest commit and valid time that it retains. Tags (named
// snapshots) and legal holds pin ranges of commits, which then stay readable when the horizon moves
// past them. Only history that is still retained can be pinned. The stored horizon alone determines
// what is readable and what may be removed. The table's RETAIN clause only determines when the
// horizon advances.

// SQL object kinds that pin the history of temporal tables.
const (
	KindTag  = "tag"
	KindHold = "hold"
)

// CodeHistoryExpired is the Error.Code for a commit before a temporal table's horizon.
const CodeHistoryExpired = http.StatusGone

// Tag is a named snapshot of some or all temporal tables as of a commit. It is the definition of an
// SQL object of KindTag.
type Tag struct {
	Commit uint64 `json:"commit"`
	Valid  string `json:"valid,omitempty"` // valid time to which the tag is restricted; "" for no restriction
	Table  uint32 `json:"table,omitempty"` // ID of the tagged table, 0 for all tables
	// Related lists the other temporal tables that views and functions read together with Table.
	Related []uint32 `json:"related,omitempty"`
	Note    string   `json:"note,omitempty"`
}

// TagKey returns the key under which a tag is indexed. Names that differ only in case conflict.
func TagKey(name string) string { return strings.ToLower(name) }

// Covers reports whether the tag protects a table's history from expiry. t may be nil.
func (t *Tag) Covers(table uint32) bool {
	return t != nil && (t.Table == 0 || t.Table == table || slices.Contains(t.Related, table))
}

// Hold defines a legal hold, which protects rows of a temporal table from expiry and erasure.
type Hold struct {
	Table uint32 `json:"table"`
	// Related lists further protected tables. Only the hold of a tag has any, and such a hold has no
	// Where and no valid-time bounds.
	Related []uint32 `json:"related,omitempty"`
	// Where is an SQL predicate on the table's key columns that selects the protected rows; ""
	// selects all rows. Columns can be renamed later, so the names in Where are resolved as of
	// commit number CreatedCommit.
	Where         string `json:"where,omitempty"`
	CreatedCommit uint64 `json:"createdCommit"`
	// From and To are the inclusive range of protected commits. To is 0 for no end.
	From uint64 `json:"from"`
	To   uint64 `json:"to,omitempty"`
	// ValidFrom and ValidTo bound the protected valid time, in days or microseconds; nil is
	// unbounded. Valid is the range for display.
	ValidFrom *int64 `json:"validFrom,omitempty"`
	ValidTo   *int64 `json:"validTo,omitempty"`
	Valid     string `json:"valid,omitempty"`
	Reason    string `json:"reason"`
}

// Tables returns the IDs of the tables that the hold protects.
func (h *Hold) Tables() []uint32 { return append([]uint32{h.Table}, h.Related...) }

// Covers reports whether the hold protects rows of a table. h may be nil.
func (h *Hold) Covers(table uint32) bool {
	return h != nil && (h.Table == table || slices.Contains(h.Related, table))
}

// ParseTagOrHold decodes a tag or legal hold. Both results are nil for other or malformed objects.
func ParseTagOrHold(o *pb.SQLObject) (*Tag, *Hold) {
	if o.GetKind() != KindTag && o.GetKind() != KindHold {
		return nil, nil
	}
	var d struct {
		Tag  *Tag  `json:"tag"`
		Hold *Hold `json:"hold"`
	}
	if json.Unmarshal(o.Definition, &d) != nil {
		return nil, nil
	}
	return d.Tag, d.Hold
}

// CommitTimes maps between commit numbers and timestamps.
type CommitTimes interface {
	// CommitAt returns the number of the latest commit at or before micros (Unix microseconds), or
	// 0 if there is none.
	CommitAt(micros int64) uint64
	// CommitMicros returns the time of a commit, 0 for none.
	CommitMicros(commit uint64) int64
}

// maxCommitGap protects the history of temporal tables against clock jumps. When the age of history
// is computed for retention, a gap between two commits counts as at most maxCommitGap. A clock that
// jumps years ahead therefore expires history at most this much too early.
const maxCommitGap = 92 * 24 * time.Hour

// DueHorizon returns the point to which a temporal table's retention horizon may advance at time
// now: the oldest commit and the oldest valid time that its RETAIN clause still requires. It
// returns nil if the table retains all history.
func DueHorizon(t *schema.Table, now time.Time, past CommitTimes) *pb.Horizon {
	x := t.Temporal()
	if x == nil || x.RetainSystem.Forever() && x.RetainValid.Forever() {
		return nil
	}
	h := &pb.Horizon{}
	if !x.RetainSystem.Forever() {
		h.Commit = past.CommitAt(retainedSince(x.RetainSystem, now, past).UnixMicro())
	}
	if !x.RetainValid.Forever() {
		at := retainedSince(x.RetainValid, now, past).UTC()
		h.HasValid, h.Valid = true, at.UnixMicro()
		if t.ValidType().ID == schema.TypeDate {
			h.Valid = int64(math.Floor(float64(at.Unix()) / 86_400))
		}
	}
	return h
}

// retainedSince returns the start of the period p that ends now, counting each gap between commits
// as at most maxCommitGap.
func retainedSince(p schema.Period, now time.Time, past CommitTimes) time.Time {
	for end := now.UnixMicro(); ; {
		// Walk backward through the history, looking for gaps between commits that exceed
		// maxCommitGap. n is the last commit that is at least maxCommitGap older than end. The
		// commits after n are closer to end than that, so only the gap between commits n and n+1
		// needs checking.
		n := past.CommitAt(end - maxCommitGap.Microseconds())
		at, next := past.CommitMicros(n), past.CommitMicros(n+1)
		if n == 0 {
			return p.Before(now)
		}
		if next == 0 || next > end {
			next = end
		}
		if silence := time.Duration(next-at) * time.Microsecond; silence > maxCommitGap {
			now = now.Add(maxCommitGap - silence)
		}
		if since := p.Before(now); at <= since.UnixMicro() {
			return since
		}
		end = at
	}
}

// NextHorizon returns a table's history horizon after advancing it from old toward to, or nil if
// nothing changes. The horizon never moves backward. Commits that a tag or legal hold refers to are
// pinned, so that they stay readable, provided that old still retained them.
func NextHorizon(old, to *pb.Horizon, table uint32, objects iter.Seq[*pb.SQLObject]) *pb.Horizon {
	next := &pb.Horizon{Commit: max(old.GetCommit(), to.GetCommit()), HasValid: old.GetHasValid() || to.GetHasValid(), Valid: old.GetValid()}
	if to.GetHasValid() && (!old.GetHasValid() || to.Valid > old.Valid) {
		next.Valid = to.Valid
	}
	known := append(slices.Clone(old.GetPins()), &pb.Pin{From: old.GetCommit(), To: math.MaxUint64, HasValid: old.GetHasValid(), Valid: old.GetValid()})
	for o := range objects {
		want := pinOf(o, table)
		if want == nil {
			continue
		}
		for _, k := range known {
			if k.Hold != 0 && k.Hold != want.Hold {
				continue
			}
			p := &pb.Pin{From: max(want.From, k.From), To: min(want.To, k.To), HasValid: k.HasValid, Valid: k.Valid, Hold: want.Hold}
			if p.From <= p.To && !covered(next, p) {
				next.Pins = append(next.Pins, p)
			}
		}
	}
	if next.Commit == old.GetCommit() && next.HasValid == old.GetHasValid() && next.Valid == old.GetValid() &&
		slices.EqualFunc(next.Pins, old.GetPins(), samePin) {
		return nil
	}
	return next
}

// pinOf returns the range of a table's commits that the tag or legal hold o protects from expiry,
// or nil if o does not apply to the table.
func pinOf(o *pb.SQLObject, table uint32) *pb.Pin {
	tag, hold := ParseTagOrHold(o)
	switch {
	case tag.Covers(table):
		return &pb.Pin{From: tag.Commit, To: tag.Commit}
	case hold.Covers(table):
		p := &pb.Pin{From: hold.From, To: hold.To}
		if p.To == 0 {
			p.To = math.MaxUint64
		}
		if hold.Where != "" || hold.ValidFrom != nil || hold.ValidTo != nil {
			p.Hold = o.Id
		}
		return p
	}
	return nil
}

// covered reports whether p, a range of commits that a tag or legal hold protects from expiry, is
// redundant. That is the case if the retention horizon h, or one of the ranges already in h.Pins,
// retains all of that history.
func covered(h *pb.Horizon, p *pb.Pin) bool {
	reaches := func(hasValid bool, valid int64) bool { return !hasValid || p.HasValid && valid <= p.Valid }
	if p.From >= h.Commit && reaches(h.HasValid, h.Valid) {
		return true
	}
	return slices.ContainsFunc(h.Pins, func(o *pb.Pin) bool {
		return (o.Hold == 0 || o.Hold == p.Hold) && o.From <= p.From && p.To <= o.To && reaches(o.HasValid, o.Valid)
	})
}

func samePin(a, b *pb.Pin) bool {
	return a.From == b.From && a.To == b.To && a.HasValid == b.HasValid && a.Valid == b.Valid && a.Hold == b.Hold
}

// Retains reports in ok whether a table with the retention horizon h can still be queried as of a
// commit. If so, valid is the earliest valid time retained for that commit, or math.MinInt64 if
// there is no limit.
func Retains(h *pb.Horizon, commit uint64) (valid int64, ok bool) {
	valid = math.MaxInt64
	note := func(hasValid bool, from int64) {
		if ok = true; !hasValid {
			from = math.MinInt64
		}
		valid = min(valid, from)
	}
	if commit >= h.GetCommit() {
		note(h.GetHasValid(), h.GetValid())
	}
	for _, p := range h.GetPins() {
		if p.Hold == 0 && p.From <= commit && commit <= p.To {
			note(p.HasValid, p.Valid)
		}
	}
	return valid, ok
}

// RemovalRejected is the prefix of the error that a task reports if it is about to remove rows from
// a temporal table, but the stored rows fail verification against the commit that wrote them. Such
// a task is not retried.
const RemovalRejected = "no rows were removed because verification failed"

// BucketEnds records how far a table had been written at one point in time. For each hash bucket of
// the table, it holds the sequence number of the next row.
type BucketEnds struct {
	First  uint64              `json:"written,omitempty"` // for bucket 0; Others holds buckets 1 and up
	Others []uint64            `json:"otherWritten,omitempty"`
	Layout schema.BucketLayout `json:"layout,omitempty"`
}

// Of returns the sequence number of the next row in hash bucket b, or 0 if the table has no such
// bucket.
func (e BucketEnds) Of(b schema.Bucket) uint64 {
	switch {
	case b == 0:
		return e.First
	case int(b) > len(e.Others):
		return 0
	}
	return e.Others[b-1]
}

// Removed is the report of a background task that physically removed rows from a temporal table.
// Digest is the hash of the removed rows. Rest is the hash of the surviving rows in the row blocks
// from which rows were removed.
type Removed struct {
	Rows   uint64 `json:"rows"`
	Digest []byte `json:"digest"`
	Rest   []byte `json:"rest"`
	// Remainders hashes the same rows as Rest, but separately for each commit that wrote them.
	Remainders []*pb.Remainder `json:"remainders,omitempty"`
	// End is one past the sequence number of the last row that the task examined.
	End uint64 `json:"end"`
	// Holds lists the IDs of the legal holds that were checked to ensure that ERASE removes no
	// protected row.
	Holds []uint32 `json:"holds,omitempty"`
}
