package schema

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
