package schema

import "strconv"

// PartitionFunction maps values to partitions as the producers of a stream do.
type PartitionFunction uint8

// The partition functions. Their numbers are persisted in segment statistics and must not change.
const (
	PartitionMurmur   PartitionFunction = 1 // Kafka's default key hash
	PartitionModulo   PartitionFunction = 2 // for integer columns
	PartitionHashCode PartitionFunction = 3 // Java's String.hashCode
)

// MaxPartitions is the largest number of partitions that a Partitioning may declare.
const MaxPartitions = 100_000

// Partitioning declares that a column's value determines a row's stream partition, and so its
// segments.
type Partitioning struct {
	Function PartitionFunction
	Count    int
}

// Of returns the partition of a string or integer. Hash functions use an integer's decimal digits.
func (p Partitioning) Of(text []byte, n int64, isText bool) uint32 {
	if p.Function == PartitionModulo {
		m := n % int64(p.Count)
		if m < 0 {
			m += int64(p.Count)
		}
		return uint32(m)
	}
	var digits [20]byte
	if !isText {
		text = strconv.AppendInt(digits[:0], n, 10)
	}
	if p.Function == PartitionHashCode {
		h := int64(javaHash(text))
		return uint32(max(h, -h) % int64(p.Count))
	}
	return (murmur2(text) & 0x7fffffff) % uint32(p.Count)
}

// javaHash is String.hashCode, over UTF-16 units.
func javaHash(text []byte) (h int32) {
	for _, r := range string(text) {
		if r >= 0x10000 {
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return h
}

// murmur2 is the 32-bit hash by which Kafka's producers choose a partition.
func murmur2(b []byte) uint32 {
	const m, seed = 0x5bd1e995, 0x9747b28c
	h := uint32(seed) ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16 | uint32(b[3])<<24
		k *= m
		k ^= k >> 24
		h = h*m ^ k*m
	}
	for i := len(b) - 1; i >= 0; i-- {
		h ^= uint32(b[i]) << (8 * i)
	}
	if len(b) > 0 {
		h *= m
	}
	h ^= h >> 13
	h *= m
	return h ^ h>>15
}
