package file

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Thresholds for proposing inverted indexes. Indexes on low-cardinality dimensions are nearly free.
// High-cardinality indexes serve point lookups at 2 to 5 bytes per row, so their number is limited.
const (
	maxLowCardinality = 1000
	minRowsPerValue   = 20 // on average, for a low-cardinality dimension
	maxLookupIndexes  = 4
	minLookupRows     = 10_000 // sampled rows; smaller tables are scanned fast enough
	// minCorrelatedValues is the cardinality from which a column is not indexed if it correlates
	// with an indexed one, e.g. a customer's name with the customer key.
	minCorrelatedValues = 100
)

// candidate is a column that may get an inverted index.
type candidate struct {
	field, rank int // the lowest rank is first
	why         string
}

// lowCardinalityRank is the best rank. The number of such indexes is unlimited.
const lowCardinalityRank = 0

// inverted returns the columns that should get inverted indexes, in schema order, and records the
// reasons.
func (f *inferrer) inverted(s *schema.Schema, stats []columnStats, time int) []string {
	var all []candidate
	for i := range s.Fields {
		if c, ok := candidateOf(&s.Fields[i], &stats[i]); ok && i != time {
			c.field = i
			all = append(all, c)
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	var filters, lookUps, alike, beyond []string
	chosen, by := make([]bool, len(s.Fields)), map[uint64]string{}
	for _, c := range all {
		name, st := s.Fields[c.field].Name, &stats[c.field]
		other, same := by[st.firsts]
		switch {
		case same && len(st.distinct) >= minCorrelatedValues:
			alike = append(alike, name+" (correlated with "+other+")")
			continue
		case c.rank == lowCardinalityRank:
			filters = append(filters, name+" ("+c.why+")")
		case len(lookUps) == maxLookupIndexes:
			beyond = append(beyond, name)
			continue
		default:
			lookUps = append(lookUps, name+" ("+c.why+")")
		}
		chosen[c.field], by[st.firsts] = true, name
	}
	f.noteList("Inverted indexes on low-cardinality filter columns: %s.", filters)
	f.noteList("Inverted indexes for point lookups, at 2 to 5 bytes per row each: %s.", lookUps)
	f.noteList("Not indexed, because a correlated column already has an index: %s.", alike)
	f.noteList("Not indexed; add these to invertedIndexColumns if your queries use them for point lookups: %s.", beyond)
	names := []string{}
	for i, ok := range chosen {
		if ok {
			names = append(names, s.Fields[i].Name)
		}
	}
	return names
}

func (f *inferrer) noteList(format string, names []string) {
	if len(names) > 0 {
		f.note(format, strings.Join(names, ", "))
	}
}

// candidateOf ranks a column for indexing. A high-cardinality column qualifies if it is named like
// a key or has repeated strings, which excludes free text.
func candidateOf(field *schema.Field, st *columnStats) (c candidate, ok bool) {
	t, n, rows := field.Type, len(st.distinct), st.rows-st.nulls
	if field.Role != schema.Dimension || t.List || t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB || t.ID == schema.TypeBytea || t.ID == schema.TypeInterval || n < 2 {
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
		c = candidate{rank: 1, why: fmt.Sprintf("name suggests a key, %d values in %d rows", n, rows)}
	case key:
		c = candidate{rank: 2, why: "name suggests a key, nearly unique"}
	case comesBack && t.ID == schema.TypeText:
		c = candidate{rank: 3, why: fmt.Sprintf("%d distinct strings in %d rows", n, rows)}
	default:
		return c, false
	}
	return c, true
}
