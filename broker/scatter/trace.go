package scatter

import (
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/query/stats"
)

// maxTraceBytes limits the trace of one query. A correlated subquery adds lines for every outer row.
const maxTraceBytes = 16 << 20

// limitTrace returns the lines that still fit in the query's trace, and a note in place of the first that does not.
func (r *runner) limitTrace(lines []string) []string {
	for i, line := range lines {
		size := int64(len(line))
		switch total := r.traceBytes.Add(size); {
		case total-size > maxTraceBytes:
			return lines[:i]
		case total > maxTraceBytes:
			return append(lines[:i], "(further lines about servers and segments are omitted)")
		}
	}
	return lines
}

// traceLines formats one server's execution statistics for EXPLAIN ANALYZE.
func traceLines(a *reply) []string {
	st := &a.stats
	lines := []string{fmt.Sprintf("%s: %d segments, %d pruned, %d matched, %d of %d rows scanned, peak %d kB; %s",
		a.instance, st.SegmentsQueried, st.SegmentsPruned, st.SegmentsMatched, st.DocsScanned, st.TotalDocs, st.PeakBytes>>10, a.choice)}
	if st.Remote.Segments > 0 {
		lines = append(lines, "  deep store: "+st.Remote.String())
	}
	for i := range st.Segments {
		lines = append(lines, segmentLine(&st.Segments[i]))
	}
	return lines
}

func segmentLine(s *stats.Segment) string {
	if s.Pruned {
		return fmt.Sprintf("  %s: %s (%d rows)", s.Name, s.Method, s.Docs)
	}
	line := fmt.Sprintf("  %s: %d of %d rows, %s, %.3f ms", s.Name, s.Matched, s.Docs, s.Method, float64(s.Time)/1e6)
	var filters []string
	for _, f := range s.Filter {
		filters = append(filters, fmt.Sprintf("%s by %s", f.Predicate, f.Method))
	}
	if len(filters) > 0 {
		line += "; filter " + strings.Join(filters, ", ")
	}
	return line
}
