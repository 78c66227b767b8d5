package clusterstate

import (
	"iter"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// countingCatalog has the temporal table 1, and counts the scans of its objects.
type countingCatalog struct {
	objects []*pb.SQLObject
	scans   int
}

func (c *countingCatalog) Tables() iter.Seq[*pb.Table] {
	return slices.Values([]*pb.Table{{Id: 1, Temporal: true}})
}

func (c *countingCatalog) Objects() iter.Seq[*pb.SQLObject] {
	c.scans++
	return slices.Values(c.objects)
}

func TestCoveredDefinitionsOfLongChain(t *testing.T) {
	var c countingCatalog
	addView := func(id uint32, uses ...uint32) {
		c.objects = append(c.objects, &pb.SQLObject{Id: id, Kind: KindView, Uses: uses})
	}
	for id := uint32(2); id < 100; id++ {
		addView(id, id+1)
	}
	addView(100, 1, 2, 101) // concurrent transactions can create a cycle
	addView(101)
	addView(102, 101)
	if got := CoveredDefinitions(&c, nil); len(got) != 101 || got[102] != nil || c.scans != 1 {
		t.Errorf("got %d definitions after %d scans, want 101 after one", len(got), c.scans)
	}
}
