package kinesisfake

import (
	"crypto/md5"
	"fmt"
	"math/big"
	"sort"
	"time"
)

// stream is a fake Kinesis stream. Its records are numbered by a counter that all shards share. A
// sequence number encodes the record's counter value and its shard.
type stream struct {
	name      string
	created   time.Time
	retention time.Duration
	shards    []*shard
	counter   uint64
	base      *big.Int // added to all sequence numbers
	account   string
	onDemand  bool
	consumers map[string]*consumer // registered enhanced fan-out consumers, by name
}

// shard is a shard of a fake stream. Its records are sorted by counter value.
type shard struct {
	number       uint64
	parent       string
	adjacent     string
	lowest       *big.Int // lowest and highest are the inclusive hash key range
	highest      *big.Int
	base         *big.Int
	first        uint64 // the stream's record counter when the shard was opened
	last         uint64 // the stream's record counter when the shard was closed; 0 while open
	records      []record
	changed      chan struct{} // closed when a record arrives; nil if no subscription is waiting
	reads        []time.Time
	spent        time.Time     // the throughput limit blocks reads until this time
	pretendEmpty int           // number of upcoming reads that return no records; see ReadEmpty
	scanSpan     time.Duration // see LimitScans
}

type record struct {
	counter uint64
	key     string
	data    []byte
	arrival time.Time
}

// hashSpace is the number of hash keys, 2^128.
var hashSpace = new(big.Int).Lsh(big.NewInt(1), 128)

// sequenceBase makes sequence numbers as long as Amazon's, 186 bits.
var sequenceBase = new(big.Int).Lsh(big.NewInt(2), 184)

func newStream(name string, count int, now time.Time, base *big.Int) *stream {
	s := &stream{name: name, created: now, base: base, retention: 24 * time.Hour, counter: 1, account: ownAccount, consumers: map[string]*consumer{}}
	size := new(big.Int).Div(hashSpace, big.NewInt(int64(count)))
	for i := range count {
		low := new(big.Int).Mul(size, big.NewInt(int64(i)))
		high := new(big.Int).Add(low, size)
		if i == count-1 {
			high = hashSpace
		}
		s.addShard(low, new(big.Int).Sub(high, big.NewInt(1)), "", "")
	}
	return s
}

func (s *stream) arn() string { return "arn:aws:kinesis:us-east-1:" + s.account + ":stream/" + s.name }

// An on-demand stream starts with onDemandShards and splits a shard at onDemandRecords per second,
// half of a shard's write limit.
const (
	onDemandShards  = 4
	onDemandRecords = 500
)

// scale splits a busy shard of an on-demand stream immediately. AWS takes minutes.
func (s *stream) scale(sh *shard) {
	n := len(sh.records)
	if !s.onDemand || n < onDemandRecords || sh.records[n-1].arrival.Sub(sh.records[n-onDemandRecords].arrival) > time.Second {
		return
	}
	middle := new(big.Int).Add(sh.lowest, sh.highest)
	_ = s.split(sh, middle.Rsh(middle, 1).Add(middle, big.NewInt(1))) // fails only for a shard with a single hash key, which stays unsplit
}

func (s *stream) addShard(lowest, highest *big.Int, parent, adjacent string) *shard {
	number := uint64(0)
	for _, sh := range s.shards {
		number = max(number, sh.number+1)
	}
	s.counter++
	sh := &shard{number: number, lowest: lowest, highest: highest, parent: parent, adjacent: adjacent, base: s.base, first: s.counter}
	s.shards = append(s.shards, sh)
	return sh
}

func (s *stream) shard(id string) *shard {
	for _, sh := range s.shards {
		if sh.id() == id {
			return sh
		}
	}
	return nil
}

// put appends a record to the open shard that its key falls into.
func (s *stream) put(key, explicitHash string, data []byte, now time.Time) (*shard, record, error) {
	sum := md5.Sum([]byte(key))
	hash := new(big.Int).SetBytes(sum[:])
	if explicitHash != "" {
		var ok bool
		if hash, ok = new(big.Int).SetString(explicitHash, 10); !ok {
			return nil, record{}, apiErrorf("InvalidArgumentException", "hash key %q is not a number", explicitHash)
		}
	}
	for _, sh := range s.shards {
		if sh.last == 0 && sh.lowest.Cmp(hash) <= 0 && hash.Cmp(sh.highest) <= 0 {
			s.counter++
			r := record{counter: s.counter, key: key, data: data, arrival: now}
			sh.records = append(sh.records, r)
			return sh, r, nil
		}
	}
	return nil, record{}, apiErrorf("InvalidArgumentException", "no open shard covers hash key %s", hash)
}

func (s *stream) close(sh *shard) {
	s.counter++
	sh.last = s.counter
}

// split closes a shard and opens two child shards that divide its hash key range.
func (s *stream) split(sh *shard, at *big.Int) error {
	if sh.last != 0 || at.Cmp(sh.lowest) <= 0 || at.Cmp(sh.highest) > 0 {
		return apiErrorf("InvalidArgumentException", "shard %s cannot be split at %s", sh.id(), at)
	}
	s.close(sh)
	s.addShard(sh.lowest, new(big.Int).Sub(at, big.NewInt(1)), sh.id(), "")
	s.addShard(at, sh.highest, sh.id(), "")
	return nil
}

// merge closes two adjacent shards and opens one that covers both hash key ranges.
func (s *stream) merge(a, b *shard) error {
	if a.last != 0 || b.last != 0 || new(big.Int).Add(a.highest, big.NewInt(1)).Cmp(b.lowest) != 0 {
		return apiErrorf("InvalidArgumentException", "shards %s and %s are not adjacent open shards", a.id(), b.id())
	}
	s.close(a)
	s.close(b)
	s.addShard(a.lowest, b.highest, a.id(), b.id())
	return nil
}

func (sh *shard) id() string { return fmt.Sprintf("shardId-%012d", sh.number) }

func (sh *shard) sequence(counter uint64) string {
	n := new(big.Int).SetUint64(counter)
	n.Lsh(n, 32).Add(n, sh.base)
	return n.Add(n, new(big.Int).SetUint64(sh.number)).String()
}

// counterOf extracts the stream-wide record number (see stream.counter) from a Kinesis sequence
// number. It returns false if the sequence number is invalid or belongs to another shard.
func (sh *shard) counterOf(sequence string) (uint64, bool) {
	n, ok := new(big.Int).SetString(sequence, 10)
	if !ok {
		return 0, false
	}
	n.Sub(n, sh.base)
	number := new(big.Int).And(n, big.NewInt(1<<32-1))
	n.Rsh(n, 32)
	return n.Uint64(), n.IsUint64() && number.Uint64() == sh.number
}

// from returns the retained records whose stream-wide number (see stream.counter) is at least min.
func (sh *shard) from(min uint64) []record {
	return sh.records[sort.Search(len(sh.records), func(i int) bool { return sh.records[i].counter >= min }):]
}

// at returns the counter value of the first retained record that arrived at or after t, or end if
// there is none.
func (sh *shard) at(t time.Time, end uint64) uint64 {
	for _, r := range sh.from(0) {
		if !r.arrival.Before(t) {
			return r.counter
		}
	}
	return end
}

// trim drops the records that arrived before a time.
func (sh *shard) trim(before time.Time) {
	for len(sh.records) > 0 && sh.records[0].arrival.Before(before) {
		sh.records[0] = record{}
		sh.records = sh.records[1:]
	}
}
