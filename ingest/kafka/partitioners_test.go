package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWasRepartitioned(t *testing.T) {
	// produce sends 100 keys for each of the given counts to a topic that now has n partitions.
	produce := func(hasher kgo.PartitionerHasher, n int, counts ...int) [][][]byte {
		keys, partitioner := make([][][]byte, n), kgo.StickyKeyPartitioner(hasher).ForTopic("")
		for _, count := range counts {
			for id := range 100 {
				r := &kgo.Record{Key: fmt.Append(nil, id)}
				p := partitioner.Partition(r, count)
				keys[p] = append(keys[p], r.Key)
			}
		}
		return keys
	}
	for key := range byte(50) {
		if WasRepartitioned([][][]byte{{{key}}, {{key + 1}}}) {
			t.Errorf("the explicit partitions of keys %d and %d count as repartitioned", key, key+1)
		}
	}
	byLastByte := func(key []byte, count int) int { return int(key[len(key)-1]) % count }
	for n := 2; n <= 12; n++ {
		if WasRepartitioned(produce(nil, n)) || WasRepartitioned(produce(byLastByte, n, n)) {
			t.Errorf("%d partitions: an empty topic or a custom partitioner counts as repartitioned", n)
		}
		for i, hasher := range []kgo.PartitionerHasher{nil, partitionByCRC32, kgo.SaramaCompatHasher(fnv1a)} {
			for before := 1; before <= n; before++ {
				for _, counts := range [][]int{{before}, {before, n}} {
					if got := WasRepartitioned(produce(hasher, n, counts...)); got != (before < n) {
						t.Errorf("partitioner %d, records for %v of %d partitions: got %t", i, counts, n, got)
					}
				}
			}
		}
	}
}
