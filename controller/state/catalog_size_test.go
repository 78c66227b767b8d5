package state

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
)

func everyOwner(string) bool { return true }

func TestCatalogBytesReadsEachACLOnce(t *testing.T) {
	const comments = 1000
	s := New()
	s.objects.Restore(&pb.SQLObject{Id: access.ACLID(1), Kind: access.KindACL, Uses: []uint32{1}, Definition: []byte(`{"owner":"ann"}`)})
	for i := range uint32(comments) {
		s.objects.Restore(&pb.SQLObject{Id: 2 + i, Kind: "comment", Uses: []uint32{1}})
	}
	var size int64
	if allocs := testing.AllocsPerRun(1, func() { size = s.CatalogBytes(everyOwner)["ann"] }); allocs >= comments || size < comments*objectBytes {
		t.Errorf("got %d bytes with %v allocations", size, allocs)
	}
}

func TestCommentOnAnIndexCountsForTheTablesOwner(t *testing.T) {
	s := New()
	s.objects.Restore(&pb.SQLObject{Id: access.ACLID(1), Kind: access.KindACL, Uses: []uint32{1}, Definition: []byte(`{"owner":"ann"}`)})
	s.objects.Restore(&pb.SQLObject{Id: 2, Kind: "index", Uses: []uint32{1}})
	s.objects.Restore(&pb.SQLObject{Id: 3, Kind: "comment", Uses: []uint32{2}})
	if sizes := s.CatalogBytes(everyOwner); sizes[""] != 0 {
		t.Errorf("got %v, want everything to count for ann", sizes)
	}
}

func TestCatalogBytesCountsUnbuiltSegments(t *testing.T) {
	h := newHistory(t)
	before := h.st.CatalogBytes(everyOwner)[""]
	for i, status := range []pb.SegmentStatus{pb.SegmentStatus_SEGMENT_ENDED, pb.SegmentStatus_SEGMENT_COMMITTED} {
		h.st.segments.Set(&pb.Segment{Name: status.String(), TableId: h.a, Sequence: uint64(i), Status: status, SchemaVersion: h.st.Table(h.a).SchemaVersion})
	}
	if grown := h.st.CatalogBytes(everyOwner)[""] - before; grown != endedSegmentBytes {
		t.Errorf("got %d more bytes, want %d", grown, endedSegmentBytes)
	}
}

func TestCatalogBytesCountsDefinitionsOfUnbuiltSegments(t *testing.T) {
	h := newHistory(t)
	tab := clone(h.st.Table(h.a))
	tab.SchemaVersion, tab.ConfigJson = 3, make([]byte, 100_000)
	h.st.tables.Set(key32(h.a), tab)
	before := h.st.CatalogBytes(everyOwner)[""]
	for i, version := range []uint32{1, 1, 2, 3} {
		h.st.segments.Set(&pb.Segment{Name: fmt.Sprint("s", i), TableId: h.a, Sequence: uint64(i), Status: pb.SegmentStatus_SEGMENT_ENDED, SchemaVersion: version})
	}
	if grown, want := h.st.CatalogBytes(everyOwner)[""]-before, int64(4*endedSegmentBytes+2*200_000); grown != want {
		t.Errorf("got %d more bytes, want %d", grown, want)
	}
}
