package plan

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Stage is the part of a plan between two exchanges. A server runs it over rows that other servers
// send.
type Stage struct {
	// ID identifies this server's instance of the stage. It is unique in the cluster and never
	// reused.
	ID string
	// Root is the top operator. The Redistribute nodes at the bottom have no input.
	Root Node
	// Senders holds the number of fragments that send rows to each input of the stage, indexed by
	// Redistribute.Port and FinalPort.
	Senders []int
}

// Send describes the destination of a fragment's rows.
type Send struct {
	// Port is the index of the receiving stage's input that gets the rows.
	Port int
	// Keys are the partitioning keys, over the fragment's output.
	Keys []Expr
	To   []Receiver
	// Split, if set, selects range partitioning on one key instead of hash partitioning. All
	// senders of a stage get the same Split.
	Split *Split
	// Heavy, if set, exempts some keys from the partitioning.
	Heavy *HeavyKeys
	// Filters, if set, selects a filtered broadcast: To[i] gets all rows that match Filters[i]. A
	// nil entry matches every row.
	Filters []*RangeFilter
	// SampleKeys, if set, replaces the rows by a KeySample.
	SampleKeys []SortKey
	// Compared lists the ComparedStrings of the operator that receives the rows.
	Compared []int
	// Servers is the number of servers that take part in the exchange.
	Servers int
}

// Split is a range partitioning of an integer key. Owners[i] receives [Bounds[i-1], Bounds[i]), and
// Owners[0] also receives NULLs.
type Split struct {
	Key    int
	Bounds []int64 // key values that separate the ranges, in ascending order; equal bounds make a range empty
	Owners []int
}

// Range returns the index in Owners of the range that contains x.
func (s *Split) Range(x int64) int {
	return sort.Search(len(s.Bounds), func(i int) bool { return s.Bounds[i] > x })
}

// Receiver is a server that runs a stage.
type Receiver struct {
	Instance string
	Stage    string // ID of the receiving stage on that server; see Stage.ID
}

// Inputs lists the build sides that a server receives from other servers. It builds their hash
// tables before it runs the leaf.
type Inputs struct {
	ID         string  // ID to which the senders address their rows, like Stage.ID
	BuildSides []Input // the expected build sides; a sender selects one with Send.Port
}

// Input describes the build side of one hash join, whose rows arrive from other servers.
type Input struct {
	Join    int // index in Leaf.Joins of the join that uses the rows
	Senders int // number of fragments that send rows to this build side
	Types   []schema.Type
}

// RangeFilter selects the rows whose integer column Col is in one of the ranges, which are sorted
// and disjoint.
type RangeFilter struct {
	Col int
	In  []Interval
}

// Interval is an inclusive range of integers.
type Interval struct{ Min, Max int64 }
