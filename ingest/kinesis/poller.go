package kinesis

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
)

const (
	// callTimeout bounds one call, for connections that died silently.
	callTimeout = 30 * time.Second
	// idleSeconds is how often a reader at the end of a shard tells so.
	idleSeconds = 60
	// leastRetention is how long any stream keeps its records, and clockSlack
	// what its clock may differ from ours.
	leastRetention = 24 * time.Hour
	clockSlack     = 10 * time.Minute
	// lastReads is how often a closed shard is asked for more at its end before it
	// counts as ended. Kinesis tells the end itself; some stand-ins never do.
	lastReads = 10
)

// poller reads one shard for one table, in one goroutine: by itself until it
// comes to the end of the shard, from then on what the shard's feed reads. With
// fan-out it reads what is pushed, whenever the shard's subscription has that.
//
// Asked for a position whose records were trimmed, Kinesis silently begins at
// the oldest one still held, so a loss would stay unseen. The position therefore
// tells until when everything was read. If that is longer ago than the stream
// keeps records, the poller does not ask for what is behind the last record, but
// for that record itself, and expects it as the first answer: if another one
// comes, records may be missing, which is reported as out of range. This errs on
// the side of reporting: nobody can tell what an idle shard did not hold.
type poller struct {
	src       *Source
	partition uint32
	shard     *shard
	identity  string // of the stream that the position belongs to
	at        position
	feed      *subscriber // nil while the poller reads by itself
	iterator  *string
	ended     bool
	batches   batcher // of the last answer

	tap      *tap    // nil without fan-out
	cursor   *cursor // nil while the poller polls
	failures int     // of the tap, as they were reported
	// doubt is when something last spoke for another stream under the same name.
	doubt time.Time

	// check tells that the first answer of the iterator is to be verified: it
	// must begin with the record expected, which is dropped if skip is set;
	// with none expected, any record shows that others may be missing.
	check    bool
	expected *big.Int
	skip     bool

	// answered is the time that the latest response describes. heard is that of the latest
	// response whose records have all been handed to the reader.
	answered time.Time
	heard    atomic.Pointer[time.Time]

	told   uint32 // the end's time in the last batch without records
	behind bool   // the last batch was not at the shard's end
	quiet  int    // answers without records at the end of a closed shard
}

// poll waits for one answer, whose records go to the batcher. It returns a batch
// when there is something to tell without records.
func (p *poller) poll(ctx context.Context) (*ingest.RawBatch, error) {
	if err := p.subscribe(ctx); err != nil {
		return nil, err
	}
	if p.cursor != nil {
		return p.receive(ctx)
	}
	if p.feed == nil && p.iterator == nil && !p.isOld() {
		if err := p.sameStream(ctx); err != nil {
			return nil, err
		}
		p.feed = p.shard.rejoin(p)
	}
	if p.feed == nil {
		return p.read(ctx)
	}
	out, err := p.feed.next(ctx)
	switch {
	case err != nil:
		return nil, err
	case out == nil:
		if p.feed.failed {
			p.doubt = time.Now()
		}
		p.feed, p.iterator = nil, nil
		return nil, nil
	}
	if err := p.trust(ctx, out); err != nil {
		p.leave()
		return nil, err
	}
	a := answerOf(out)
	a.records = p.beyond(a.records)
	b, err := p.take(ctx, a)
	if err != nil {
		p.leave()
	}
	return b, err
}

// subscribe enters the shard's subscription if that is possible. A position in
// doubt is checked by polling.
func (p *poller) subscribe(ctx context.Context) error {
	if p.tap == nil {
		return nil
	}
	if doubt, err := p.doubtful(ctx); err != nil || doubt || p.check {
		p.leaveSubscription()
		return err
	}
	if p.cursor != nil {
		return nil
	}
	if err := p.sameStream(ctx); err != nil {
		return err
	}
	if p.cursor = p.tap.join(ctx, p.identity, p.at); p.cursor != nil {
		p.leave()
		p.iterator = nil
		p.shard.pollers.Add(-1)
	}
	// A single failure is the ordinary business of long connections.
	if _, n, why := p.tap.state(); n != p.failures {
		if p.failures = n; n > 1 && p.src.events != nil {
			p.src.events.FetchRetry(p.partition, n-1, why)
		}
	}
	return nil
}

// receive waits for what is pushed.
func (p *poller) receive(ctx context.Context) (b *ingest.RawBatch, err error) {
	a, ok, err := p.cursor.read(ctx)
	if ok {
		a.records = p.beyond(a.records)
		b, err = p.take(ctx, a)
	}
	if !ok || err != nil {
		p.leaveSubscription()
	}
	return b, err
}

func (p *poller) leaveSubscription() {
	if p.cursor == nil {
		return
	}
	if p.cursor.leave() {
		p.doubt = time.Now()
	}
	p.cursor = nil
	p.shard.pollers.Add(1)
}

// trust checks that records are of the position's stream, where iterators may
// outlive a stream: those of some stand-ins only name it.
func (p *poller) trust(ctx context.Context, out *kinesis.GetRecordsOutput) error {
	if len(out.Records) == 0 || !p.shard.stream.isStandIn() {
		return nil
	}
	p.doubt = time.Now()
	return p.sameStream(ctx)
}

// read makes one GetRecords in its turn, and joins the shard's feed at the end of
// the shard.
func (p *poller) read(ctx context.Context) (*ingest.RawBatch, error) {
	if err := p.shard.await(ctx); err != nil {
		return nil, err
	}
	defer p.shard.turn.give()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	doubt, err := p.doubtful(ctx)
	if err != nil {
		return nil, err
	}
	if p.iterator == nil || doubt && !p.check {
		if err := p.seek(ctx, doubt); err != nil {
			return nil, err
		}
	}
	out, err := p.shard.read(ctx, p.iterator, p.src.limit)
	if err != nil {
		return nil, p.pollError(err)
	}
	if err := p.trust(ctx, out); err != nil {
		return nil, err
	}
	b, err := p.take(ctx, answerOf(out))
	if err != nil {
		return nil, err
	}
	if p.iterator = out.NextShardIterator; !p.ended && !p.check && aws.ToInt64(out.MillisBehindLatest) == 0 {
		p.feed = p.shard.join(p)
	}
	return b, nil
}

// leave lets the poller read by itself.
func (p *poller) leave() {
	if p.feed != nil {
		p.shard.leave(p.feed)
		p.feed, p.iterator = nil, nil
	}
}

// beyond returns the records that lie at the position or behind it.
func (p *poller) beyond(records []types.Record) []types.Record {
	for i := range records {
		if p.reaches(&records[i]) {
			return records[i:]
		}
	}
	return nil
}

func (p *poller) reaches(r *types.Record) bool {
	switch p.at.kind {
	case atTime:
		return !aws.ToTime(r.ApproximateArrivalTimestamp).Before(p.at.time())
	case atRecord:
		at, err := sequencePosition(aws.ToString(r.SequenceNumber))
		if err != nil {
			return true // which take refuses
		}
		order := at.seq.Cmp(p.at.seq)
		return order > 0 || order == 0 && !p.at.isBehind()
	}
	return true
}

// pollError gives up an iterator that is of no use any more: the next poll gets
// one from the position reached. An expired one is no fault.
func (p *poller) pollError(err error) error {
	var expired *types.ExpiredIteratorException
	var invalid *types.InvalidArgumentException
	var missing *types.ResourceNotFoundException
	switch {
	case errors.As(err, &expired):
		p.iterator = nil
		return nil
	case errors.As(err, &invalid), errors.As(err, &missing):
		p.iterator, p.doubt = nil, time.Now()
	}
	return err
}

// seek gets an iterator at the position reached, in the stream that it belongs to.
// With a doubt whether records behind it were trimmed, the next answer is checked.
func (p *poller) seek(ctx context.Context, doubt bool) error {
	if err := p.sameStream(ctx); err != nil {
		return err
	}
	p.check, p.expected, p.skip = doubt, nil, false
	from := p.at
	if doubt && from.kind == atRecord {
		from, p.expected, p.skip = from.within(0), from.seq, from.isBehind()
	}
	iterator, err := p.shard.stream.getShardIterator(ctx, p.shard.id, from)
	if err != nil {
		return p.seekError(ctx, err)
	}
	p.iterator = iterator
	return nil
}

// sameStream returns a ReplacedError when the stream is another one than the
// position's.
func (p *poller) sameStream(ctx context.Context) error {
	if p.identity == "" {
		return nil
	}
	now, err := p.shard.stream.summary(ctx, p.doubt)
	if err != nil || now.identity == "" || now.identity == p.identity {
		return err
	}
	return &ingest.ReplacedError{Was: p.identity, Is: now.identity, Start: p.src.horizon()}
}

// isOld tells whether the position was last known to be complete so long ago
// that some stream may have trimmed what was behind it, or if nothing is known.
func (p *poller) isOld() bool { return p.age() >= leastRetention }

func (p *poller) age() time.Duration {
	known := p.at.known()
	if known == 0 && p.at.kind == atHorizon {
		return 0 // nothing is expected of it
	}
	return p.src.now().Sub(time.Unix(known, 0)) + clockSlack
}

// doubtful tells whether records behind the position may have been trimmed: it is
// older than what the stream keeps.
func (p *poller) doubtful(ctx context.Context) (bool, error) {
	if !p.isOld() {
		return false, nil
	}
	keep, err := p.src.RetentionMillis(ctx)
	return p.age().Milliseconds() > keep, err
}

// seekError tells a sequence number that the stream does not hold, a shard that
// is gone and a stream that was made anew from passing faults.
func (p *poller) seekError(ctx context.Context, err error) error {
	var missing *types.ResourceNotFoundException
	var invalid *types.InvalidArgumentException
	isMissing := errors.As(err, &missing)
	if !isMissing && !errors.As(err, &invalid) {
		return err
	}
	p.doubt = time.Now()
	if other := p.sameStream(ctx); other != nil {
		return other
	}
	if isMissing {
		return p.missing(ctx, err)
	}
	if p.at.kind != atRecord {
		return err
	}
	first, ferr := p.first(ctx)
	if ferr != nil || first.offset() <= p.at.offset() {
		return err
	}
	return p.outOfRange(first)
}

// missing tells a shard that the stream has forgotten, with all that it held,
// from one that it does not have yet, and from a stream that is gone. Shards are
// numbered in the order in which they were made.
func (p *poller) missing(ctx context.Context, err error) error {
	shards, lerr := p.shard.stream.listShards(ctx)
	if lerr != nil {
		return err
	}
	forgotten := false
	for _, sh := range shards {
		if aws.ToString(sh.ShardId) == p.shard.id {
			return err
		}
		n, nerr := shardNumber(aws.ToString(sh.ShardId))
		forgotten = forgotten || nerr == nil && n > p.partition
	}
	if forgotten {
		return p.outOfRange(position{kind: atEnd})
	}
	return fmt.Errorf("kinesis: shard %s: %w: %w", p.shard.id, ingest.ErrUnknownPartition, err)
}

// first returns the position of the oldest record still held.
func (p *poller) first(ctx context.Context) (position, error) {
	it, err := p.shard.stream.getShardIterator(ctx, p.shard.id, position{})
	if err != nil {
		return position{}, err
	}
	out, err := p.shard.stream.getRecords(ctx, it, 1)
	if err != nil {
		return position{}, err
	}
	if len(out.Records) == 0 {
		return position{}, errors.New("the shard has no records")
	}
	return sequencePosition(aws.ToString(out.Records[0].SequenceNumber))
}

// outOfRange tells that what lies between the position and earliest is not, or
// may not be, in the stream any more. Kinesis does not say how much that was.
func (p *poller) outOfRange(earliest position) error {
	return &ingest.OutOfRangeError{
		Wanted: p.at.offset(), Earliest: earliest.offset(), Latest: timePosition(p.src.now().UnixMilli()).offset(), Missing: -1,
	}
}

// verify checks what came first from an iterator in doubt. In a closed shard
// that has nothing left, the expected record was trimmed too.
func (p *poller) verify(records []types.Record, last bool) ([]types.Record, error) {
	if !p.check || len(records) == 0 && !last {
		return records, nil
	}
	if len(records) == 0 {
		return nil, p.outOfRange(position{kind: atEnd})
	}
	first, err := sequencePosition(aws.ToString(records[0].SequenceNumber))
	if err != nil {
		return nil, err
	}
	if p.expected == nil || first.seq.Cmp(p.expected) != 0 {
		return nil, p.outOfRange(first)
	}
	p.check = false
	if p.skip {
		return records[1:], nil
	}
	return records, nil
}

// take gives an answer, or what the poller wants of it, to the batcher. An answer
// that is not understood changes nothing, so that it is asked for again.
func (p *poller) take(ctx context.Context, a answer) (_ *ingest.RawBatch, err error) {
	if p.src.checkHashKeys && p.batches.hashKeys == nil && len(a.records) > 0 {
		if p.batches.hashKeys, err = p.src.hashKeys(ctx, p.partition); err != nil {
			return nil, err
		}
	}
	if a.records, err = p.verify(a.records, a.last); err != nil {
		return nil, err
	}
	if p.answered = a.requested; p.answered.IsZero() {
		p.answered = time.Now()
	}
	if len(a.records) == 0 {
		p.ended = a.last
		return p.idle(a.late), nil
	}
	to, err := behind(&a.records[len(a.records)-1])
	if err != nil {
		return nil, err
	}
	p.batches.answer, p.batches.from, p.batches.to = a, p.at, to
	p.at, p.ended, p.quiet = to, a.last, 0
	p.behind, p.told = a.late > 0, to.seen
	return nil, nil
}

// idle takes an answer without records. It returns a batch when the reader has
// just reached the shard's end, or has been there for some time.
func (p *poller) idle(late int64) *ingest.RawBatch {
	if late > 0 || p.check || p.ended {
		return nil
	}
	if p.src.isClosed(p.partition) {
		p.quiet++
		p.ended = p.quiet >= lastReads
	}
	p.at.seen = max(p.at.seen, p.src.nowSeconds())
	if !p.behind && p.at.seen-p.told < idleSeconds {
		return nil
	}
	b := &ingest.RawBatch{}
	setEnd(b, p.at, 0)
	p.behind, p.told = false, p.at.seen
	return b
}
