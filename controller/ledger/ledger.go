// Package ledger verifies exactly-once ingestion from segment metadata: the offset ranges and row
// sequence numbers of a partition's segments must be contiguous, except for recorded gaps. A
// re-created stream starts a new generation, marked by a gap. Offsets are comparable only within
// one stream.
package ledger

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// StoppedProblem prefixes the entry in Partition.Problems for a partition whose consumer has
// stopped, for example at an offset gap that has not been recorded yet.
const StoppedProblem = "consuming stopped: "

// Partition holds the totals and inconsistencies of one partition.
type Partition struct {
	Partition uint32 `json:"partition"`
	Segments  int    `json:"segments"`
	// Rows, Records and Rejected count the stored rows, consumed stream records and rejected
	// records of the sealed segments. NextSeq is the sequence number of the consuming segment's
	// first row.
	Rows     uint64 `json:"rows"`
	Records  uint64 `json:"records"`
	Rejected uint64 `json:"rejected"`
	NextSeq  uint64 `json:"nextSeq"`
	// Purged counts purged rows, and RolledUp the rows that a rollup merged into others. Rows +
	// Purged + RolledUp is the number of ingested rows.
	Purged   uint64 `json:"purged"`
	RolledUp uint64 `json:"rolledUp"`
	// RowSum is the order-independent checksum of the rows of committed segments.
	RowSum uint64 `json:"rowSum,string"`
	// Start is the first offset, End the end of the last sealed segment.
	Start string `json:"start"`
	End   string `json:"end"`
	// Gaps is the number of recorded offset gaps. Missing is the number of records lost in them, or
	// -1 if unknown.
	Gaps    int   `json:"gaps"`
	Missing int64 `json:"missing"`
	// Generations are the streams that the partition was read from, in order.
	Generations []Generation `json:"generations"`
	// Problems lists the inconsistencies found.
	Problems []string `json:"problems"`
}

// Generation is a sequence of consecutive segments that were read from the same stream. A stream
// can appear in several generations if the table is switched back to it.
type Generation struct {
	Number uint32 `json:"number"`
	// Stream identifies the stream. It is empty if the source provides no stream ID.
	Stream  string `json:"stream"`
	Rows    uint64 `json:"rows"`
	Records uint64 `json:"records"`
	Start   string `json:"start"`
	End     string `json:"end"`

	end []byte
}

// Check verifies every partition and returns the results in partition order.
func Check(segments []*pb.Segment, gaps []*pb.Gap) []Partition {
	byPart := map[uint32][]*pb.Segment{}
	for _, s := range segments {
		byPart[s.Partition] = append(byPart[s.Partition], s)
	}
	for _, g := range gaps {
		if _, ok := byPart[g.Partition]; !ok {
			// Report the offset gap even though the stream partition has no segments. Its rows have
			// either expired or are stored in the partitions that hold the table's SQL writes.
			byPart[g.Partition] = nil
		}
	}
	out := make([]Partition, 0, len(byPart))
	for id, list := range byPart {
		slices.SortFunc(list, func(a, b *pb.Segment) int { return cmp.Compare(a.Sequence, b.Sequence) })
		out = append(out, checkPartition(id, list, gaps))
	}
	slices.SortFunc(out, func(a, b Partition) int { return cmp.Compare(a.Partition, b.Partition) })
	return out
}

func checkPartition(id uint32, list []*pb.Segment, gaps []*pb.Gap) Partition {
	p := Partition{Partition: id, Segments: len(list), Problems: []string{}}
	if len(list) > 0 {
		p.Start, p.NextSeq = list[0].StartOffsetText, list[0].FirstSeq
	}
	for _, g := range gaps {
		if g.Partition == id {
			p.Gaps++
			if p.Missing < 0 || g.Missing < 0 {
				p.Missing = -1
			} else {
				p.Missing += g.Missing
			}
		}
	}
	for i, s := range list {
		p.enterGeneration(s)
		p.add(s)
		if i > 0 {
			p.checkContiguous(list[i-1], s, gaps)
		}
		if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING && i < len(list)-1 {
			p.addProblem("segment %s is consuming but is not the last segment", s.Name)
		}
	}
	return p
}

func (p *Partition) addProblem(format string, args ...any) {
	p.Problems = append(p.Problems, fmt.Sprintf(format, args...))
}

// enterGeneration starts a new Generation, a sequence of segments from the same stream, unless s
// belongs to the current one. If the table has read that stream before, it checks that s does not
// start at an offset that was already consumed.
func (p *Partition) enterGeneration(s *pb.Segment) {
	n := len(p.Generations)
	if n > 0 && p.Generations[n-1].Number == s.Generation {
		return
	}
	for _, g := range p.Generations {
		if s.Stream != "" && g.Stream == s.Stream && bytes.Compare(s.StartOffset, g.end) < 0 {
			p.addProblem("segment %s overlaps earlier segments: it begins at offset %s, but the stream had already been consumed up to %s",
				s.Name, s.StartOffsetText, g.End)
		}
	}
	p.Generations = append(p.Generations, Generation{Number: s.Generation, Stream: s.Stream, Start: s.StartOffsetText, End: s.StartOffsetText})
}

// add validates a sealed segment and adds it to the totals.
func (p *Partition) add(s *pb.Segment) {
	if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return
	}
	if bytes.Compare(s.EndOffset, s.StartOffset) < 0 {
		p.addProblem("segment %s ends at offset %s, before its start offset %s", s.Name, s.EndOffsetText, s.StartOffsetText)
	}
	g := &p.Generations[len(p.Generations)-1]
	g.Rows += s.Rows
	g.Records += s.Records
	g.End, g.end = s.EndOffsetText, s.EndOffset
	p.Rows += s.Rows
	p.Records += s.Records
	p.Rejected += s.Rejected
	p.RowSum += s.RowSum
	p.Purged += s.Purged
	p.RolledUp += s.RolledUp
	p.NextSeq = s.FirstSeq + clusterstate.SeqCount(s)
	p.End = s.EndOffsetText
	for _, c := range s.Conflicts {
		p.addProblem("segment %s: %s", s.Name, c)
	}
}

// coveredByGaps reports whether recorded gaps cover all segments missing between a and b.
func (p *Partition) coveredByGaps(a, b *pb.Segment, gaps []*pb.Gap) bool {
	at := a.EndOffset
	for range b.Sequence - clusterstate.LastSequence(a) - 1 {
		i := slices.IndexFunc(gaps, func(g *pb.Gap) bool {
			return g.Partition == p.Partition && g.Generation == a.Generation && bytes.Equal(g.FromOffset, at)
		})
		if i < 0 {
			return false
		}
		if at = gaps[i].ToOffset; a.Generation == b.Generation && bytes.Equal(at, b.StartOffset) {
			break // a lost segment can cover several sequence numbers
		}
	}
	return a.Generation != b.Generation || bytes.Equal(at, b.StartOffset)
}

// maySkipSeqs reports whether a gap in the row sequence numbers between segments a and b is
// legitimate, because the numbers may have been reserved for re-ingesting part of the stream.
func maySkipSeqs(a, b *pb.Segment) bool { return a.Reread != 0 || reingested(a) || reingested(b) }

// reingested reports whether s may hold re-ingested rows. The output of a purge or merge has no
// Rereads, but its Origins list the loads that produced its inputs. Re-ingestion is the only kind
// of load that adds rows to a stream partition.
func reingested(s *pb.Segment) bool { return s.Rereads != "" || len(s.Origins) > 0 }

// checkContiguous checks that b starts where a ends, or after a recorded gap.
func (p *Partition) checkContiguous(a, b *pb.Segment, gaps []*pb.Gap) {
	if b.Sequence != clusterstate.LastSequence(a)+1 {
		if p.coveredByGaps(a, b, gaps) {
			return
		}
		p.addProblem("segments between %s and %s are missing", a.Name, b.Name)
	}
	if a.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return
	}
	if next := a.FirstSeq + clusterstate.SeqCount(a); b.FirstSeq < next || b.FirstSeq > next && !maySkipSeqs(a, b) {
		p.addProblem("row numbers are not contiguous: segment %s begins at row %d, but %s ended at row %d", b.Name, b.FirstSeq, a.Name, next)
	}
	if a.Generation == b.Generation && bytes.Equal(a.EndOffset, b.StartOffset) {
		return
	}
	for _, g := range gaps {
		if g.Partition == p.Partition && g.Generation == b.Generation &&
			bytes.Equal(g.FromOffset, a.EndOffset) && bytes.Equal(g.ToOffset, b.StartOffset) {
			return
		}
	}
	if a.Generation != b.Generation {
		p.addProblem("segment %s is from a different stream than %s, and no gap is recorded", b.Name, a.Name)
		return
	}
	p.addProblem("segment %s begins at offset %s, but %s ended at %s, and no gap is recorded", b.Name, b.StartOffsetText, a.Name, a.EndOffsetText)
}

// AuditDoc is the response of GET /v1/tables/{table}/audit: the per-partition accounting of the
// stream records that a table has ingested.
type AuditDoc struct {
	Table      string      `json:"table"`
	Partitions []Partition `json:"partitions"`
	// HidesRows is true if queries can return fewer rows than the segments store. That happens if
	// newer versions supersede rows, or if the table is hybrid and its older rows are read from the
	// OFFLINE table.
	HidesRows bool `json:"hidesRows,omitempty"`
}
