package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/ingest"
)

const (
	// The limit on the parsed size of a compressed batch is maxExpansion times the configured fetch
	// size, but at least minDecompressedBytes.
	maxExpansion         = 8
	minDecompressedBytes = 64 << 20
	// smallBatchBytes is how far a batch is decompressed before any memory is leased for it. It covers
	// the window that zstd producers declare even for a small batch.
	smallBatchBytes = 8 << 20

	// A parsed record or header takes far more memory than the few bytes that can encode it. The client
	// has one copy, and the reader's batch has another.
	recordBytes = int64(unsafe.Sizeof(kgo.Record{}) + unsafe.Sizeof(ingest.Record{}) + 2*unsafe.Sizeof(&kgo.Record{}))
	headerBytes = 2 * int64(unsafe.Sizeof(kgo.RecordHeader{}))
	// minRecordBytes is the encoded size of an empty record.
	minRecordBytes = 7
	// maxParseExpansion is the largest ratio of parsed to encoded size: an empty header takes two bytes.
	maxParseExpansion = 1 + headerBytes/2
)

// errFetchFull ends the processing of a fetch response. The client keeps the batches that it has
// decompressed and fetches the others again.
var errFetchFull = errors.New("the Kafka fetch response exceeds the size limit when decompressed")

// decompressedLimit returns how large one batch may be after decompression and parsing.
func decompressedLimit(fetchBytes int32) int64 {
	return min(max(maxExpansion*int64(fetchBytes), minDecompressedBytes), math.MaxInt32)
}

// limitedDecompressor rejects a batch that is larger than its limit before it allocates memory for all of it.
// It is safe for concurrent use.
type limitedDecompressor struct {
	limit   int64
	batches func() (kgo.Decompressor, error)
}

var smallBatches = newLimitedDecompressor(smallBatchBytes)

func newLimitedDecompressor(limit int64) limitedDecompressor {
	return limitedDecompressor{limit, sync.OnceValues(func() (kgo.Decompressor, error) {
		// kgo has no constructor for a size-limited decompressor, so take one from a throwaway client
		// that never connects.
		cl, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(int(limit)))
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		batches, ok := cl.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
		if !ok {
			return nil, errors.New("could not get the default decompressor from the Kafka client library")
		}
		return batches, nil
	})}
}

// decompress returns the records of a batch, and the memory that they will take once they are parsed. src must come
// from the client; see claimedRecords.
func (d limitedDecompressor) decompress(src []byte, codec kgo.CompressionCodecType) (out []byte, parsedBytes int64, err error) {
	batches, err := d.batches()
	if err == nil {
		out, err = batches.Decompress(src, codec)
	}
	records, headers := countRecords(out)
	// The client allocates for the records that a batch claims before it finds out whether they exist.
	records = max(records, min(claimedRecords(src), int64(len(out))/minRecordBytes))
	return out, int64(len(out)) + records*recordBytes + headers*headerBytes, err
}

// claimedRecords returns the record count in the header of the batch whose compressed records are src. The client
// offers no access to that header. But src is a part of its response buffer, and in KIP-98 the count comes right
// before the records. A message set from before Kafka 0.11 has the length of src there, which overestimates its count.
func claimedRecords(src []byte) int64 {
	if len(src) == 0 {
		return 0
	}
	count := (*[4]byte)(unsafe.Add(unsafe.Pointer(&src[0]), -4))
	return int64(binary.BigEndian.Uint32(count[:]))
}

// countRecords counts the records of a decompressed batch and their headers, in the format of KIP-98. It stops at
// anything else, such as the message sets of old brokers.
func countRecords(b []byte) (records, headers int64) {
	for {
		length, prefix := binary.Varint(b)
		if prefix <= 0 || length <= 0 || length > int64(len(b)-prefix) {
			return records, headers
		}
		records, headers = records+1, headers+countHeaders(b[prefix:prefix+int(length)])
		b = b[prefix+int(length):]
	}
}

// countHeaders returns the number of headers for which the client allocates when it parses a record.
func countHeaders(record []byte) int64 {
	rest := record[1:] // after the attributes
	next := func() int64 {
		n, size := binary.Varint(rest)
		rest = rest[max(size, 0):]
		return min(max(n, 0), int64(len(rest)))
	}
	next()        // the timestamp
	next()        // the offset
	for range 2 { // the key and the value
		length := next()
		rest = rest[length:]
	}
	return next()
}

// explainTooLarge rewords the client's error for a batch that exceeds the limit.
func (d limitedDecompressor) explainTooLarge(err error) error {
	if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		return fmt.Errorf("the batch at offset %d exceeds the limit of %d MiB when decompressed and parsed; "+
			"raise max.partition.fetch.bytes above %d, or seek to offset %d to skip the batch",
			e.Offset, d.limit>>20, d.limit/maxExpansion, e.NextOffset)
	}
	return err
}
