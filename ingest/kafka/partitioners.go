package kafka

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// WasRepartitioned reports whether some records of a topic were produced when it had fewer partitions,
// and their keys now belong to other partitions. keys has an entry for each of the topic's partitions, with
// any number of its record keys.
//
// Kafka records neither when a topic grew nor which partitioner a producer used. The result is true if no
// common partitioner explains all keys with the current number of partitions, but one does with smaller numbers.
func WasRepartitioned(keys [][][]byte) (grew bool) {
	if !hasDistinctKeys(keys, minKeys) {
		return false
	}
	for _, hasher := range []kgo.PartitionerHasher{
		nil,                           // murmur2, the default of the Java client, franz-go, KafkaJS and kafka-python
		partitionByCRC32,              // the default of librdkafka
		kgo.SaramaCompatHasher(fnv1a), // the default of Sarama
	} {
		partitioner := kgo.StickyKeyPartitioner(hasher).ForTopic("")
		if explainsKeys(partitioner, keys, len(keys)) {
			return false
		}
		grew = grew || explainsKeys(partitioner, keys, 1)
	}
	return grew
}

// minKeys is the number of distinct keys below which a common partitioner often explains the choices of a
// custom one by chance.
const minKeys = 32

func hasDistinctKeys(keys [][][]byte, n int) bool {
	seen := map[string]bool{}
	for _, partition := range keys {
		for _, key := range partition {
			if seen[string(key)] = true; len(seen) == n {
				return true
			}
		}
	}
	return false
}

// explainsKeys reports whether p assigns each key to its partition for some partition count of at least minCount.
func explainsKeys(p kgo.TopicPartitioner, keys [][][]byte, minCount int) bool {
	var r kgo.Record
	for partition := range keys {
		for _, r.Key = range keys[partition] {
			for count := len(keys); p.Partition(&r, count) != partition; count-- {
				if count == minCount {
					return false
				}
			}
		}
	}
	return true
}

func partitionByCRC32(key []byte, count int) int { return int(crc32.ChecksumIEEE(key) % uint32(count)) }

func fnv1a(key []byte) uint32 {
	h := fnv.New32a()
	h.Write(key)
	return h.Sum32()
}
