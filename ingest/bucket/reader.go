package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
)

const (
	batchRecords = 8192
	batchBytes   = 1 << 20
	// ledgerPollInterval is how often a caught-up reader checks the ledger for files that other
	// servers have discovered.
	ledgerPollInterval = time.Second
	maxBackoff         = 4 * time.Second
)

// reader reads the ledger's files in order and discovers more when it has caught up.
type reader struct {
	*Source
	out     *ingest.BackgroundReader
	at      position
	sentEnd bool // the empty batch that signals "caught up" has been sent
}

// run reads until the reader is closed or its position is out of range. It retries all other
// errors.
func (r *reader) run(ctx context.Context) error {
	for attempt := 0; ; {
		err := r.step(ctx)
		if out := new(ingest.OutOfRangeError); errors.As(err, &out) || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		if r.recordAttempt(err); err == nil {
			attempt = 0
			continue
		}
		attempt++
		if r.onRetry != nil {
			r.onRetry(0, attempt, err)
		}
		retry.Sleep(ctx, retry.Delay(attempt, 50*time.Millisecond, maxBackoff))
	}
}

// step reads the remaining files of the current ledger entry, or checks for a new entry.
func (r *reader) step(ctx context.Context) error {
	if r.at.entry >= r.ledger.length() {
		if err := r.ledger.catchUp(ctx); err != nil {
			return err
		}
	}
	switch length := r.ledger.length(); {
	case r.at.entry < length:
		return r.readEntry(ctx)
	case r.at != position{entry: length}:
		// The reader's position is past the end of the ledger, the log of discovered files.
		// Appending files now would assign them offsets that were already consumed.
		return &ingest.OutOfRangeError{Wanted: r.at.offset(), Earliest: position{}.offset(), Latest: position{entry: length}.offset(), Missing: -1}
	}
	return r.discover(ctx)
}

// discover checks for new files and waits briefly if there are none.
func (r *reader) discover(ctx context.Context) error {
	untilList, err := r.listIfDue(ctx)
	if r.at.entry < r.ledger.length() {
		return err
	}
	if !r.sentEnd { // report "caught up" even if the listing failed
		r.sentEnd = true
		err = errors.Join(err, r.send(ctx, &ingest.RawBatch{}, r.at, nil))
	}
	if r.queue != nil && r.ledger.persistent() {
		err = errors.Join(err, r.pollQueue(ctx))
	} else if err == nil {
		retry.Sleep(ctx, min(untilList, ledgerPollInterval))
	}
	if err == nil && r.at.entry == r.ledger.length() {
		r.out.SetLastResponse(time.Now())
	}
	return err
}

// send delivers a batch that starts at r.at and advances to next. The entry may be nil for an empty
// batch.
func (r *reader) send(ctx context.Context, b *ingest.RawBatch, next position, of *entry) error {
	first, end := r.at, position{entry: r.ledger.length()}
	b.Offset = func(i int) ingest.Offset { return position{first.entry, first.file, first.row + uint64(i)}.offset() }
	b.Next, b.HighWatermark = next.offset(), end.offset()
	if next != end && of != nil {
		b.Lag, b.LagMillis = -1, max(time.Since(time.UnixMicro(of.Discovered)).Milliseconds(), 1)
	}
	r.out.SetLastResponse(time.Now())
	if err := r.out.Send(ctx, b); err != nil {
		return err
	}
	r.at = next
	return nil
}

// readEntry reads the rest of the entry at r.at.
func (r *reader) readEntry(ctx context.Context) error {
	e, err := r.ledger.entry(ctx, r.at.entry)
	if err != nil {
		return err
	}
	if int(r.at.file) >= len(e.Files) {
		// A manually set offset can point past the entry's last file. Continue with the next entry.
		return r.send(ctx, &ingest.RawBatch{}, position{entry: r.at.entry + 1}, e)
	}
	var fetches sync.WaitGroup
	defer fetches.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var ahead []*fileContent
	for todo := e.Files[r.at.file:]; len(todo)+len(ahead) > 0; ahead = slices.Delete(ahead, 0, 1) {
		for ; len(todo) > 0 && len(ahead) < prefetchFiles; todo = todo[1:] {
			c := &fileContent{store: r.store, ledgerFile: todo[0], ready: make(chan struct{})}
			ahead = append(ahead, c)
			safego.BestEffort(&fetches, func() { c.fetch(ctx) })
		}
		err := r.readFile(ctx, e, ahead[0])
		if gone := new(lostFileError); errors.As(err, &gone) {
			return &ingest.OutOfRangeError{Wanted: r.at.offset(), Earliest: r.at.nextFile(len(e.Files)).offset(),
				Latest: position{entry: r.ledger.length()}.offset(), Missing: -1, Reason: gone.why}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// readFile reads a file from row r.at.row. A parse error that makes the rest of the file unreadable
// becomes a final rejected record.
func (r *reader) readFile(ctx context.Context, e *entry, c *fileContent) error {
	<-c.ready
	if err := c.check(ctx); err != nil {
		return err
	}
	b := batcher{reader: r, entry: e, content: c, skip: r.at.row}
	if c.Overwrites {
		if err := b.add(ctx, ingest.Record{RejectReason: "the file was overwritten, and its new content was skipped: write new rows to a new file"}); err != nil {
			return err
		}
		return b.flush(ctx, r.at.nextFile(len(e.Files)))
	}
	in := file.Input{Path: r.store.URI(c.Key), Bytes: c.Bytes, Partitions: hive.Parse(r.prefix, c.Key)}
	bad := file.Records(ctx, in, c, r.files, func(record ingest.Record) error { return b.add(ctx, record) })
	if b.err == nil && bad != nil {
		if named := new(file.Error); errors.As(bad, &named) {
			bad = named.Err
		}
		_ = b.add(ctx, ingest.Record{RejectReason: fmt.Sprintf("the rest of the file was skipped: %v", bad)}) // the error is saved in b.err
	}
	if b.err != nil {
		return b.err
	}
	return b.flush(ctx, r.at.nextFile(len(e.Files)))
}

// batcher groups the records of a file into batches.
type batcher struct {
	*reader
	entry   *entry
	content *fileContent
	skip    uint64 // leading records to skip when resuming
	records []ingest.Record
	values  []byte // backing buffer of the record values
	bytes   int
	err     error // delivery error or cancellation
}

func (b *batcher) add(ctx context.Context, record ingest.Record) error {
	if b.skip > 0 {
		b.skip--
		b.err = ctx.Err()
		return b.err
	}
	if len(b.records) == batchRecords || b.bytes >= batchBytes {
		next := b.at
		next.row += uint64(len(b.records))
		if b.err = b.flush(ctx, next); b.err != nil {
			return b.err
		}
	}
	size := len(record.Value)
	if size > cap(b.values)-len(b.values) {
		b.values = make([]byte, 0, max(size, min(2*int(b.content.Bytes), batchBytes/4)))
	}
	from := len(b.values)
	b.values, b.bytes = append(b.values, record.Value...), b.bytes+size
	record.Value, record.Timestamp = slices.Clip(b.values[from:]), b.content.Modified
	b.records = append(b.records, record)
	return nil
}

// flush verifies the file's version and delivers the buffered records.
func (b *batcher) flush(ctx context.Context, next position) error {
	if err := cmp.Or(ctx.Err(), b.content.check(ctx)); err != nil {
		return err
	}
	batch := &ingest.RawBatch{Records: b.records, Origin: b.store.URI(b.content.Key)}
	b.records, b.bytes = make([]ingest.Record, 0, len(b.records)), 0
	return b.send(ctx, batch, next, b.entry)
}
