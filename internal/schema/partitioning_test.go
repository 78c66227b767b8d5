package schema

import (
	"testing"
)

// The hashes match Kafka's and Java's.
func TestPartitionFunctions(t *testing.T) {
	for text, want := range map[string]int32{
		"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "a-little-bit-longer-string": -1486304829,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971, "abc": 479470107,
	} {
		if got := int32(murmur2([]byte(text))); got != want {
			t.Errorf("murmur2 of %q is %d, want %d", text, got, want)
		}
	}
	for text, want := range map[string]int32{"": 0, "abc": 96354, "é": 233, "😀": 1772899} {
		if got := javaHash([]byte(text)); got != want {
			t.Errorf("hash code of %q is %d, want %d", text, got, want)
		}
	}
	f := func(fn PartitionFunction, n int64, want uint32) {
		t.Helper()
		if got := (Partitioning{fn, 10}).Of(nil, n, false); got != want {
			t.Errorf("%d is in partition %d, want %d", n, got, want)
		}
	}
	f(PartitionModulo, 47, 7)
	f(PartitionModulo, -3, 7)
	f(PartitionMurmur, 21, (2147483648-973932308)%10)
	f(PartitionHashCode, 12, (31*'1'+'2')%10)
}
