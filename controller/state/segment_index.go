package state

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"unsafe"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// This file stores the segments of the cluster state, with the indexes and totals that let
// placement and watches avoid scanning all segments.

// segmentIndex indexes segments by position, name, server and load.
//
// Beyond maxUnpacked, committed segments without deleted rows are stored serialized, which halves their
// memory and leaves the garbage collector little to scan. Each lookup of such a segment decodes a new
// message.
type segmentIndex struct {
	byKey  treemap.Map[segmentKey, indexedSegment]
	byName treemap.Map[sortedKey, position]
	// byServer indexes segment positions by the servers that are assigned or serve them. numbers maps
	// server IDs to small integers, which are valid only within this process.
	byServer treemap.Map[serverKey, struct{}]
	numbers  treemap.Map[sortedKey, uint32]
	// byLoad indexes the segments that a load has added.
	byLoad treemap.Map[loadSegmentKey, struct{}]
	// pending indexes the segments that are not in the deep store yet. retired indexes the segments
	// that were replaced or deleted, but are retained for snapshot reads.
	pending, retired treemap.Map[segmentKey, struct{}]
	// loading collects the segments of a snapshot for bulk indexing. It is nil except between Load
	// and FinishLoad.
	loading *segmentLoad
}

// maxUnpacked is how many segments are stored as decoded protobuf messages before further segments
// are stored serialized. Tests lower it.
var maxUnpacked = 50_000

// position is the sort key of a segment: its table, partition and sequence number.
type position struct {
	table, partition uint32
	sequence         uint64
}

func (p position) compare(o position) int {
	return cmp.Or(cmp.Compare(p.table, o.table), cmp.Compare(p.partition, o.partition), cmp.Compare(p.sequence, o.sequence))
}

func positionOf(s *pb.Segment) position { return position{s.TableId, s.Partition, s.Sequence} }

// segmentKey identifies a segment. Several segments may share a position.
type segmentKey struct {
	position
	name string
}

// Compare implements treemap.Key.
func (k segmentKey) Compare(o segmentKey) int {
	return cmp.Or(k.compare(o.position), strings.Compare(k.name, o.name))
}

type serverKey struct {
	server uint32
	position
}

// Compare implements treemap.Key.
func (k serverKey) Compare(o serverKey) int {
	return cmp.Or(cmp.Compare(k.server, o.server), k.compare(o.position))
}

type loadSegmentKey struct {
	load uint64
	segmentKey
}

// Compare implements treemap.Key.
func (k loadSegmentKey) Compare(o loadSegmentKey) int {
	return cmp.Or(cmp.Compare(k.load, o.load), k.segmentKey.Compare(o.segmentKey))
}

// indexedSegment stores a segment either as a decoded message or in serialized (packed) form.
type indexedSegment struct {
	msg    *pb.Segment
	packed string
}

// Placeholders that shorten serialized segments. sameAsReplicas replaces a Serving list that equals
// Replicas, and ownName replaces the segment's name within its URI.
const (
	sameAsReplicas = "="
	ownName        = "\x00"
)

// pack serializes a segment as a varint length, the protobuf message, and then the column
// statistics. It omits the name, which is part of the map key.
func pack(seg *pb.Segment) string {
	c := proto.CloneOf(seg)
	c.Name, c.ColumnStats = "", nil
	c.Uri = strings.Replace(c.Uri, seg.Name, ownName, 1)
	if len(c.Serving) > 0 && slices.Equal(c.Serving, c.Replicas) {
		c.Serving = []string{sameAsReplicas}
	}
	opt := proto.MarshalOptions{}
	size := opt.Size(c)
	out := make([]byte, 0, binary.MaxVarintLen32+size+len(seg.ColumnStats))
	out, err := opt.MarshalAppend(binary.AppendUvarint(out, uint64(size)), c)
	if err != nil {
		panic(err) // unreachable: the segment was decoded from a command
	}
	return string(append(out, seg.ColumnStats...))
}

// decode returns the entry's segment, decoding it if it is stored serialized.
func (e indexedSegment) decode(name string) *pb.Segment {
	if e.msg != nil {
		return e.msg
	}
	raw := unsafe.Slice(unsafe.StringData(e.packed), len(e.packed)) // aliases a string, so it must not be modified
	size, n := binary.Uvarint(raw)
	seg := &pb.Segment{}
	if err := proto.Unmarshal(raw[n:n+int(size)], seg); err != nil {
		panic(err) // unreachable: pack produced these bytes
	}
	seg.Name = name
	seg.Uri = strings.Replace(seg.Uri, ownName, name, 1)
	if stats := raw[n+int(size):]; len(stats) > 0 {
		seg.ColumnStats = stats
	}
	if len(seg.Serving) == 1 && seg.Serving[0] == sameAsReplicas {
		seg.Serving = seg.Replicas
	}
	return seg
}

// Len returns the number of segments.
func (m *segmentIndex) Len() int { return m.byName.Len() }

// Get returns the segment with that name, or nil.
func (m *segmentIndex) Get(name string) *pb.Segment {
	at, ok := treemap.Get(m.byName, sortedKey(name))
	if !ok {
		return nil
	}
	e, _ := treemap.Get(m.byKey, segmentKey{at, name})
	return e.decode(name)
}

// from iterates over the segments in order, starting at first and continuing while the predicate
// more returns true.
func (m *segmentIndex) from(first position, more func(position) bool) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for k, e := range treemap.From(m.byKey, segmentKey{position: first}) {
			if !more(k.position) || !yield(e.decode(k.name)) {
				return
			}
		}
	}
}

// Set adds or replaces a segment.
func (m *segmentIndex) Set(seg *pb.Segment) {
	old := m.Get(seg.Name)
	if old != nil && (positionOf(old) != positionOf(seg) || old.Load != seg.Load) {
		m.remove(old)
		old = nil
	}
	at := segmentKey{positionOf(seg), seg.Name}
	e := m.entryOf(seg, m.Len())
	if old == nil {
		at.name = strings.Clone(seg.Name) // copy, so that the index does not keep seg's memory alive
		m.byName = treemap.Set(m.byName, sortedKey(at.name), at.position)
		if seg.Load != 0 {
			m.byLoad = treemap.Set(m.byLoad, loadSegmentKey{seg.Load, at}, struct{}{})
		}
	}
	m.byKey = treemap.Set(m.byKey, at, e)
	m.pending = mark(m.pending, at, isPending(seg))
	m.retired = mark(m.retired, at, seg.RetiredMicros != 0)
	if old == nil || !sameHolders(old, seg) {
		m.unindexHolders(old, seg)
		for _, id := range holders(seg) {
			m.byServer = treemap.Set(m.byServer, serverKey{m.number(id), at.position}, struct{}{})
		}
	}
}

// entryOf returns the entry for seg, given the number of segments already stored. A segment with
// delete bitmaps stays decoded, so that its versions share the bitmaps (see withNewDeletes).
func (m *segmentIndex) entryOf(seg *pb.Segment, others int) indexedSegment {
	if others >= maxUnpacked && seg.Status >= pb.SegmentStatus_SEGMENT_COMMITTED && len(seg.DeleteBitmaps) == 0 {
		return indexedSegment{packed: pack(seg)}
	}
	return indexedSegment{msg: seg}
}

// mark adds a segment key to the set or removes it.
func mark(set treemap.Map[segmentKey, struct{}], at segmentKey, in bool) treemap.Map[segmentKey, struct{}] {
	switch _, is := treemap.Get(set, at); {
	case is == in:
		return set
	case in:
		return treemap.Set(set, at, struct{}{})
	}
	return treemap.Delete(set, at)
}

// Delete removes the segment with the name of seg.
func (m *segmentIndex) Delete(seg *pb.Segment) {
	if old := m.Get(seg.Name); old != nil {
		m.remove(old)
	}
}

func (m *segmentIndex) remove(old *pb.Segment) {
	m.byName = treemap.Delete(m.byName, sortedKey(old.Name))
	m.byKey = treemap.Delete(m.byKey, segmentKey{positionOf(old), old.Name})
	m.byLoad = treemap.Delete(m.byLoad, loadSegmentKey{old.Load, segmentKey{positionOf(old), old.Name}})
	m.pending = treemap.Delete(m.pending, segmentKey{positionOf(old), old.Name})
	m.retired = treemap.Delete(m.retired, segmentKey{positionOf(old), old.Name})
	m.unindexHolders(old, nil)
}

// isPending reports whether a segment is not in the deep store yet.
func isPending(seg *pb.Segment) bool { return seg.Status != pb.SegmentStatus_SEGMENT_DURABLE }

func holders(seg *pb.Segment) []string {
	out := slices.Clone(seg.GetReplicas())
	for _, id := range seg.GetServing() {
		if !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

func sameHolders(a, b *pb.Segment) bool {
	return slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.Serving, b.Serving)
}

// unindexHolders updates the per-server index after the segment old has changed. It removes the
// entries of servers that no longer have any segment at old's position.
func (m *segmentIndex) unindexHolders(old, now *pb.Segment) {
	for _, id := range holders(old) {
		if slices.Contains(holders(now), id) {
			continue
		}
		at, still := positionOf(old), false
		for other := range m.from(at, func(s position) bool { return s == at }) {
			still = still || other.Name != old.Name && slices.Contains(holders(other), id)
		}
		if !still {
			m.byServer = treemap.Delete(m.byServer, serverKey{m.number(id), at})
		}
	}
}

// number interns a server ID as a small integer, assigning one on first use.
func (m *segmentIndex) number(id string) uint32 {
	n, ok := treemap.Get(m.numbers, sortedKey(id))
	if !ok {
		n = uint32(m.numbers.Len())
		m.numbers = treemap.Set(m.numbers, sortedKey(strings.Clone(id)), n)
	}
	return n
}

// Of iterates over the segments that a server is assigned or serves.
func (m *segmentIndex) Of(id string) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		n, ok := treemap.Get(m.numbers, sortedKey(id))
		if !ok {
			return
		}
		for k := range treemap.From(m.byServer, serverKey{server: n}) {
			if k.server != n {
				return
			}
			for seg := range m.from(k.position, func(s position) bool { return s == k.position }) {
				if slices.Contains(holders(seg), id) && !yield(seg) {
					return
				}
			}
		}
	}
}

// OfLoad iterates over the segments that a load has added to a table, by partition and sequence.
func (m *segmentIndex) OfLoad(tableID uint32, load uint64) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for k := range treemap.From(m.byLoad, loadSegmentKey{load, segmentKey{position: position{table: tableID}}}) {
			if k.load != load || k.table != tableID || !yield(m.Get(k.name)) {
				return
			}
		}
	}
}

// holdsSegment reports whether an instance is assigned seg or serves it.
func holdsSegment(seg *pb.Segment, id string) bool {
	return slices.Contains(seg.GetReplicas(), id) || slices.Contains(seg.GetServing(), id)
}

// All iterates over all segments by table, partition and sequence.
func (m *segmentIndex) All() iter.Seq[*pb.Segment] {
	return m.from(position{}, func(position) bool { return true })
}

// Table iterates over a table's segments by partition and sequence.
func (m *segmentIndex) Table(tableID uint32) iter.Seq[*pb.Segment] {
	return m.from(position{table: tableID}, func(at position) bool { return at.table == tableID })
}

// Partition iterates over a partition's segments by sequence.
func (m *segmentIndex) Partition(tableID, partition uint32) iter.Seq[*pb.Segment] {
	return m.from(position{table: tableID, partition: partition}, func(at position) bool { return at.table == tableID && at.partition == partition })
}

// Retired iterates over the replaced, truncated and deleted segments that are retained for
// snapshots.
func (m *segmentIndex) Retired() iter.Seq[*pb.Segment] { return m.resolve(m.retired) }

func (m *segmentIndex) resolve(set treemap.Map[segmentKey, struct{}]) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for k := range treemap.All(set) {
			if !yield(m.Get(k.name)) {
				return
			}
		}
	}
}

// ChangedSegments yields the old and new version, nil if absent, of each segment that changed since
// before. Its cost depends on the size of the change, not of the state.
func (m *segmentIndex) ChangedSegments(before *segmentIndex) iter.Seq2[*pb.Segment, *pb.Segment] {
	return func(yield func(old, now *pb.Segment) bool) {
		for k, c := range treemap.Diff(before.byKey, m.byKey) {
			var old, now *pb.Segment
			if c.Had {
				old = c.Old.decode(k.name)
			}
			if c.Has {
				now = c.New.decode(k.name)
			}
			if !yield(old, now) {
				return
			}
		}
	}
}

// ChangedTables returns the sorted IDs of the tables for which ChangedSegments yields a segment.
func (m *segmentIndex) ChangedTables(before *segmentIndex) (ids []uint32) {
	for k := range treemap.Diff(before.byKey, m.byKey) {
		if len(ids) == 0 || ids[len(ids)-1] != k.table {
			ids = append(ids, k.table)
		}
	}
	return ids
}

// Consumes reports whether server is ingesting seg's partition, meaning that it holds a segment of
// that partition that is not in the deep store yet.
func (m *segmentIndex) Consumes(server string, seg *pb.Segment) bool {
	for pending := range m.PendingIn(seg.TableId, seg.Partition) {
		if holdsSegment(pending, server) {
			return true
		}
	}
	return false
}

// PendingIn iterates over the segments of a partition that are not in the deep store yet.
func (m *segmentIndex) PendingIn(tableID, partition uint32) iter.Seq[*pb.Segment] {
	return m.pendingFrom(position{table: tableID, partition: partition}, func(at position) bool { return at.table == tableID && at.partition == partition })
}

// pendingFrom is like from, for the segments that are not in the deep store yet.
func (m *segmentIndex) pendingFrom(first position, more func(position) bool) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for k := range treemap.From(m.pending, segmentKey{position: first}) {
			if !more(k.position) || !yield(m.Get(k.name)) {
				return
			}
		}
	}
}

// At iterates over the segments at one sequence number of a partition.
func (m *segmentIndex) At(tableID, partition uint32, sequence uint64) iter.Seq[*pb.Segment] {
	at := position{tableID, partition, sequence}
	return m.from(at, func(o position) bool { return o == at })
}

// Before iterates over the segments at the last position before seg in its partition.
func (m *segmentIndex) Before(seg *pb.Segment) iter.Seq[*pb.Segment] {
	k, ok := treemap.Before(m.byKey, segmentKey{position: positionOf(seg)})
	return m.from(k.position, func(at position) bool { return ok && at == position{seg.TableId, seg.Partition, k.sequence} })
}

// Pending iterates over the segments that are not in the deep store yet, in the order of All.
func (m *segmentIndex) Pending() iter.Seq[*pb.Segment] { return m.resolve(m.pending) }

// compareSegments orders segments by table, partition and sequence.
func compareSegments(a, b *pb.Segment) int { return positionOf(a).compare(positionOf(b)) }
