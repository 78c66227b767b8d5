// Package stats defines the query execution statistics that servers report and brokers aggregate.
package stats

import (
	"fmt"
	"time"
)

// Leaf holds the execution statistics of a leaf, the part of a query plan that servers run on their
// segments. It is sent as JSON and combined with Merge.
type Leaf struct {
	// DocsScanned counts rows read after passing the filter. TotalDocs counts the rows of all
	// queried segments, including pruned ones.
	DocsScanned int64 `json:"docsScanned"`
	TotalDocs   int64 `json:"totalDocs"`
	// EntriesScannedInFilter counts values scanned by the filter, excluding index lookups.
	// EntriesScannedPostFilter counts values read from matching rows.
	EntriesScannedInFilter   int64 `json:"entriesScannedInFilter"`
	EntriesScannedPostFilter int64 `json:"entriesScannedPostFilter"`
	// These fields count the segments that the query addressed, that it opened, that had a matching
	// row, and that were pruned by their metadata.
	SegmentsQueried   int64 `json:"segmentsQueried"`
	SegmentsProcessed int64 `json:"segmentsProcessed"`
	SegmentsMatched   int64 `json:"segmentsMatched"`
	SegmentsPruned    int64 `json:"segmentsPruned"`
	// SegmentsCached counts result cache hits. They also count as processed, matched or pruned, as
	// in the original execution.
	SegmentsCached int64 `json:"segmentsCached,omitempty"`
	// The numbers of consuming segments queried, opened, and with a matching row.
	ConsumingQueried   int64 `json:"consumingQueried"`
	ConsumingProcessed int64 `json:"consumingProcessed"`
	ConsumingMatched   int64 `json:"consumingMatched"`
	// MinConsumingFreshnessMillis is the oldest freshness timestamp of the queried consuming
	// segments, in Unix milliseconds, or 0 if there were none. The server sets it.
	MinConsumingFreshnessMillis int64 `json:"minConsumingFreshnessMillis"`
	// Work is the execution time summed over all workers.
	Work time.Duration `json:"workNanos,omitempty"`
	// PeakBytes is the largest memory held for groups, heaps and buffers.
	PeakBytes int64 `json:"peakBytes"`
	// ResultBytes is the size of the values that servers returned. The server sets it.
	ResultBytes int64 `json:"resultBytes,omitempty"`
	// Remote holds statistics on the segments that were read directly from the deep store.
	Remote Remote `json:"remote,omitzero"`
	// ReadWatermarks holds the number of rows that were visible in each table
	// partition that the request names.
	ReadWatermarks []ReadWatermark `json:"readWatermarks,omitempty"`
	// Segments has one entry per segment if tracing is enabled.
	Segments []Segment `json:"segments,omitempty"`
	// Operators holds per-operator statistics if tracing is enabled. A stage of a distributed plan
	// reports its operators in the order of plan.Operators. A table scan reports the exchange
	// operator that sends its rows.
	Operators []Operator `json:"operators,omitempty"`
}

// Remote holds statistics on deep store reads.
type Remote struct {
	// Segments counts queried segments, including pruned ones.
	Segments int64 `json:"segments"`
	// Requests and Bytes count fetches from the deep store.
	Requests int64 `json:"requests"`
	Bytes    int64 `json:"bytes"`
	// DiskBytes and MemoryBytes count the bytes served from the disk cache and the memory cache.
	DiskBytes   int64 `json:"diskBytes"`
	MemoryBytes int64 `json:"memoryBytes"`
}

// String formats r for EXPLAIN ANALYZE.
func (r Remote) String() string {
	return fmt.Sprintf("%d segments, %d requests, %d kB fetched; cache hits: %d kB from disk, %d kB from memory",
		r.Segments, r.Requests, kB(r.Bytes), kB(r.DiskBytes), kB(r.MemoryBytes))
}

func kB(bytes int64) int64 { return (bytes + 1023) >> 10 }

// Add accumulates the statistics of another part of the same query.
func (r *Remote) Add(o Remote) {
	r.Segments += o.Segments
	r.Requests += o.Requests
	r.Bytes += o.Bytes
	r.DiskBytes += o.DiskBytes
	r.MemoryBytes += o.MemoryBytes
}

// Operator holds the statistics of one operator on one server.
type Operator struct {
	Rows      int64         `json:"rows"`
	Batches   int64         `json:"batches"`
	Time      time.Duration `json:"nanos"`
	PeakBytes int64         `json:"peakBytes"`
}

// ReadWatermark is the number of rows, from the start of a partition, that were visible
// to a query.
type ReadWatermark struct {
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
	// Matched counts the rows that passed the filter. Groups is not currently set.
	Matched int64 `json:"matched"`
	Groups  int64 `json:"groups,omitempty"`
	// Method names how rows were found and used, such as "metadata", "dense
	// group-by", "hash group-by", "top-n".
	Method string `json:"method"`
	// StarTree names the star-tree that was read in place of rows; Matched then
	// counts its records.
	StarTree string `json:"starTree,omitempty"`
	// Time is the CPU time that all workers spent on the segment.
	Time time.Duration `json:"nanos"`
}

// Filter is the trace of one predicate of a segment's filter.
type Filter struct {
	Predicate string `json:"predicate"`
	// Method names the access path, such as "sorted", "inverted", "range index", "id scan" or
	// "expression". It is "all" or "none" for a constant filter.
	Method string `json:"method"`
	// Selectivity is the estimated share of rows that pass.
	Selectivity float64 `json:"selectivity"`
}

// Merge accumulates the statistics of another part of the same query.
func (l *Leaf) Merge(o *Leaf) {
	l.DocsScanned += o.DocsScanned
	l.TotalDocs += o.TotalDocs
	l.EntriesScannedInFilter += o.EntriesScannedInFilter
	l.EntriesScannedPostFilter += o.EntriesScannedPostFilter
	l.SegmentsQueried += o.SegmentsQueried
	l.SegmentsProcessed += o.SegmentsProcessed
	l.SegmentsMatched += o.SegmentsMatched
	l.SegmentsPruned += o.SegmentsPruned
	l.SegmentsCached += o.SegmentsCached
	l.ConsumingQueried += o.ConsumingQueried
	l.ConsumingProcessed += o.ConsumingProcessed
	l.ConsumingMatched += o.ConsumingMatched
	l.Work += o.Work
	l.PeakBytes += o.PeakBytes
	l.ResultBytes += o.ResultBytes
	l.Remote.Add(o.Remote)
	l.mergeFreshness(o.MinConsumingFreshnessMillis)
	l.Segments = append(l.Segments, o.Segments...)
}

func (l *Leaf) mergeFreshness(ms int64) {
	if ms != 0 && (l.MinConsumingFreshnessMillis == 0 || ms < l.MinConsumingFreshnessMillis) {
		l.MinConsumingFreshnessMillis = ms
	}
}
