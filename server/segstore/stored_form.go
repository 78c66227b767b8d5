package segstore

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// Summary is what is known about a segment's rows without opening it.
type Summary struct {
	Rows, SchemaVersion uint32
	FirstSeq, Bytes     uint64
	Layout              string // see segment.Metadata.Layout
	HasErrors           bool   // the segment describes rejected records
	heapEntries         int32  // see immutable.HeapEntries; 0 unless the segment is stored
}

func summarize(m *segment.Metadata, bytes uint64, heapEntries int) Summary {
	return Summary{
		Rows: m.NumDocs, SchemaVersion: m.SchemaVersion, FirstSeq: m.FirstSeq, Bytes: bytes, Layout: m.Layout,
		HasErrors: len(m.Errors) > 0, heapEntries: int32(heapEntries),
	}
}

func (s *Summary) heapBytes() int64 { return immutable.HeapBytes(int(s.heapEntries), s.Bytes) }

// storedForm is a segment's local file or its object in the deep store. The zero value is neither.
type storedForm struct {
	Summary
	local  bool
	object *blockcache.Object
	// At most one of file and remote is set, and neither while the segment is closed.
	file   *immutable.Segment
	remote *immutable.Remote
}

func fileForm(file *immutable.Segment) storedForm {
	return storedForm{Summary: summarize(file.Metadata(), file.SizeBytes(), immutable.HeapEntries(file)), local: true, file: file}
}

func remoteForm(r *immutable.Remote) storedForm {
	return storedForm{Summary: summarize(r.Metadata(), r.SizeBytes(), immutable.HeapEntries(r)), object: r.Object(), remote: r}
}

func (f *storedForm) exists() bool { return f.local || f.object != nil }

func (f *storedForm) isOpen() bool { return f.file != nil || f.remote != nil }

func (f *storedForm) fileBytes() int64 {
	if !f.local {
		return 0
	}
	return int64(f.Bytes)
}

func (f *storedForm) openBytes() int64 {
	if !f.isOpen() {
		return 0
	}
	return f.heapBytes()
}

// setStored replaces the stored form, and discards what refers to the old one. The caller holds h.mu.
func (h *Handle) setStored(form storedForm) {
	h.set.open.account(h, &h.stored, &form)
	if h.stored.file != nil {
		h.stored.file.RetainColumns(nil, 0)
		h.stored.file.Release()
	}
	if form.file != nil {
		form.file.RetainColumns(&h.set.open.bytes, h.set.Limits.Bytes)
	}
	if h.stored.remote != nil {
		h.stored.remote.Uncache()
	}
	h.stored = form
	h.dropMasks(func(*DeleteMask) bool { return true })
}

// KeepsOpen reports whether seg is the handle's open file or object. h may be nil.
func (h *Handle) KeepsOpen(seg segment.Segment) bool {
	if h == nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return seg == segment.Segment(h.stored.file) || seg == segment.Segment(h.stored.remote)
}

// SetFile atomically replaces the in-memory or remote form with file. If the segment was dropped,
// it returns false and the caller must release file.
func (h *Handle) SetFile(file *immutable.Segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return false
	}
	h.setBytes(0)
	if h.view != nil {
		h.view.Release()
	}
	h.view, h.live, h.state, h.err = nil, nil, StateOnline, nil
	h.setStored(fileForm(file))
	return true
}

// ReplaceFile replaces the file with one that has the same rows. If the handle has no file any more,
// it returns false and the caller must release file.
func (h *Handle) ReplaceFile(file *immutable.Segment) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.stored.local {
		return false
	}
	h.setStored(fileForm(file))
	return true
}

// SetRemote atomically switches the segment to its remote form. It returns false if the segment was
// dropped.
func (h *Handle) SetRemote(r *immutable.Remote) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return false
	}
	h.state, h.err = StateOnline, nil
	h.setStored(remoteForm(r))
	return true
}

// SetUnopened makes a new handle a closed remote segment, whose Summary comes from the cluster state
// instead of the footer. Its Layout is "" until the segment is opened.
func (h *Handle) SetUnopened(def *schema.Table, seg *pb.Segment, object *blockcache.Object) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setStored(storedForm{object: object, Summary: Summary{
		Rows: uint32(seg.Rows), SchemaVersion: seg.SchemaVersion, FirstSeq: seg.FirstSeq, Bytes: seg.Bytes,
		HasErrors: seg.Rejected > 0, heapEntries: int32(len(def.Schema.Fields)),
	}})
}

// HasFile reports whether the segment is served from a local file.
func (h *Handle) HasFile() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored.local
}

// RemoteObject returns nil unless the segment is read from the deep store.
func (h *Handle) RemoteObject() *blockcache.Object {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored.object
}

// Close closes the segment's file or object. Running queries keep their references. A segment stays open
// until it is durable, because its mapping may be all that is left of a deleted file.
func (h *Handle) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Durable.Load() && h.stored.isOpen() {
		h.setStored(storedForm{Summary: h.stored.Summary, local: h.stored.local, object: h.stored.object})
	}
}

// LastUsed returns the Unix time at which a query last acquired the segment, or 0.
func (h *Handle) LastUsed() int64 { return h.lastUsed.Load() }

func (h *Handle) markUsed(now time.Time) { h.lastUsed.Store(now.Unix()) }

// retainOrDescribe is like Acquire, and also returns the stored form.
func (h *Handle) retainOrDescribe() (seg segment.Segment, form storedForm, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seg, _, ok = h.retainLocked()
	return seg, h.stored, ok
}

func (h *Handle) hasChangedFrom(form storedForm) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stored != form
}

// adopt keeps seg open as the handle's stored form, with a reference of its own. It returns false if
// the form is no longer closed, or if seg reads a local file without a mapping.
func (h *Handle) adopt(closed storedForm, seg segment.Segment) bool {
	var opened storedForm
	switch seg := seg.(type) {
	case *immutable.Segment:
		opened = fileForm(seg)
	case *immutable.Remote:
		opened = remoteForm(seg)
	}
	h.mu.Lock()
	adopted := h.stored == closed && opened.local == closed.local && opened.object == closed.object && seg.Retain()
	if adopted {
		h.setStored(opened)
	}
	h.mu.Unlock()
	if adopted && opened.Layout != closed.Layout { // for example, its reindexed file has disappeared
		h.set.OnChange(h.SegmentID())
	}
	return adopted
}

// DecryptedSize returns the bytes of the open file that are held decrypted, or 0.
func (h *Handle) DecryptedSize() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stored.file == nil {
		return 0
	}
	return h.stored.file.Held()
}
