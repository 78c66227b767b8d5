package demo

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	benchmarkindices "github.com/alluviumdb/alluvium/examples/benchmark-indices"
)

// IndexFeed generates the records of the benchmark-indices example: an initial burst of bond
// indices with their constituents, then the change history of the one index that the README
// discusses. It is deterministic and not safe for concurrent use.
type IndexFeed struct {
	rng   Generator // used only as a random source
	n     int       // number of random bond indices still to generate at the start of the feed
	index int
	story []string
}

// Constituents is the number of bonds in each generated bond index.
const Constituents = 10

// NewIndexFeed returns a feed that starts with n generated bond indices.
func NewIndexFeed(n int) *IndexFeed {
	return &IndexFeed{rng: Generator{rng: 1}, n: n, story: benchmarkindices.Story()}
}

// Batches restricts the feed to the records with batch numbers from first to last, inclusive, and
// returns f. The initial generated bond indices belong to batch 1.
func (f *IndexFeed) Batches(first, last int) *IndexFeed {
	batch, story := 0, f.story[:0:0]
	for _, line := range f.story {
		var record struct{ Batch int }
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			panic("invalid record in the embedded benchmark-indices data: " + err.Error()) // the data is embedded in the binary, so this is a bug
		}
		if record.Batch > 0 { // commit markers have no batch number
			batch = record.Batch
		}
		if first <= batch && batch <= last {
			story = append(story, line)
		}
	}
	if f.story = story; first > 1 {
		f.n = 0
	}
	return f
}

// Append appends the next record to dst and returns its partition key, which identifies the bond
// index, or "" for a commit marker, which goes to all partitions. Once the feed
// is exhausted, Append returns dst unchanged and last is true.
func (f *IndexFeed) Append(dst []byte) (record []byte, key string, last bool) {
	if f.n > 0 {
		f.n--
		f.index++
		return f.appendIndex(dst), strconv.Itoa(f.index), false
	}
	if len(f.story) == 0 {
		return dst, "", true
	}
	line := f.story[0]
	f.story = f.story[1:]
	if !strings.HasPrefix(line, `{"commit"`) {
		key = "EUR-GOV"
	}
	return append(dst, line...), key, false
}

// appendIndex appends a generated bond index as JSON. Each bond's rate is valid either for the
// first half of 2024 or from July 2024 on.
func (f *IndexFeed) appendIndex(dst []byte) []byte {
	dst = append(dst, `{"batch":1,"index":"IDX-`...)
	dst = strconv.AppendInt(dst, int64(f.index), 10)
	dst = append(dst, `","constituents":[`...)
	for i := range Constituents {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"bond":"XS`...)
		dst = strconv.AppendInt(dst, int64(1_000_000+f.rng.below(5000)*Constituents+i), 10)
		dst = append(dst, `","weight":10,"rate":`...)
		dst = strconv.AppendFloat(dst, float64(100+f.rng.below(500))/100, 'f', 2, 64)
		dst = append(dst, []string{`,"from":"2024-01-01","to":"2024-07-01"}`, `,"from":"2024-07-01","to":null}`}[f.rng.below(2)]...)
	}
	return append(dst, `]}`...)
}

// WriteIndices writes a feed as lines of JSON.
func WriteIndices(w io.Writer, f *IndexFeed) error {
	out := bufio.NewWriter(w)
	var record []byte
	for {
		var last bool
		if record, _, last = f.Append(record[:0]); last {
			return out.Flush()
		}
		out.Write(record)
		out.WriteByte('\n')
	}
}

const indexPartitions = 4

// SendIndices produces a feed to a Kafka topic at full speed, partitioned by bond index. A missing
// topic is created with four partitions.
func SendIndices(ctx context.Context, brokers []string, topic string, f *IndexFeed) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(5*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := ensureTopic(ctx, cl, topic, indexPartitions); err != nil {
		return err
	}
	topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	partitions := uint32(cmp.Or(len(topics[topic].Partitions), indexPartitions)) // a new topic may not be listed yet
	sent := firstProduceError{}
	for {
		record, key, last := f.Append(nil)
		if last {
			break
		}
		for p := range partitions {
			if key == "" || crc32.ChecksumIEEE([]byte(key))%partitions == p {
				cl.Produce(ctx, &kgo.Record{Partition: int32(p), Key: []byte(key), Value: record}, sent.promise)
			}
		}
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	return sent.get()
}

// SendIndicesKinesis produces a feed to a Kinesis stream, sharded by bond index.
func SendIndicesKinesis(ctx context.Context, endpoint, region, stream string, f *IndexFeed) error {
	cl, err := openKinesis(ctx, endpoint, region, stream)
	if err != nil {
		return err
	}
	var entries []types.PutRecordsRequestEntry
	for {
		record, key, last := f.Append(nil)
		if key != "" {
			entries = append(entries, types.PutRecordsRequestEntry{Data: record, PartitionKey: &key})
		}
		if len(entries) == kinesisBatch || key == "" {
			if err := putAll(ctx, cl, stream, entries); err != nil || last {
				return err
			}
			entries = nil
		}
		if key == "" {
			if err := putInEveryShard(ctx, cl, stream, record); err != nil {
				return err
			}
		}
	}
}

// putInEveryShard sends a record to each open shard.
func putInEveryShard(ctx context.Context, cl *kinesis.Client, stream string, record []byte) error {
	for request := (&kinesis.ListShardsInput{StreamName: &stream}); ; {
		request.MaxResults = new(int32(kinesisBatch))
		page, err := cl.ListShards(ctx, request)
		if err != nil {
			return err
		}
		var entries []types.PutRecordsRequestEntry
		for _, s := range page.Shards {
			if s.SequenceNumberRange.EndingSequenceNumber == nil {
				entries = append(entries, types.PutRecordsRequestEntry{Data: record, PartitionKey: s.ShardId, ExplicitHashKey: s.HashKeyRange.StartingHashKey})
			}
		}
		if err := putAll(ctx, cl, stream, entries); err != nil || page.NextToken == nil {
			return err
		}
		request = &kinesis.ListShardsInput{NextToken: page.NextToken}
	}
}
