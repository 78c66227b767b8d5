package kinesis

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// simulation applies random operations to a stream and to the tables that read it.
type simulation struct {
	*fixture
	rnd     *rand.Rand
	tables  []*simulatedTable
	records []recordLocation
	days    int
}

// recordLocation is the location of a produced record.
type recordLocation struct {
	shard uint32
	at    ingest.Offset
}

// simulatedTable models a server's read state for one table.
type simulatedTable struct {
	src   *Source
	parts map[uint32]*shardReadState
	got   map[string]int
	since int64 // time of the last shard listing, in Unix milliseconds
}

type shardReadState struct {
	parents []uint32
	at      ingest.Position
	reader  ingest.Reader
	done    bool
	gaps    []ingest.OutOfRangeError
}

var lives = flag.Int("lives", 8, "number of random lives of a stream")

// Each table receives each record exactly once, unless the record is in a reported gap.
func TestRandomStreamHistories(t *testing.T) {
	for seed := range uint64(testutil.ScaleFlag("lives", 2, *lives)) {
		inBubble(t, 1+int(seed%3), func(fx *fixture) {
			s := &simulation{fixture: fx, rnd: rand.New(rand.NewPCG(seed, 0))}
			// Close the fixture's default source, because its rate limit would apply to all sources
			// of the stream.
			fx.src.Close()
			for range 1 + s.rnd.IntN(3) {
				src := fx.table(map[string]string{"requests_per_second_limit": "0.05", "maxRecordsToFetch": strconv.Itoa(1 + s.rnd.IntN(9)),
					"fanOut": strconv.FormatBool(seed%2 == 1 && s.rnd.IntN(4) > 0)})
				s.tables = append(s.tables, &simulatedTable{src: src, parts: map[uint32]*shardReadState{}, got: map[string]int{}})
			}
			for _, c := range s.tables {
				s.discover(c)
			}
			for range 60 {
				s.step()
			}
			s.write(200) // a gap is detected only at the shard's next record
			for i, c := range s.tables {
				wrong := "unread"
				for n := 0; n < 2000 && wrong != ""; n++ {
					s.discover(c)
					s.read(c)
					wrong = s.check(c)
				}
				if wrong != "" {
					t.Errorf("seed %d, table %d: %s", seed, i, wrong)
				}
				s.stop(c)
			}
		})
	}
}

func (s *simulation) step() {
	c := s.tables[s.rnd.IntN(len(s.tables))]
	switch n := s.rnd.IntN(100); {
	case n < 45:
		s.write(1 + s.rnd.IntN(20))
	case n < 47:
		s.fake.CutSubscriptions()
	case n < 75:
		s.read(c)
	case n < 82:
		s.stop(c)
	case n < 88:
		s.discover(c)
	case n < 96:
		s.reshard()
	default:
		s.day()
	}
}

func (s *simulation) write(n int) {
	for range n {
		values := numbers(len(s.records), 1+s.rnd.IntN(2)*s.rnd.IntN(4))
		data := values[0]
		if len(values) > 1 {
			data = aggregate(values...)
		}
		out, err := s.client.PutRecord(s.ctx, &kinesis.PutRecordInput{StreamName: &s.stream, Data: []byte(data),
			PartitionKey: aws.String(strconv.Itoa(s.rnd.Int()))})
		s.must(err)
		shard, err := shardNumber(*out.ShardId)
		s.must(err)
		for i := range values {
			s.records = append(s.records, recordLocation{shard, s.at(fmt.Sprint(*out.SequenceNumber, ":", i))})
		}
	}
}

// reshard splits a shard in the middle, or merges it with its neighbour.
func (s *simulation) reshard() {
	list, err := s.client.ListShards(s.ctx, &kinesis.ListShardsInput{StreamName: &s.stream})
	s.must(err)
	sh := list.Shards[s.rnd.IntN(len(list.Shards))]
	low, _ := new(big.Int).SetString(*sh.HashKeyRange.StartingHashKey, 10)
	high, _ := new(big.Int).SetString(*sh.HashKeyRange.EndingHashKey, 10)
	if isClosed(&sh) {
		return
	}
	next := high.String()
	for _, other := range list.Shards {
		from, _ := new(big.Int).SetString(*other.HashKeyRange.StartingHashKey, 10)
		if !isClosed(&other) && from.Sub(from, big.NewInt(1)).String() == next && s.rnd.IntN(2) == 0 {
			_, err = s.client.MergeShards(s.ctx, &kinesis.MergeShardsInput{
				StreamName:           &s.stream,
				ShardToMerge:         sh.ShardId,
				AdjacentShardToMerge: other.ShardId,
			})
			s.must(err)
			return
		}
	}
	middle := low.Add(low, high).Rsh(low, 1).String()
	_, err = s.client.SplitShard(s.ctx, &kinesis.SplitShardInput{StreamName: &s.stream, ShardToSplit: sh.ShardId, NewStartingHashKey: &middle})
	s.must(err)
}

// day skips past the retention period while most tables are stopped, and expires the earlier
// records and closed shards.
func (s *simulation) day() {
	s.days++
	for _, c := range s.tables {
		if s.rnd.IntN(4) > 0 {
			s.stop(c)
		}
	}
	list, err := s.client.ListShards(s.ctx, &kinesis.ListShardsInput{StreamName: &s.stream})
	s.must(err)
	time.Sleep(25 * time.Hour)
	s.fake.Trim(s.stream, time.Now().Add(-24*time.Hour))
	for _, sh := range list.Shards {
		if isClosed(&sh) {
			s.fake.ExpireShard(s.stream, *sh.ShardId)
		}
	}
}

// discover adds new shards, including those that expired before they were listed.
func (s *simulation) discover(c *simulatedTable) {
	now := time.Now().UnixMilli()
	defer func() { c.since = now }()
	parts, err := c.src.Partitions(s.ctx)
	s.must(err)
	next := uint32(len(c.parts)) // shard numbers are consecutive
	for _, part := range parts {
		for ; part.ID > next; next++ {
			c.parts[next] = s.begin(c, ingest.Partition{ID: next, Stream: part.Stream})
		}
		if part.ID == next {
			c.parts[next] = s.begin(c, part)
			next++
		}
	}
}

func (s *simulation) begin(c *simulatedTable, part ingest.Partition) *shardReadState {
	at, err := c.src.Resolve(s.ctx, part.ID, ingest.Start{Kind: ingest.StartEarliest, Timestamp: c.since})
	s.must(err)
	return &shardReadState{parents: part.Parents, at: ingest.Position{Stream: part.Stream, Offset: at}}
}

// read fetches once from each shard whose parents are done.
func (s *simulation) read(c *simulatedTable) {
	for id, r := range c.parts {
		ready := !r.done
		for _, parent := range r.parents {
			ready = ready && c.parts[parent].done
		}
		if ready {
			s.fetch(c, id, r)
		}
	}
}

func (s *simulation) fetch(c *simulatedTable, id uint32, r *shardReadState) {
	if r.reader == nil {
		var err error
		r.reader, err = c.src.Open(s.ctx, id, r.at)
		s.must(err)
	}
	ctx, cancel := context.WithTimeout(s.ctx, time.Duration(s.rnd.IntN(60))*time.Second)
	defer cancel()
	b, err := r.reader.Fetch(ctx)
	var out *ingest.OutOfRangeError
	switch {
	case errors.As(err, &out):
		r.gaps = append(r.gaps, *out)
		r.at.Offset = out.Earliest
		r.close()
	case errors.Is(err, ingest.ErrEndOfPartition):
		r.done = true
		r.close()
	case errors.Is(err, context.DeadlineExceeded):
	default:
		s.must(err)
		for _, rec := range b.Records {
			c.got[string(rec.Value)]++
		}
		r.at.Offset = b.Next
	}
}

func (r *shardReadState) close() {
	if r.reader != nil {
		r.reader.Close()
		r.reader = nil
	}
}

func (s *simulation) stop(c *simulatedTable) {
	for _, r := range c.parts {
		r.close()
	}
}

// check describes the first incorrectly delivered record, or returns "".
func (s *simulation) check(c *simulatedTable) string {
	for i, w := range s.records {
		got, gaps := c.got[strconv.Itoa(i)], 0
		if r := c.parts[w.shard]; r != nil {
			for _, g := range r.gaps {
				if g.Wanted <= w.at && w.at < g.Earliest {
					gaps++
				}
			}
		}
		if got+gaps != 1 || gaps > 0 && s.days == 0 {
			return fmt.Sprintf("record %d of shard %d came %d times and lies in %d gaps", i, w.shard, got, gaps)
		}
	}
	return ""
}
