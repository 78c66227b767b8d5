package kinesisfake

import (
	"cmp"
	"slices"
	"time"
)

// Kinesis service limits. readLimit is in reads per second per shard.
const (
	iteratorLife   = 5 * time.Minute
	readLimit      = 5
	bytesPerSecond = 2 << 20
	maxRecords     = 10_000
	maxReadBytes   = 10 << 20
	pretendBehind  = 1000 // MillisBehindLatest of injected empty reads
)

// iterator is the content of a shard iterator token. Next is the number (see stream.counter) of the
// first unread record.
type iterator struct {
	Stream, Shard string
	Next          uint64
	Generation    int
	IssuedMillis  int64
	ScannedMillis int64 // the time in the stream that earlier reads have reached, or 0; see LimitScans
}

func (s *Server) iterator(stream string, sh *shard, next uint64) string {
	return encodeToken(iterator{stream, sh.id(), next, s.generation, s.now().UnixMilli(), 0})
}

// getShardIterator silently accepts trimmed sequence numbers, as AWS does. Reads then start at the
// trim horizon.
func (s *Server) getShardIterator(in struct {
	StreamName, ShardId, ShardIteratorType, StartingSequenceNumber string
	Timestamp                                                      float64
}) (any, error) {
	st, sh, err := s.findShard(in.StreamName, in.ShardId)
	if err != nil {
		return nil, err
	}
	next, err := s.start(st, sh, in.ShardIteratorType, in.StartingSequenceNumber, in.Timestamp)
	if err != nil {
		return nil, err
	}
	return map[string]string{"ShardIterator": s.iterator(st.name, sh, next)}, nil
}

// start resolves a shard iterator type and its arguments to the number (see stream.counter) of the
// first record to read.
func (s *Server) start(st *stream, sh *shard, kind, sequence string, seconds float64) (next uint64, err error) {
	switch kind {
	case "TRIM_HORIZON":
	case "LATEST":
		next = st.counter + 1
	case "AT_TIMESTAMP":
		at := time.UnixMilli(int64(seconds*1000 + 0.5))
		if at.After(s.now()) {
			return 0, apiErrorf("InvalidArgumentException", "The timestampInMillis parameter cannot be greater than the currentTimestampInMillis.")
		}
		next = sh.at(at, st.counter+1)
	case "AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER":
		counter, ok := sh.counterOf(sequence)
		if !ok || counter > st.counter {
			return 0, apiErrorf("InvalidArgumentException",
				"StartingSequenceNumber %s used in GetShardIterator on shard %s in stream %s under account 000000000000 is invalid because it did not come from this stream.",
				sequence, sh.id(), st.name)
		}
		next = counter
		if kind == "AFTER_SEQUENCE_NUMBER" {
			next++
		}
	default:
		return 0, apiErrorf("InvalidArgumentException", "ShardIteratorType %q", kind)
	}
	return next, nil
}

type readRecord struct {
	ApproximateArrivalTimestamp float64
	Data                        []byte
	PartitionKey                string
	SequenceNumber              string
}

type readResult struct {
	MillisBehindLatest int64
	NextShardIterator  *string
	Records            []readRecord
}

func (s *Server) getRecords(in struct {
	ShardIterator string
	Limit         int
}) (any, error) {
	var it iterator
	if !decodeToken(in.ShardIterator, &it) {
		return nil, apiErrorf("InvalidArgumentException", "Invalid ShardIterator.")
	}
	st, sh, err := s.findShard(it.Stream, it.Shard)
	if err != nil {
		return nil, err
	}
	if it.Generation < s.generation || s.now().Sub(time.UnixMilli(it.IssuedMillis)) > iteratorLife {
		return nil, apiErrorf("ExpiredIteratorException", "Iterator expired.")
	}
	if s.limited && !sh.allowRead(time.Now()) {
		return nil, apiErrorf("ProvisionedThroughputExceededException", "Rate exceeded for shard %s in stream %s.", sh.id(), st.name)
	}
	if sh.pretendEmpty > 0 {
		sh.pretendEmpty--
		next := s.iterator(st.name, sh, it.Next)
		return readResult{MillisBehindLatest: pretendBehind, NextShardIterator: &next, Records: []readRecord{}}, nil
	}
	if res, ok := s.scan(st, sh, it, in.Limit); ok {
		return res, nil
	}
	res, _ := s.read(st, sh, it.Next, in.Limit)
	sh.spent = time.Now().Add(transferTime(res.Records) - time.Second)
	return res, nil
}

// scan reads the next span of a shard (see LimitScans). It returns false unless the span ends before the last record.
func (s *Server) scan(st *stream, sh *shard, it iterator, limit int) (readResult, bool) {
	rest := sh.from(it.Next)
	if sh.scanSpan == 0 || len(rest) == 0 {
		return readResult{}, false
	}
	end := time.UnixMilli(cmp.Or(it.ScannedMillis, rest[0].arrival.UnixMilli())).Add(sh.scanSpan)
	n := slices.IndexFunc(rest, func(r record) bool { return r.arrival.After(end) })
	if n < 0 || limit > 0 && n > limit {
		return readResult{}, false
	}
	res := readResult{Records: []readRecord{}}
	if n > 0 {
		res, it.Next = s.read(st, sh, it.Next, n)
	}
	it.IssuedMillis, it.ScannedMillis = s.now().UnixMilli(), end.UnixMilli()
	res.MillisBehindLatest, res.NextShardIterator = s.now().Sub(end).Milliseconds(), new(encodeToken(it))
	return res, true
}

// transferTime returns how long records take at a shard's throughput limit.
func transferTime(records []readRecord) time.Duration {
	bytes := 0
	for _, r := range records {
		bytes += len(r.Data)
	}
	return time.Duration(bytes) * time.Second / bytesPerSecond
}

// read returns the records numbered next or higher, and the number at which the following read
// continues.
func (s *Server) read(st *stream, sh *shard, next uint64, limit int) (readResult, uint64) {
	if limit < 1 || limit > maxRecords {
		limit = maxRecords
	}
	rest := sh.from(next)
	res := readResult{Records: []readRecord{}}
	var last record
	for bytes := 0; len(rest) > 0 && len(res.Records) < limit && bytes < maxReadBytes; rest = rest[1:] {
		last = rest[0]
		bytes += len(last.data)
		res.Records = append(res.Records, readRecord{
			float64(last.arrival.UnixMilli()) / 1000, last.data, last.key, sh.sequence(last.counter),
		})
		next = last.counter + 1
	}
	if len(rest) > 0 {
		res.MillisBehindLatest = max(s.now().Sub(last.arrival).Milliseconds(), 1)
	}
	if sh.last == 0 || len(rest) > 0 || s.endless {
		token := s.iterator(st.name, sh, next)
		res.NextShardIterator = &token
	}
	return res, next
}

// allowRead enforces the read limits over a one-second sliding window of real time.
func (sh *shard) allowRead(now time.Time) bool {
	for len(sh.reads) > 0 && now.Sub(sh.reads[0]) >= time.Second {
		sh.reads = sh.reads[1:]
	}
	if len(sh.reads) >= readLimit || now.Before(sh.spent) {
		return false
	}
	sh.reads = append(sh.reads, now)
	return true
}
