// Package stats holds what leaves of a query cost: servers tell it, brokers add
// it up and show it.
package stats

import (
	"fmt"
	"time"
)

// Leaf says what a leaf cost. Those of several servers are merged by Merge and
// travel as JSON.
type Leaf struct {
	// DocsScanned counts rows that passed the filter and were read further;
	// TotalDocs the rows of all segments asked, pruned ones included.
	DocsScanned int64 `json:"docsScanned"`
	TotalDocs   int64 `json:"totalDocs"`
	// EntriesScannedInFilter counts values looked at to filter (none for what
	// an index answered), EntriesScannedPostFilter the values read of rows
	// that passed.
	EntriesScannedInFilter   int64 `json:"entriesScannedInFilter"`
	EntriesScannedPostFilter int64 `json:"entriesScannedPostFilter"`
	// Segments asked, opened, with at least one matching row, and skipped by
	// their metadata.
	SegmentsQueried   int64 `json:"segmentsQueried"`
	SegmentsProcessed int64 `json:"segmentsProcessed"`
	SegmentsMatched   int64 `json:"segmentsMatched"`
	SegmentsPruned    int64 `json:"segmentsPruned"`
	// SegmentsCached counts those whose part of the result was known; they count
	// as processed, matched or pruned as they were then.
	SegmentsCached int64 `json:"segmentsCached,omitempty"`
	// The same for views of consuming segments.
	ConsumingQueried   int64 `json:"consumingQueried"`
	ConsumingProcessed int64 `json:"consumingProcessed"`
	ConsumingMatched   int64 `json:"consumingMatched"`
	// MinConsumingFreshnessMillis is the oldest freshness, in ms since 1970,
	// of the consuming segments asked; 0 when none was. The server fills it:
	// segments do not know it.
	MinConsumingFreshnessMillis int64 `json:"minConsumingFreshnessMillis"`
	// Work is the time of the workers, of all cores together.
	Work time.Duration `json:"workNanos,omitempty"`
	// PeakBytes is the largest memory held for groups, heaps and buffers.
	PeakBytes int64 `json:"peakBytes"`
	// AnswerBytes is the size of the values that servers handed on. The server fills it.
	AnswerBytes int64 `json:"answerBytes,omitempty"`
	// Remote is what segments cost that are read from the deep store.
	Remote Remote `json:"remote,omitzero"`
	// Shown says how far the answer went in the partitions that the fragment named.
	Shown []Shown `json:"shown,omitempty"`
	// Segments has one entry per segment when a trace was asked for.
	Segments []Segment `json:"segments,omitempty"`
	// Operators are those of a stage, in the order of plan.Operators, or the one that sends
	// the rows of a leaf. They are told when a trace was asked for.
	Operators []Operator `json:"operators,omitempty"`
}

// Remote is what reading segments from the deep store cost.
type Remote struct {
	// Segments counts those that were asked, pruned ones included.
	Segments int64 `json:"segments"`
	// Requests went to the deep store, and brought Bytes.
	Requests int64 `json:"requests"`
	Bytes    int64 `json:"bytes"`
	// DiskBytes and MemoryBytes were found in the caches.
	DiskBytes   int64 `json:"diskBytes"`
	MemoryBytes int64 `json:"memoryBytes"`
}

// String is the figures as EXPLAIN ANALYZE shows them.
func (r Remote) String() string {
	return fmt.Sprintf("%d segments, %d requests, %d kB fetched; cache hits: %d kB from disk, %d kB from memory",
		r.Segments, r.Requests, kB(r.Bytes), kB(r.DiskBytes), kB(r.MemoryBytes))
}

func kB(bytes int64) int64 { return (bytes + 1023) >> 10 }

// Add adds the figures of another part of the same query.
func (r *Remote) Add(o Remote) {
	r.Segments += o.Segments
	r.Requests += o.Requests
	r.Bytes += o.Bytes
	r.DiskBytes += o.DiskBytes
	r.MemoryBytes += o.MemoryBytes
}

// Operator is what an operator did on one server.
type Operator struct {
	Rows      int64         `json:"rows"`
	Batches   int64         `json:"batches"`
	Time      time.Duration `json:"nanos"`
	PeakBytes int64         `json:"peakBytes"`
}

// Shown is how many rows of a partition an answer has seen, from its very first.
type Shown struct {
	Partition uint32 `json:"p"`
	Rows      uint64 `json:"n"`
}

// Segment is the trace of one segment.
type Segment struct {
	Name   string `json:"name"`
	Docs   int64  `json:"docs"`
	Pruned bool   `json:"pruned,omitempty"`
	// Filter lists the predicates in the order in which they were applied.
	Filter []Filter `json:"filter,omitempty"`
	// Matched counts rows that passed the filter, Groups the groups that the
	// query had after the segment.
	Matched int64 `json:"matched"`
	Groups  int64 `json:"groups,omitempty"`
	// Method names how rows were found and used, such as "metadata", "dense
	// group-by", "hash group-by", "top-n".
	Method string `json:"method"`
	// StarTree names the star-tree that was read in place of rows; Matched then
	// counts its records.
	StarTree string `json:"starTree,omitempty"`
	// Time is the CPU-time of the workers in the segment.
	Time time.Duration `json:"nanos"`
}

// Filter is the trace of one predicate of a segment's filter.
type Filter struct {
	Predicate string `json:"predicate"`
	// Method is "sorted", "inverted", "id scan", "range scan", "expression",
	// "all" or "none".
	Method string `json:"method"`
	// Selectivity is the estimated share of rows that pass.
	Selectivity float64 `json:"selectivity"`
}

// Merge adds the figures of another part of the same query.
func (s *Leaf) Merge(o *Leaf) {
	s.DocsScanned += o.DocsScanned
	s.TotalDocs += o.TotalDocs
	s.EntriesScannedInFilter += o.EntriesScannedInFilter
	s.EntriesScannedPostFilter += o.EntriesScannedPostFilter
	s.SegmentsQueried += o.SegmentsQueried
	s.SegmentsProcessed += o.SegmentsProcessed
	s.SegmentsMatched += o.SegmentsMatched
	s.SegmentsPruned += o.SegmentsPruned
	s.SegmentsCached += o.SegmentsCached
	s.ConsumingQueried += o.ConsumingQueried
	s.ConsumingProcessed += o.ConsumingProcessed
	s.ConsumingMatched += o.ConsumingMatched
	s.Work += o.Work
	s.PeakBytes += o.PeakBytes
	s.AnswerBytes += o.AnswerBytes
	s.Remote.Add(o.Remote)
	s.mergeFreshness(o.MinConsumingFreshnessMillis)
	s.Segments = append(s.Segments, o.Segments...)
}

func (s *Leaf) mergeFreshness(ms int64) {
	if ms != 0 && (s.MinConsumingFreshnessMillis == 0 || ms < s.MinConsumingFreshnessMillis) {
		s.MinConsumingFreshnessMillis = ms
	}
}
