package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// partitionSet is a list of inclusive partition ranges. The empty set matches all partitions.
type partitionSet [][2]uint32

// parsePartitionSet reads a list such as 0-3,7.
func parsePartitionSet(text string) (partitionSet, error) {
	var out partitionSet
	for _, part := range splitList(text) {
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

func (s partitionSet) has(p uint32) bool {
	return len(s) == 0 || slices.ContainsFunc(s, func(r [2]uint32) bool { return r[0] <= p && p <= r[1] })
}
