package kinesis

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
)

const (
	// callTimeout bounds one call, for connections that died silently.
	callTimeout = 30 * time.Second
	// idleSeconds is how often a caught-up reader emits an empty batch to record that the shard is
	// still fully read.
	idleSeconds = 60
	// minRetention is the shortest retention of any stream. clockSlack allows for clock skew.
	minRetention = 24 * time.Hour
	clockSlack   = 10 * time.Minute
	// lastReads is the number of empty reads after which a closed shard counts as finished. Kinesis
	// signals the end, but some emulators do not.
	lastReads = 10
)

// poller reads one shard for one table on a single goroutine. It calls GetRecords until it has
// caught up and then joins the shard's tailer. With fan-out, it uses the subscription whenever that
// covers its position.
//
// Kinesis silently skips to the trim horizon if the requested records have expired. To detect the
// loss, a position records when the shard was last fully read. If that time is older than the
// retention period, the poller re-requests its last consumed record. Receiving any other record
// first is reported as an OutOfRangeError. This is conservative: the shard may merely have been
// idle.
type poller struct {
	src       *Source
	partition uint32
	shard     *shard
	identity  string // identity of the stream that the position belongs to
	at        position
	cursor    *cursor // read position in a subscription; nil while the poller calls GetRecords itself
	iterator  *string
	ended     bool
	batches   batcher // holds the last response

	fanOut   *fanOut // manages the shard's subscription; nil unless enhanced fan-out is used
	pushed   bool    // cursor belongs to the fan-out subscription instead of the tailer's
	failures int     // last reported value of fanOut.failures
	// suspectAt is when the poller last saw a sign that the stream may have been recreated. The
	// identity check ignores DescribeStreamSummary results that were cached before then.
	suspectAt time.Time

	// These fields detect that Kinesis silently skipped expired records. While check is true, the
	// next record's sequence number must equal the expected field; otherwise, or if that field is
	// nil, the poller reports possible data loss. skip drops the matching record.
	check    bool
	expected *big.Int
	skip     bool
	// scannedTo is the time in the stream that iterator has reached, if the last read had no new records. On a
	// sparse shard, it is far ahead of the position.
	scannedTo time.Time

	// responseAt is the time as of which the latest response is known to be current. It becomes the
	// reader's LastResponse once the response's records have all been delivered.
	responseAt time.Time

	reportedSeen uint32 // "fully read up to" time (position.seen) in the last offset returned
	behind       bool   // the last batch was not at the shard's end
	emptyReads   int    // consecutive empty responses from a closed shard
}

// poll waits for one response and passes its records to the batcher. It returns a batch only to
// report an idle position.
func (p *poller) poll(ctx context.Context) (*ingest.RawBatch, error) {
	if err := p.subscribe(ctx); err != nil {
		return nil, err
	}
	if p.cursor == nil && p.iterator == nil && !p.isOld() {
		if err := p.checkStreamIdentity(ctx); err != nil {
			return nil, err
		}
		p.cursor = p.shard.rejoin(p)
	}
	if p.cursor == nil {
		return p.read(ctx)
	}
	return p.receive(ctx)
}

// subscribe joins the fan-out subscription if possible. A position that may have expired must first
// be verified by polling.
func (p *poller) subscribe(ctx context.Context) error {
	if p.fanOut == nil {
		return nil
	}
	if mayBeTrimmed, err := p.mayBeTrimmed(ctx); err != nil || mayBeTrimmed || p.check {
		if p.pushed {
			p.leave()
		}
		return err
	}
	if p.pushed {
		return nil
	}
	if err := p.checkStreamIdentity(ctx); err != nil {
		return err
	}
	if c := p.fanOut.join(ctx, p); c != nil {
		p.leave()
		p.cursor, p.pushed = c, true
		p.shard.pollers.Add(-1)
	}
	// Report only repeated subscription failures. A single failure is normal for a long-lived
	// connection.
	if _, n, why := p.fanOut.state(); n != p.failures {
		if p.failures = n; n > 1 && p.src.onRetry != nil {
			p.src.onRetry(p.partition, n-1, why)
		}
	}
	return nil
}

// receive waits for records from the poller's subscription. It leaves the subscription after an
// error, or if the subscription has ended or has evicted unread events.
func (p *poller) receive(ctx context.Context) (b *ingest.RawBatch, err error) {
	a, ok, err := p.cursor.read(ctx)
	if ok && !p.pushed {
		err = p.checkEmulatorStream(ctx, a.records)
	}
	if ok && err == nil {
		a.records = p.unread(a.records)
		b, err = p.handleResponse(ctx, a)
	}
	if !ok || err != nil {
		p.leave()
	}
	return b, err
}

// leave leaves the poller's subscription, if any, and discards the iterator, which is outdated by then.
func (p *poller) leave() {
	if p.cursor != nil && p.cursor.sub.detach(p) {
		p.suspectAt = time.Now()
	}
	if p.pushed {
		p.shard.pollers.Add(1)
	}
	p.cursor, p.pushed, p.iterator = nil, false, nil
}

// checkEmulatorStream rechecks the stream's identity after a read, because the iterators of some
// emulators continue into a recreated stream.
func (p *poller) checkEmulatorStream(ctx context.Context, records []types.Record) error {
	if len(records) == 0 || !p.shard.stream.isEmulator() {
		return nil
	}
	p.suspectAt = time.Now()
	return p.checkStreamIdentity(ctx)
}

// read calls GetRecords while holding the shard's readLock. If the response reaches the newest
// record, the poller switches to the tailer, the polling loop that all caught-up readers of the
// shard share.
func (p *poller) read(ctx context.Context) (*ingest.RawBatch, error) {
	if err := p.shard.await(ctx); err != nil {
		return nil, err
	}
	defer p.shard.readLock.Release(1)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	mayBeTrimmed, err := p.mayBeTrimmed(ctx)
	if err != nil {
		return nil, err
	}
	if mayBeTrimmed && p.iterator != nil && !p.scannedTo.IsZero() {
		// Kinesis has measured the iterator's lag, so clock skew does not matter, but the duration of this read does.
		if mayBeTrimmed, err = p.exceedsRetention(ctx, p.src.now().Sub(p.scannedTo)+callTimeout); err != nil {
			return nil, err
		}
	}
	if p.iterator == nil || mayBeTrimmed && !p.check {
		if err := p.seek(ctx, mayBeTrimmed); err != nil {
			return nil, err
		}
	}
	limit := p.shard.backlogLimit(p.src.limit)
	if p.check && p.skip {
		limit = min(limit+1, maxLimit) // the first record has already been consumed
	}
	began, from := p.src.now(), p.at.whole()
	out, err := p.shard.read(ctx, p.iterator, limit)
	if err != nil {
		return nil, p.pollError(err)
	}
	if err := p.checkEmulatorStream(ctx, out.Records); err != nil {
		return nil, err
	}
	b, err := p.handleResponse(ctx, responseOf(out))
	if err != nil {
		return nil, err
	}
	if p.scannedTo = (time.Time{}); !from.before(p.at.whole()) {
		p.scannedTo = began.Add(-time.Duration(aws.ToInt64(out.MillisBehindLatest)) * time.Millisecond)
	}
	if p.iterator = out.NextShardIterator; !p.ended && !p.check && aws.ToInt64(out.MillisBehindLatest) == 0 {
		p.cursor = p.shard.join(p)
	}
	return b, nil
}

// unread returns the records at or after the poller's position.
func (p *poller) unread(records []types.Record) []types.Record {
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
			return true // keep the record, so that handleResponse reports the invalid sequence number
		}
		order := at.seq.Cmp(p.at.seq)
		return order > 0 || order == 0 && !p.at.isAfter()
	}
	return true
}

// pollError discards an unusable iterator so that the next poll requests a new one. It returns nil
// for an expired iterator.
func (p *poller) pollError(err error) error {
	switch {
	case hasCode(err, "ExpiredIteratorException"):
		p.iterator = nil
		return nil
	case hasCode(err, codeInvalid, codeNotFound):
		p.iterator, p.suspectAt = nil, time.Now()
	}
	return err
}

// seek verifies the stream's identity and gets an iterator at the current position. If mayBeTrimmed
// is set, the next response is checked for data loss.
func (p *poller) seek(ctx context.Context, mayBeTrimmed bool) error {
	if err := p.checkStreamIdentity(ctx); err != nil {
		return err
	}
	p.check, p.expected, p.skip, p.scannedTo = mayBeTrimmed, nil, false, time.Time{}
	from := p.at
	if mayBeTrimmed && from.kind == atRecord {
		from, p.expected, p.skip = from.within(0), from.seq, from.isAfter()
	}
	iterator, err := p.shard.stream.getShardIterator(ctx, p.shard.id, from)
	if err != nil {
		return p.seekError(ctx, err)
	}
	p.iterator = iterator
	return nil
}

// checkStreamIdentity returns a ReplacedError if the stream has been recreated.
func (p *poller) checkStreamIdentity(ctx context.Context) error {
	if p.identity == "" {
		return nil
	}
	now, err := p.shard.stream.summary(ctx, p.suspectAt)
	if err == nil && now.identity != p.identity {
		// The cached summary may be older than the position, which can come from another server.
		now, err = p.shard.stream.summary(ctx, time.Now())
	}
	if err != nil || now.identity == "" || now.identity == p.identity {
		return err
	}
	return &ingest.ReplacedError{Was: p.identity, Is: now.identity, Start: p.src.horizon()}
}

// isOld reports whether the position's age is unknown or exceeds the shortest possible retention.
func (p *poller) isOld() bool { return p.age() >= minRetention }

func (p *poller) age() time.Duration {
	known := p.at.readUntil()
	if known == 0 && p.at.kind == atHorizon {
		// This position requests the oldest record that Kinesis still retains, whichever that is,
		// so expired records never count as lost.
		return 0
	}
	return p.src.now().Sub(time.Unix(known, 0)) + clockSlack
}

// mayBeTrimmed reports whether the position is older than the stream's retention, so that unread
// records may have expired.
func (p *poller) mayBeTrimmed(ctx context.Context) (bool, error) {
	if !p.isOld() {
		return false, nil
	}
	return p.exceedsRetention(ctx, p.age())
}

func (p *poller) exceedsRetention(ctx context.Context, age time.Duration) (bool, error) {
	keep, err := p.src.RetentionMillis(ctx)
	return age.Milliseconds() > keep, err
}

// seekError distinguishes a trimmed sequence number, an expired shard and a recreated stream from
// transient errors.
func (p *poller) seekError(ctx context.Context, err error) error {
	if !hasCode(err, codeInvalid, codeNotFound) {
		return err
	}
	p.suspectAt = time.Now()
	if other := p.checkStreamIdentity(ctx); other != nil {
		return other
	}
	if hasCode(err, codeNotFound) {
		return p.classifyNotFound(ctx, err)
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

// classifyNotFound tells an expired shard from one that does not exist yet.
func (p *poller) classifyNotFound(ctx context.Context, err error) error {
	_, listErr := p.src.Partitions(ctx)
	switch _, listed := p.src.listed(p.partition); {
	case listErr != nil || listed:
		return err
	case p.src.isExpired(p.partition):
		return p.outOfRange(position{kind: atEnd})
	}
	return fmt.Errorf("kinesis: shard %s: %w: %w", p.shard.id, ingest.ErrUnknownPartition, err)
}

// first returns the position of the oldest retained record.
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

// outOfRange reports possible data loss between the position and earliest. The number of lost
// records is unknown.
func (p *poller) outOfRange(earliest position) error {
	return &ingest.OutOfRangeError{
		Wanted: p.at.offset(), Earliest: earliest.offset(), Latest: timePosition(p.src.now().UnixMilli()).offset(), Missing: -1,
	}
}

// verify returns an OutOfRangeError if a data loss check is pending (p.check) and records does not
// start with the expected sequence number. If the shard ends (last) without any record, the
// expected record has expired too.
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
		// A position of unknown age would otherwise be checked again until a response has a second record.
		p.at.seen = max(p.at.seen, arrivalSeconds(&records[0]))
		return records[1:], nil
	}
	return records, nil
}

// handleResponse passes a response to the batcher and advances the position. An invalid response
// leaves the position unchanged, so the read is retried.
func (p *poller) handleResponse(ctx context.Context, a response) (_ *ingest.RawBatch, err error) {
	if p.src.checkHashKeys && p.batches.hashKeys == nil && len(a.records) > 0 {
		if p.batches.hashKeys, err = p.src.hashKeys(ctx, p.partition); err != nil {
			return nil, err
		}
	}
	if a.records, err = p.verify(a.records, a.last); err != nil {
		return nil, err
	}
	if p.responseAt = a.requested; p.responseAt.IsZero() {
		p.responseAt = time.Now()
	}
	if len(a.records) == 0 {
		p.ended = a.last
		return p.idle(a.lagMillis), nil
	}
	to, err := positionAfter(&a.records[len(a.records)-1])
	if err != nil {
		return nil, err
	}
	p.batches.response, p.batches.from, p.batches.to = a, p.at, to
	p.at, p.ended, p.emptyReads = to, a.last, 0
	p.behind, p.reportedSeen = a.lagMillis > 0, to.seen
	return nil, nil
}

// idle handles an empty response. It returns an empty batch when the reader is first found to be behind, when it
// has just caught up, and every idleSeconds after that. A consumer updates its lag only from batches.
func (p *poller) idle(late int64) *ingest.RawBatch {
	if late > 0 && p.behind || p.ended {
		return nil
	}
	if late == 0 && !p.check { // until the check for data loss, the position must keep its age
		if p.src.isClosed(p.partition) {
			p.emptyReads++
			p.ended = p.emptyReads >= lastReads
		}
		p.at.seen = max(p.at.seen, p.src.nowSeconds())
	}
	if late == 0 && !p.behind && p.reportedSeen > 0 && p.at.seen < p.reportedSeen+idleSeconds {
		return nil
	}
	b := &ingest.RawBatch{}
	setEnd(b, p.at, late)
	p.behind, p.reportedSeen = late > 0, max(p.at.seen, 1)
	return b
}
