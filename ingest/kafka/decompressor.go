package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// A fetch may decompress to maxExpansion times the configured fetch size, and to at least
	// minDecompressedBytes.
	maxExpansion         = 8
	minDecompressedBytes = 64 << 20
	// minRecordCost is what a record is charged at least. It bounds the number of records, each of
	// which takes far more memory in the client than the few bytes that encode it.
	minRecordCost = 64
)

// errFetchFull ends the processing of a fetch response. The client keeps the batches that it has
// decompressed and fetches the others again.
var errFetchFull = errors.New("the fetch has reached its decompressed size limit")

// decompressedLimit returns how large one batch, and roughly one fetch, may be after decompression.
func decompressedLimit(fetchBytes int32) int {
	return int(min(max(maxExpansion*int64(fetchBytes), minDecompressedBytes), math.MaxInt32))
}

// fetchDecompressor bounds the memory of a fetch response. Brokers limit only its compressed size,
// and the client decompresses all of its batches at once.
type fetchDecompressor struct {
	batches kgo.Decompressor // rejects a batch above the limit before allocating it
	limit   int64
	used    atomic.Int64 // by the current response
}

func newFetchDecompressor(limit int) (*fetchDecompressor, error) {
	// kgo builds a decompressor with a limit only for a client. This client never connects.
	cl, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(limit))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	batches, ok := cl.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	if !ok {
		return nil, errors.New("the client has no decompressor")
	}
	return &fetchDecompressor{batches: batches, limit: int64(limit)}, nil
}

// beginResponse resets the budget. The first batch of a response always fits, so fetches progress.
func (d *fetchDecompressor) beginResponse() { d.used.Store(0) }

// Decompress implements kgo.Decompressor.
func (d *fetchDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.used.Load() >= d.limit {
		return nil, errFetchFull
	}
	out, err := d.batches.Decompress(src, codec)
	if err != nil {
		return nil, err
	}
	cost := max(int64(len(out)), minRecordCost*countRecords(out))
	if cost > d.limit {
		return nil, kgo.ErrMaxDecompress
	}
	d.used.Add(cost)
	return out, nil
}

// countRecords counts the length-prefixed records of a decompressed batch. It stops at anything
// else, such as the message sets of old brokers.
func countRecords(b []byte) (n int64) {
	for {
		length, prefix := binary.Varint(b)
		if prefix <= 0 || length <= 0 || length > int64(len(b)-prefix) {
			return n
		}
		b, n = b[prefix+int(length):], n+1
	}
}

// explainTooLarge rewords the client's error for a batch that exceeds the limit.
func (d *fetchDecompressor) explainTooLarge(err error) error {
	if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		return fmt.Errorf("the batch at offset %d needs more than %d MiB when decompressed; raise max.partition.fetch.bytes above %d or seek to offset %d",
			e.Offset, d.limit>>20, d.limit/maxExpansion, e.NextOffset)
	}
	return err
}
