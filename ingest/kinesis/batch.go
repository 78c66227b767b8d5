package kinesis

import (
	"crypto/md5"
	"math/big"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kpl"
)

// response is a GetRecords result or a subscription event. Its records are shared between tables
// and must not be modified.
type response struct {
	records   []types.Record
	lagMillis int64 // ms behind the end of the shard
	last      bool  // the shard has ended
	// requested is when the records were requested; zero if they were pushed. The response may have
	// been delayed, so it describes the shard's end only as of that time.
	requested time.Time
}

func responseOf(out *kinesis.GetRecordsOutput) response {
	requested, _ := out.ResultMetadata.Get(requestTimeKey{}).(time.Time)
	return response{records: out.Records, lagMillis: aws.ToInt64(out.MillisBehindLatest), last: out.NextShardIterator == nil, requested: requested}
}

// requestTimeKey is the key of the request's time in the metadata of a GetRecords response.
type requestTimeKey struct{}

// batchRecords is a soft limit on the user records in a batch, checked between Kinesis records. The
// Kinesis Producer Library (KPL) packs many user records into one Kinesis record, so a single
// response can contain a million.
const batchRecords = 16384

// batcher splits a response into batches and deaggregates KPL records. It passes a corrupt
// aggregate through unchanged for the decoder to reject.
type batcher struct {
	response          // its records are those not yet returned in a batch
	from     position // where reading starts; may point inside the first KPL aggregate
	to       position // position after the response's last record
	hashKeys *hashRange

	unpacked []kpl.Record
}

// origin locates a user record: the Kinesis record and the index within it.
type origin struct{ record, index uint32 }

// next returns the next batch, nil when there are no records left.
func (bt *batcher) next() *ingest.RawBatch {
	records := bt.records
	if len(records) == 0 {
		return nil
	}
	b := &ingest.RawBatch{Records: make([]ingest.Record, 0, len(records))}
	origins := make([]origin, 0, len(records))
	to, late := bt.to, bt.lagMillis
	bt.records = nil
	for i := range records {
		origins = bt.add(b, origins, &records[i], uint32(i))
		if len(b.Records) < batchRecords || i == len(records)-1 {
			continue
		}
		if at, err := positionAfter(&records[i]); err == nil {
			to, late, bt.records = at, max(late, 1), records[i+1:]
			break
		}
	}
	clear(bt.unpacked)
	if bt.from.kind == atHorizon {
		b.StartMark, bt.from = aws.ToString(records[0].SequenceNumber), to
	}
	b.Offset = func(i int) ingest.Offset {
		at, err := sequencePosition(aws.ToString(records[origins[i].record].SequenceNumber))
		if err != nil {
			return ""
		}
		return at.within(origins[i].index).offset()
	}
	setEnd(b, to, late)
	return b
}

// add appends r's user records, except those before bt.from or outside bt.hashKeys.
func (bt *batcher) add(b *ingest.RawBatch, origins []origin, r *types.Record, number uint32) []origin {
	arrival := aws.ToTime(r.ApproximateArrivalTimestamp).UnixMicro()
	users, aggregated := bt.unpack(r)
	b.Records, origins = slices.Grow(b.Records, len(users)), slices.Grow(origins, len(users))
	for i := bt.skipped(r); i < uint32(len(users)); i++ {
		if u := &users[i]; !aggregated || bt.hashKeys.contains(u) {
			b.Records = append(b.Records, ingest.Record{Key: u.Key, Value: u.Data, Timestamp: arrival})
			origins = append(origins, origin{number, i})
		}
	}
	return origins
}

// unpack returns the user records of a record, valid until the next call.
func (bt *batcher) unpack(r *types.Record) (users []kpl.Record, aggregated bool) {
	if kpl.Is(r.Data) {
		var err error
		if bt.unpacked, err = kpl.Unpack(bt.unpacked[:0], r.Data); err == nil {
			return bt.unpacked, true
		}
	}
	data := r.Data
	if data == nil {
		data = []byte{} // nil would mean a tombstone, which Kinesis does not have
	}
	bt.unpacked = append(bt.unpacked[:0], kpl.Record{Key: []byte(aws.ToString(r.PartitionKey)), Data: data})
	return bt.unpacked, false
}

// skipped returns the number of r's user records that precede bt.from.
func (bt *batcher) skipped(r *types.Record) uint32 {
	n := bt.from.index()
	if n == 0 {
		return 0
	}
	if at, err := sequencePosition(aws.ToString(r.SequenceNumber)); err != nil || at.seq.Cmp(bt.from.seq) != 0 {
		return 0
	}
	return n
}

func setEnd(b *ingest.RawBatch, at position, late int64) {
	b.Next, b.Lag, b.LagMillis = at.offset(), -1, late
	if late == 0 {
		b.Lag = 0
	}
}

// positionAfter returns the position immediately after r.
func positionAfter(r *types.Record) (position, error) {
	at, err := sequencePosition(aws.ToString(r.SequenceNumber))
	at.sub, at.seen = subAfter, arrivalSeconds(r)
	if kpl.Is(r.Data) {
		at.sub = subAfterAll
	}
	return at, err
}

// arrivalSeconds returns the Unix time at which r reached its shard.
func arrivalSeconds(r *types.Record) uint32 {
	return uint32(max(aws.ToTime(r.ApproximateArrivalTimestamp).Unix(), 0))
}

// hashRange is a shard's inclusive range of hash keys.
type hashRange struct{ lowest, highest big.Int }

// contains reports whether a user record's hash key belongs to the shard. During resharding, the
// Kinesis Producer Library can write records to the wrong shard and then resends them, so the
// misplaced copies must be dropped. A nil range or an unparsable hash key always matches.
func (h *hashRange) contains(r *kpl.Record) bool {
	if h == nil {
		return true
	}
	var key big.Int
	if r.HashKey == nil {
		sum := md5.Sum(r.Key)
		key.SetBytes(sum[:])
	} else if len(r.HashKey) > maxHashKeyDigits || key.UnmarshalText(r.HashKey) != nil {
		return true
	}
	return h.lowest.Cmp(&key) <= 0 && key.Cmp(&h.highest) <= 0
}

// maxHashKeyDigits is the number of decimal digits of 2^128.
const maxHashKeyDigits = 39
