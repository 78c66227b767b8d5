package fragcodec

import "github.com/alluviumdb/alluvium/query/plan"

// Tags that start the encoding of Leaf.Temporal. knownMark is ORed into the tag if part of the
// table's history has expired.
const (
	temporalMark = 1 + iota
	changesMark
	shadowedMark
	expiredMark
	perCommitMark
	knownMark = 8
)

// temporal appends the temporal section of a leaf, if it has one.
func (enc *encoder) temporal(t *plan.Temporal) {
	if enc.bool(t != nil); t == nil {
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
	case t.System.PerCommit:
		mark = perCommitMark
	}
	if known {
		mark |= knownMark
	}
	enc.uvarint(mark)
	for _, r := range []plan.TimeSpan{t.System, t.Valid} {
		enc.bool(r.AsOf)
		enc.varint(r.From)
		enc.varint(r.To)
	}
	if known {
		enc.uvarint(t.Base)
		enc.varint(t.Known.From)
		enc.varint(t.Known.To)
	}
}

func (d *decoder) temporal() *plan.Temporal {
	if !d.bool() {
		return nil
	}
	mark, t := d.uvarint(), &plan.Temporal{}
	kind := mark &^ knownMark
	if kind < temporalMark || kind > perCommitMark {
		d.fail("unknown temporal tag %d", mark)
	}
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
