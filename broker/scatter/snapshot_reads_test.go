package scatter

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A forged identifier has up to a megabyte, and each of a statement's hundreds of scans keeps its snapshot.
func TestScansShareTheirSnapshot(t *testing.T) {
	name := func(index uint64) string { return snapshot.New("c", snapshot.Table{ID: 1, Index: index}).String() }
	r := &runner{opt: leaf.Options{Snapshot: name(7)}, reading: snapshot.NewTracker(&clusterview.State{ClusterID: "c"}, 0)}
	of := func(asOf string) *namedSnapshot {
		snap, err := r.explicitSnapshot(&plan.Leaf{AsOf: asOf})
		if err != nil {
			t.Fatal(err)
		}
		return snap
	}
	if first, second := of(""), of(""); first != second {
		t.Error("two scans have decoded the same identifier separately")
	}
	if session, own := of(""), of(name(8)); session.Index() != 7 || own.Index() != 8 {
		t.Errorf("got the snapshots at %d and %d, want 7 and 8", session.Index(), own.Index())
	}
}
