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

// segmentMap indexes segments by position, name and server.
//
// Beyond maxUnpackedSegments, committed segments are stored serialized, which halves their memory
// and leaves the garbage collector little to scan. Each lookup of such a segment decodes a new
// message.
type segmentMap struct {
	byKey  treemap.Map[segmentKey, entry]
	byName treemap.Map[stringKey, position]
	// held indexes positions by assigned or serving server. numbers interns server IDs and is local
	// to this process.
	held    treemap.Map[holderKey, struct{}]
	numbers treemap.Map[stringKey, uint32]
	// pending indexes the non-durable segments, and retired the retired ones.
	pending, retired treemap.Map[segmentKey, struct{}]
}

// maxUnpackedSegments is how many segments are kept as messages. Tests lower it.
var maxUnpackedSegments = 50_000

// position orders segments.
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
func (p segmentKey) Compare(o segmentKey) int {
	return cmp.Or(p.compare(o.position), strings.Compare(p.name, o.name))
}

type holderKey struct {
	server uint32
	position
}

// Compare implements treemap.Key.
func (h holderKey) Compare(o holderKey) int {
	return cmp.Or(cmp.Compare(h.server, o.server), h.compare(o.position))
}

// entry stores a segment either as a message or packed.
type entry struct {
	msg    *pb.Segment
	packed string
}

// Placeholders for redundant values in packed segments.
const (
	sameAsReplicas = "="
	ownName        = "\x00"
)

// pack encodes a segment: the length of the message, the message, the statistics.
func pack(seg *pb.Segment) string {
	c := clone(seg)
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
		panic(err) // it came out of an encoded command
	}
	return string(append(out, seg.ColumnStats...))
}

// open returns the message of an entry.
func (e entry) open(name string) *pb.Segment {
	if e.msg != nil {
		return e.msg
	}
	raw := unsafe.Slice(unsafe.StringData(e.packed), len(e.packed)) // read only
	size, n := binary.Uvarint(raw)
	seg := &pb.Segment{}
	if err := proto.Unmarshal(raw[n:n+int(size)], seg); err != nil {
		panic(err) // pack wrote it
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

func (m *segmentMap) len() int { return m.byName.Len() }

func (m *segmentMap) get(name string) *pb.Segment {
	at, ok := m.byName.Get(stringKey(name))
	if !ok {
		return nil
	}
	e, _ := m.byKey.Get(segmentKey{at, name})
	return e.open(name)
}

// from iterates over the segments from first while more returns true.
func (m *segmentMap) from(first position, more func(position) bool) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for p, e := range m.byKey.From(segmentKey{position: first}) {
			if !more(p.position) || !yield(e.open(p.name)) {
				return
			}
		}
	}
}

func (m *segmentMap) set(seg *pb.Segment) {
	old := m.get(seg.Name)
	if old != nil && positionOf(old) != positionOf(seg) {
		m.remove(old)
		old = nil
	}
	at := segmentKey{positionOf(seg), seg.Name}
	e := m.entryOf(seg, m.len())
	if old == nil {
		at.name = strings.Clone(seg.Name) // do not retain the message's memory
		m.byName = m.byName.Set(stringKey(at.name), at.position)
	}
	m.byKey = m.byKey.Set(at, e)
	m.pending = mark(m.pending, at, pending(seg))
	m.retired = mark(m.retired, at, seg.RetiredMicros != 0)
	if old == nil || !sameHolders(old, seg) {
		m.unindexHolders(old, seg)
		for _, id := range holders(seg) {
			m.held = m.held.Set(holderKey{m.number(id), at.position}, struct{}{})
		}
	}
}

// entryOf returns the entry for seg, given the number of segments already stored.
func (m *segmentMap) entryOf(seg *pb.Segment, others int) entry {
	if others >= maxUnpackedSegments && seg.Status >= pb.SegmentStatus_SEGMENT_COMMITTED {
		return entry{packed: pack(seg)}
	}
	return entry{msg: seg}
}

// mark adds at to the set or removes it.
func mark(set treemap.Map[segmentKey, struct{}], at segmentKey, in bool) treemap.Map[segmentKey, struct{}] {
	switch _, is := set.Get(at); {
	case is == in:
		return set
	case in:
		return set.Set(at, struct{}{})
	}
	return set.Delete(at)
}

func (m *segmentMap) delete(seg *pb.Segment) {
	if old := m.get(seg.Name); old != nil {
		m.remove(old)
	}
}

func (m *segmentMap) remove(old *pb.Segment) {
	m.byName = m.byName.Delete(stringKey(old.Name))
	m.byKey = m.byKey.Delete(segmentKey{positionOf(old), old.Name})
	m.pending = m.pending.Delete(segmentKey{positionOf(old), old.Name})
	m.retired = m.retired.Delete(segmentKey{positionOf(old), old.Name})
	m.unindexHolders(old, nil)
}

// pending reports whether a segment is not in the deep store yet.
func pending(seg *pb.Segment) bool { return seg.Status != pb.SegmentStatus_SEGMENT_DURABLE }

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

// unindexHolders removes the held entries of servers that no longer have any segment at old's
// position.
func (m *segmentMap) unindexHolders(old, now *pb.Segment) {
	for _, id := range holders(old) {
		if slices.Contains(holders(now), id) {
			continue
		}
		at, still := positionOf(old), false
		for other := range m.from(at, func(s position) bool { return s == at }) {
			still = still || other.Name != old.Name && slices.Contains(holders(other), id)
		}
		if !still {
			m.held = m.held.Delete(holderKey{m.number(id), at})
		}
	}
}

// number returns the number of a server.
func (m *segmentMap) number(id string) uint32 {
	n, ok := m.numbers.Get(stringKey(id))
	if !ok {
		n = uint32(m.numbers.Len())
		m.numbers = m.numbers.Set(stringKey(strings.Clone(id)), n)
	}
	return n
}

// of iterates over the segments that a server is assigned or serves.
func (m *segmentMap) of(id string) iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		n, ok := m.numbers.Get(stringKey(id))
		if !ok {
			return
		}
		for h := range m.held.From(holderKey{server: n}) {
			if h.server != n {
				return
			}
			for seg := range m.from(h.position, func(s position) bool { return s == h.position }) {
				if slices.Contains(holders(seg), id) && !yield(seg) {
					return
				}
			}
		}
	}
}

// Holds reports whether an instance is assigned seg or serves it.
func Holds(seg *pb.Segment, id string) bool {
	return slices.Contains(seg.GetReplicas(), id) || slices.Contains(seg.GetServing(), id)
}

// SegmentsOf iterates over the segments that an instance holds, without scanning others.
func (s *State) SegmentsOf(instance string) iter.Seq[*pb.Segment] { return s.segments.of(instance) }

// RetiredSegments iterates over the replaced, truncated and deleted segments that are retained for
// snapshots.
func (s *State) RetiredSegments() iter.Seq[*pb.Segment] {
	return func(yield func(*pb.Segment) bool) {
		for p := range s.segments.retired.All() {
			if !yield(s.Segment(p.name)) {
				return
			}
		}
	}
}

// ChangedSegments yields the old and new version, nil if absent, of each segment that changed since
// before. Its cost depends on the size of the change, not of the state.
func (s *State) ChangedSegments(before *State) iter.Seq2[*pb.Segment, *pb.Segment] {
	return func(yield func(old, now *pb.Segment) bool) {
		for p, c := range treemap.Diff(before.segments.byKey, s.segments.byKey) {
			var old, now *pb.Segment
			if c.Had {
				old = c.Old.open(p.name)
			}
			if c.Has {
				now = c.New.open(p.name)
			}
			if !yield(old, now) {
				return
			}
		}
	}
}

// ChangedTables returns the sorted IDs of the tables with ChangedSegments.
func (s *State) ChangedTables(before *State) (ids []uint32) {
	for p := range treemap.Diff(before.segments.byKey, s.segments.byKey) {
		if len(ids) == 0 || ids[len(ids)-1] != p.table {
			ids = append(ids, p.table)
		}
	}
	return ids
}
