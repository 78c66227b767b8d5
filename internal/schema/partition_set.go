package schema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PartitionSet is a list of inclusive ranges of Kafka partitions. The empty set matches all partitions.
type PartitionSet [][2]uint32

// ParsePartitionSet reads a list such as 0-3,7, which is the value of the property partition.ids.
func ParsePartitionSet(text string) (PartitionSet, error) {
	var out PartitionSet
	for part := range strings.SplitSeq(text, ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, err1 := strconv.ParseUint(strings.TrimSpace(first), 10, 31)
		to, err2 := strconv.ParseUint(strings.TrimSpace(last), 10, 31)
		if err1 != nil || err2 != nil || from > to {
			return nil, fmt.Errorf("kafka: partition.ids: %q is neither a partition nor a range such as 0-3", part)
		}
		out = append(out, [2]uint32{uint32(from), uint32(to)})
	}
	return out, nil
}

// Has reports whether s matches partition p.
func (s PartitionSet) Has(p uint32) bool {
	return len(s) == 0 || slices.ContainsFunc(s, func(r [2]uint32) bool { return r[0] <= p && p <= r[1] })
}

// Covers reports whether s matches every partition that other matches.
func (s PartitionSet) Covers(other PartitionSet) bool {
	if len(other) == 0 {
		return len(s) == 0
	}
	// The first partition that s lacks either starts a range of other, or follows a range of s.
	return !slices.ContainsFunc(other, func(r [2]uint32) bool { return !s.Has(r[0]) }) &&
		!slices.ContainsFunc(s, func(r [2]uint32) bool { return other.Has(r[1]+1) && !s.Has(r[1]+1) })
}
