package schema

import "slices"

// PartitionTerm is a PARTITION BY term of a temporal table: a key column or the truncated start of
// valid time. Rows with equal terms are adjacent in a segment.
type PartitionTerm struct {
	Column string
	// Unit is what valid time is truncated to, in UTC; 0 leaves the values as they are.
	Unit Granularity `json:",omitempty"`
}

// PartitionBy returns the clustering terms of sealed segments, most significant first, or nil for
// write order.
func (t *Table) PartitionBy() []PartitionTerm {
	if x := t.Temporal(); x != nil {
		return x.PartitionBy
	}
	return nil
}

// readPartitionBy reads temporalConfig.partitionBy.
func readPartitionBy(list []*object) (terms []PartitionTerm) {
	for _, o := range list {
		var term PartitionTerm
		if term.Column, _ = o.str("column"); term.Column == "" {
			o.fail("column", "is missing")
		}
		if name, ok := o.str("granularity"); ok {
			if term.Unit, ok = ParseGranularity(name); !ok {
				o.fail("granularity", "%q is not a time unit such as DAY, MONTH or YEAR", name)
			}
		}
		o.done()
		terms = append(terms, term)
	}
	return terms
}

// partitionBy allows only key and ValidFrom columns. They cannot be dropped, and keep a correction
// with the row it corrects.
func (v *validator) partitionBy(t *Temporal) {
	const path = "temporalConfig.partitionBy"
	for i, term := range t.PartitionBy {
		switch at := v.schema.Index(term.Column); {
		case slices.ContainsFunc(t.PartitionBy[:i], func(o PartitionTerm) bool { return o.Column == term.Column }):
			v.fail("%s: column %q is specified more than once", path, term.Column)
		case term.Column != t.ValidFrom && !t.InKey(term.Column):
			v.fail("%s: %q is neither a key column nor the valid-time start column %q", path, term.Column, t.ValidFrom)
		case term.Unit != 0 && term.Column != t.ValidFrom:
			v.fail("%s: a time unit can be applied only to the valid-time start column %q, not to %q", path, t.ValidFrom, term.Column)
		case term.Unit != 0 && term.Unit < GranularityDay && at >= 0 && v.schema.Fields[at].Type.ID == TypeDate:
			v.fail("%s: %q is a date and cannot be truncated to %s", path, term.Column, term.Unit)
		}
	}
}
