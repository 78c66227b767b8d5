package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestReplaceSegments(t *testing.T) {
	m, id := offline(t)
	begin := func(key string, from, to []string) *pb.Command {
		return &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
			TableId:   id,
			Key:       key,
			Mode:      pb.LoadMode_LOAD_REPLACE_SEGMENTS,
			Replaces:  from,
			Announced: to,
		}}}
	}
	revert := func(load uint64) *pb.Command {
		return &pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: load, Reason: "wrong"}}}
	}
	first := m.must(begin("1", nil, []string{"a"})).Index
	m.must(stage(first, "a", 1))
	m.must(commitOf(first, 1))
	m.rejected(api.ErrConflict, "new names", begin("2", []string{"a"}, []string{"a"}))
	m.rejected(api.ErrConflict, "none", begin("2", []string{"none"}, []string{"b"}))
	second := m.must(begin("2", []string{"a"}, []string{"b"})).Index
	m.rejected(api.ErrConflict, "already adding or replacing segment a", begin("3", []string{"a"}, []string{"c"}))
	m.must(stage(second, "b", 2))
	m.sees(id, "a")
	m.must(commitOf(second, 1))
	m.sees(id, "b")
	m.rejected(api.ErrConflict, "has since been replaced", revert(first))
	m.must(revert(second))
	m.must(revert(second))
	m.sees(id, "a")
	third := m.must(begin("4", []string{"a"}, nil)).Index
	m.must(revert(third))
	m.sees(id, "a")
	m.rejected(api.ErrNotFound, "load 999 does not exist", revert(999))
}

// TestRevertedSegmentsCountAsLoaded checks that repeating a load after a revert adds no duplicates.
func TestRevertedSegmentsCountAsLoaded(t *testing.T) {
	m, id := offline(t)
	first := m.load(begin(id, "file", pb.LoadMode_LOAD_APPEND))
	m.must(stage(first.Id, "a", 1))
	m.must(stage(first.Id, "b", 1))
	m.must(commitOf(first.Id, 2))
	replace := func(old, made string) (revert *pb.Command) {
		l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{TableId: id, Key: made, Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS,
			Replaces: []string{old}, Announced: []string{made}}}})
		m.must(stage(l.Id, made, 1))
		m.must(commitOf(l.Id, 1))
		return &pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: l.Id}}}
	}
	one, two := replace("a", "c"), replace("b", "d")
	m.must(one)
	if !m.st.Load(first.Id).Superseded {
		t.Error("the load is not marked as superseded although one of its segments was replaced")
	}
	m.must(two)
	m.sees(id, "a", "b")
	if again := m.load(begin(id, "file", pb.LoadMode_LOAD_APPEND)); again.Id != first.Id {
		t.Error("repeating the load would duplicate its rows")
	}
}

// The old segments would bring back a deleted row, and duplicate an updated one.
func TestRevertAfterDeleteIsRejected(t *testing.T) {
	m, id := offline(t)
	l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
		TableId: id, Key: "r", Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Announced: []string{"new"},
	}}})
	m.must(stage(l.Id, "new", 1))
	m.must(commitOf(l.Id, 1))
	m.must(deleteRows(id, "new", 0, 0))
	m.rejected(api.ErrConflict, "updated or deleted", &pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: l.Id}}})
}

// The collector selects retired segments from a state that may precede a revert.
func TestDropOfRetiredSegmentsSparesRevertedOnes(t *testing.T) {
	m, id := offline(t)
	replace := func(name string, old ...string) *pb.Load {
		l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
			TableId: id, Key: name, Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Announced: []string{name}, Replaces: old,
		}}})
		m.must(stage(l.Id, name, 1))
		m.must(commitOf(l.Id, 1))
		return l
	}
	replace("old")
	m.must(&pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: replace("new", "old").Id}}})
	m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{
		TableId: id, Segments: []string{"old", "new"}, Reason: clusterstate.ReasonRetired,
	}}})
	if m.st.Segment("old") == nil || m.st.Segment("new") != nil {
		t.Errorf("old is %v and new is %v, want only the old segment", m.st.Segment("old"), m.st.Segment("new"))
	}
}

// A replacement without new segments leaves nothing visible that a later removal would retire.
func TestRevertAfterRemovingRowsIsRejected(t *testing.T) {
	for name, remove := range map[string]func(*machine, uint32){
		"truncate": func(m *machine, id uint32) { m.must(m.writes(id, &pb.TableWrites{Truncate: true})) },
		"replace all": func(m *machine, id uint32) {
			m.must(commitOf(m.load(begin(id, "r", pb.LoadMode_LOAD_REPLACE_ALL)).Id, 0))
		},
		"replace range": func(m *machine, id uint32) {
			m.must(commitOf(m.load(begin(id, "r", pb.LoadMode_LOAD_REPLACE_RANGE, 10, 20)).Id, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, id := writable(t)
			first := m.load(begin(id, "file", pb.LoadMode_LOAD_APPEND))
			m.must(stage(first.Id, "old", 1, 10, 19))
			m.must(commitOf(first.Id, 1))
			replace := func(key string) (revert *pb.Command) {
				l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
					TableId: id, Key: key, Mode: pb.LoadMode_LOAD_REPLACE_SEGMENTS, Replaces: []string{"old"},
				}}})
				m.must(commitOf(l.Id, 0))
				return &pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: l.Id}}}
			}
			revert := replace("1")
			m.must(commitOf(m.load(begin(id, "other day", pb.LoadMode_LOAD_REPLACE_RANGE, 20, 30)).Id, 0))
			m.must(revert)
			revert = replace("2")
			remove(m, id)
			m.rejected(api.ErrConflict, "have since been truncated or replaced", revert)
		})
	}
}

// TestReservedSegmentNames checks that a load cannot stage a segment whose name
// another load has reserved.
func TestReservedSegmentNames(t *testing.T) {
	m, id := offline(t)
	l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
		TableId:   id,
		Key:       "r",
		Mode:      pb.LoadMode_LOAD_REPLACE_SEGMENTS,
		Announced: []string{"b"},
	}}})
	other := m.load(begin(id, "upload", pb.LoadMode_LOAD_APPEND))
	m.rejected(api.ErrConflict, "has already reserved the segment name b", stage(other.Id, "b", 1))
	m.must(stage(l.Id, "b", 1))
}

// TestRevertMovesTheBoundary checks that reverting the newest OFFLINE segments moves the time
// boundary back.
func TestRevertMovesTheBoundary(t *testing.T) {
	m, off, _ := hybrid(t)
	l := m.load(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
		TableId:   off,
		Key:       "r",
		Mode:      pb.LoadMode_LOAD_REPLACE_SEGMENTS,
		Announced: []string{"later"},
	}}})
	m.must(stage(l.Id, "later", 1, 20, 29))
	m.must(commitOf(l.Id, 1))
	m.must(moveBoundary(m, off, 29))
	m.boundary(off, 29)
	m.must(&pb.Command{Body: &pb.Command_RevertLoad{RevertLoad: &pb.RevertLoad{Load: l.Id}}})
	m.boundary(off, 19)
}
