package file

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Thresholds for proposing inverted indexes. An index is nearly free if equal values are adjacent.
// A column is called scattered if they are not. Its index takes up to 5 bytes per row, often more
// than the column itself, so the number of such indexes is limited.
const (
	maxLowCardinality = 1000
	// minRowsPerValue is how many rows a low-cardinality column must have per distinct value, on
	// average.
	minRowsPerValue  = 20
	maxLookupIndexes = 4
	// minLookupRows is the smallest sample for which point-lookup indexes are proposed. Smaller
	// tables are scanned fast enough.
	minLookupRows = 10_000
	// A column with at least minCorrelatedValues distinct values gets no index if it correlates
	// with an indexed column, as a customer's name does with the customer key.
	minCorrelatedValues = 100
	// A column counts as scattered (expensive to index) if its sample consists of at least
	// minScatteredRuns runs of adjacent equal values.
	minScatteredRuns = 1000
	// A scattered column (equal values are rarely adjacent) with at most maxScannedValues distinct
	// values gets no index, because a SIMD scan of its one-byte dictionary IDs is nearly as fast.
	maxScannedValues = 256
	// columnsPerIndex limits inverted indexes on scattered columns to one per this many table
	// columns, which keeps their size in proportion to the table's.
	columnsPerIndex = 4
)

// candidate is a column that may get an inverted index.
type candidate struct {
	field, rank int // candidates with a lower rank are preferred
	why         string
}

// lowCardinalityRank is the rank of low-cardinality columns, second only to key columns with
// repeated values. Columns of this rank do not count against maxLookupIndexes.
const lowCardinalityRank = 1

// inverted returns the columns that should get inverted indexes, in schema order, and records the
// reasons.
func (inf *inferrer) inverted(s *schema.Schema, stats []columnStats, time int) []string {
	var all []candidate
	for i := range s.Fields {
		if c, ok := candidateOf(&s.Fields[i], &stats[i]); ok && i != time {
			c.field = i
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	var filters, lookUps, alike, ordered, beyond []string
	chosen, by := make([]bool, len(s.Fields)), map[uint64]string{}
	budget := max(1, len(s.Fields)/columnsPerIndex)
	keepsOrder := time < 0 || stats[time].descents == 0 // sorting by time moves no row
	for _, c := range all {
		name, st := s.Fields[c.field].Name, &stats[c.field]
		other, same := by[st.firstRowsHash]
		// An inverted index is large if the column is scattered, that is, if equal values are
		// rarely adjacent. No column counts as scattered in small files, where index size is
		// irrelevant, or in streams, whose first records understate cardinalities.
		scattered := st.runs >= minScatteredRuns && st.rows >= minLookupRows && inf.opt.Stream == nil
		switch {
		case scattered && len(st.distinct) <= maxScannedValues:
			continue
		case scattered && keepsOrder && s.Fields[c.field].Type.IsInteger() && st.descents == 0 && st.nulls == 0:
			// The index and its dictionary would take up to 16 bytes per row, and the column takes a few bits.
			ordered = append(ordered, name)
			continue
		case same && len(st.distinct) >= minCorrelatedValues:
			alike = append(alike, name+" (correlated with "+other+")")
			continue
		case scattered && budget == 0, c.rank != lowCardinalityRank && len(lookUps) == maxLookupIndexes:
			beyond = append(beyond, name)
			continue
		case c.rank == lowCardinalityRank:
			filters = append(filters, name+" ("+c.why+")")
		default:
			lookUps = append(lookUps, name+" ("+c.why+")")
		}
		chosen[c.field], by[st.firstRowsHash] = true, name
		if scattered {
			budget--
		}
	}
	inf.noteList("Inverted indexes on low-cardinality filter columns: %s.", filters)
	inf.noteList("Inverted indexes for point lookups, at 2 to 5 bytes per row each: %s.", lookUps)
	inf.noteList("Not indexed, because a correlated column already has an index: %s.", alike)
	inf.noteList("Not indexed, because ascending values are found without an index: %s.", ordered)
	inf.noteList("Not indexed; add these to invertedIndexColumns if your queries use them for point lookups: %s.", beyond)
	names := []string{}
	for i, ok := range chosen {
		if ok {
			names = append(names, s.Fields[i].Name)
		}
	}
	return names
}

func (inf *inferrer) noteList(format string, names []string) {
	if len(names) > 0 {
		inf.note(format, strings.Join(names, ", "))
	}
}

// candidateOf ranks a column for indexing. A high-cardinality column qualifies if it is named like
// a key or has repeated strings, which excludes free text.
func candidateOf(field *schema.Field, st *columnStats) (c candidate, ok bool) {
	t, n, rows := field.Type, len(st.distinct), st.rows-st.nulls
	if field.Role != schema.Dimension || t.List || t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB ||
		t.ID == schema.TypeBytea || t.ID == schema.TypeInterval || n < 2 {
		return c, false
	}
	if t.IsInteger() && !isKeyName(field.Name) {
		// An integer column that is not named like a key is probably a measure with a small range,
		// such as a percentage.
		return c, false
	}
	if n <= maxLowCardinality && n <= st.rows/minRowsPerValue {
		return candidate{rank: lowCardinalityRank, why: fmt.Sprintf("%d values", n)}, true
	}
	key, comesBack := isKeyName(field.Name) || t.ID == schema.TypeUUID, n <= rows-rows/50
	switch {
	case rows < minLookupRows:
		return c, false
	case key && comesBack:
		c = candidate{rank: 0, why: fmt.Sprintf("name suggests a key, %d values in %d rows", n, rows)}
	case key:
		c = candidate{rank: 2, why: "name suggests a key, nearly unique"}
	case comesBack && t.ID == schema.TypeText:
		c = candidate{rank: 3, why: fmt.Sprintf("%d distinct strings in %d rows", n, rows)}
	default:
		return c, false
	}
	return c, true
}
