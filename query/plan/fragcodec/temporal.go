package fragcodec

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Tags that start the encoding of Leaf.Temporal. knownMark is ORed into the tag if part of the
// table's history has expired. Leaf.Temporal and the Leaf.Sample that follows it are both optional,
// and the decoder tells them apart by the first byte, so an encoded sample must never start with a
// tag.
const (
	temporalMark = 1 + iota
	changesMark
	shadowedMark
	expiredMark
	perCommitMark
	knownMark = 8
)

// temporal appends the temporal section of a leaf, if it has one.
func (w *encoder) temporal(t *plan.Temporal) {
	if t == nil {
		return
	}
	mark, known := uint64(temporalMark), t.Base > 0 || t.Known != (plan.TimeSpan{})
	switch {
	case t.System.Changes:
		mark = changesMark
	case t.System.Shadowed:
		mark = shadowedMark
	case t.System.Expired:
		mark = expiredMark
	case t.System.PerCommit && w.version < perCommitFragment:
		w.err = errOldPerCommit
		return
	case t.System.PerCommit:
		mark = perCommitMark
	}
	if known {
		mark |= knownMark
	}
	w.uvarint(mark)
	for _, r := range []plan.TimeSpan{t.System, t.Valid} {
		w.bool(r.AsOf)
		w.varint(r.From)
		w.varint(r.To)
	}
	if known {
		w.uvarint(t.Base)
		w.varint(t.Known.From)
		w.varint(t.Known.To)
	}
}

func (d *decoder) temporal() *plan.Temporal {
	if len(d.src) == 0 || d.src[0]&^knownMark < temporalMark || d.src[0]&^knownMark > perCommitMark {
		return nil
	}
	mark, t := d.uvarint(), &plan.Temporal{}
	kind := mark &^ knownMark
	t.System.Changes, t.System.Shadowed, t.System.Expired = kind == changesMark, kind == shadowedMark, kind == expiredMark
	t.System.PerCommit = kind == perCommitMark
	for _, r := range []*plan.TimeSpan{&t.System, &t.Valid} {
		r.AsOf, r.From, r.To = d.bool(), d.varint(), d.varint()
	}
	if mark&knownMark != 0 {
		t.Base, t.Known.From, t.Known.To = d.uvarint(), d.varint(), d.varint()
	}
	return t
}

var errOldPerCommit = sqlerr.New(sqlerr.FeatureNotSupported, "a column reference in FOR SYSTEM_TIME AS OF is not supported until all servers have been upgraded")
