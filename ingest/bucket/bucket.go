// Package bucket implements ingest.Source for the files under an S3 prefix. It discovers and orders
// new, complete files; package ingest/file parses them.
//
// Files have no usable order of their own: names are arbitrary, and the modification time is the
// start of the upload. A server that discovers files therefore appends them to a ledger in the deep
// store. An offset is a file's position in the ledger plus a row number. As with any stream,
// replicas then read the same records and can resume from a stored offset.
//
// Lock order: ledger.ioLock, then ledger.mu. Source.mu and content.mu are not nested with other
// locks of the package.
package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Source presents the files under an S3 prefix as a stream with a single partition. It is safe for
// concurrent use.
type Source struct {
	options
	store   objstore.Store // rooted at the S3 bucket, not at the prefix
	queue   *queue         // SQS queue of S3 event notifications; nil if none is configured
	ledger  *ledger
	onRetry ingest.RetryFunc // may be nil

	mu        sync.Mutex // guards the fields below
	nextList  time.Time
	probed    bool
	lastErr   error // result of the latest read attempt
	lastErrAt time.Time
}

var _ ingest.Source = (*Source)(nil)

// Open creates the source without contacting S3, and returns warnings for ignored properties.
// Without WithLedger, the source only previews some files and persists nothing.
func Open(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (*Source, []string, error) {
	o, warnings, err := readOptions(cfg)
	if err != nil {
		return nil, nil, fmt.Errorf("s3: %w", err)
	}
	s := &Source{options: o, ledger: newLedger(nil, ""), onRetry: onRetry}
	if home, ok := ctx.Value(ledgerKey{}).(ledgerLocation); ok {
		// Each S3 prefix that a table reads gets its own ledger (log of discovered files).
		address := hashOf(cfg.Topic)
		s.ledger = newLedger(home.store, fmt.Sprintf("%s%x/", home.prefix, address[:8]))
	}
	if s.store, err = objstore.Open(ctx, "s3://"+o.bucket, o.s3); err != nil {
		return nil, nil, err
	}
	if o.queueURL != "" {
		if s.queue, err = openQueue(ctx, o.queueURL, o.s3.Access); err != nil {
			return nil, nil, errors.Join(fmt.Errorf("s3: %w", err), s.store.Close())
		}
	}
	return s, warnings, nil
}

type (
	ledgerKey      struct{}
	ledgerLocation struct {
		store  objstore.Store
		prefix string
	}
)

// WithLedger returns a context that tells Open where to store the ledger, the ordered log of
// discovered files. The location is passed in the context so that it reaches the source through any
// wrappers.
func WithLedger(ctx context.Context, store objstore.Store, prefix string) context.Context {
	return context.WithValue(ctx, ledgerKey{}, ledgerLocation{store, prefix})
}

// errorTTL is how long Source.Partitions keeps returning a reader's last error. It exceeds the
// retry backoff, but is short enough that the error clears soon after the reader is closed.
const errorTTL = 15 * time.Second

// Partitions implements ingest.Source. It probes the bucket until one probe succeeds. After that it
// makes no request and returns the readers' recent error, if any.
func (s *Source) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	s.mu.Lock()
	probed, err := s.probed, s.lastErr
	if time.Since(s.lastErrAt) > errorTTL {
		err = nil
	}
	s.mu.Unlock()
	if !probed {
		err = s.probe(ctx)
	}
	if err != nil {
		return nil, err
	}
	return []ingest.Partition{{Name: "files"}}, nil
}

// errStopListing ends a listing early.
var errStopListing = errors.New("enough")

func (s *Source) probe(ctx context.Context) error {
	err := s.store.List(ctx, s.prefix, func(objstore.Info) error { return errStopListing })
	switch {
	case awsconf.KindOf(err) == awsconf.Missing:
		return fmt.Errorf("%w: %w", ingest.ErrNoStream, err)
	case err != nil && !errors.Is(err, errStopListing):
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probed = true
	return nil
}

func (s *Source) recordAttempt(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastErr, s.lastErrAt = err, time.Now()
}

func checkPartition(partition uint32) error {
	if partition != 0 {
		return fmt.Errorf("%w: %d; a file source has only one partition", ingest.ErrUnknownPartition, partition)
	}
	return nil
}

// Resolve implements ingest.Source. StartLatest and StartTimestamp list the bucket first.
func (s *Source) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	switch err := checkPartition(partition); {
	case err != nil:
		return "", err
	case start.Kind == ingest.StartEarliest:
		return position{}.offset(), nil
	case start.Kind == ingest.StartExplicit:
		return s.ParseOffset(start.Offset)
	}
	if err := s.list(ctx); err != nil {
		return "", err
	}
	if start.Kind == ingest.StartLatest {
		return position{entry: s.ledger.length()}.offset(), nil
	}
	at, err := s.searchTime(ctx, start.Timestamp*1000)
	return at.offset(), err
}

// maxClockSkew is the most by which the clock of S3 may be ahead of a server's.
const maxClockSkew = 5 * time.Minute

// searchTime returns the position of the first file modified at or after micros. Modification times ascend only within
// a ledger entry, because a slow upload appears late. But no file is discovered before it is modified, so a binary
// search can skip the entries that were discovered earlier.
func (s *Source) searchTime(ctx context.Context, micros int64) (at position, failed error) {
	length := s.ledger.length()
	at.entry = uint64(sort.Search(int(length), func(i int) bool {
		e, err := s.ledger.entry(ctx, uint64(i))
		failed = cmp.Or(failed, err)
		return err != nil || e.Discovered+maxClockSkew.Microseconds() >= micros
	}))
	for ; failed == nil && at.entry < length; at.entry++ {
		e, err := s.ledger.entry(ctx, at.entry)
		if err != nil {
			return at, err
		}
		if i := slices.IndexFunc(e.Files, func(f ledgerFile) bool { return f.Modified >= micros }); i >= 0 {
			at.file = uint32(i)
			break
		}
	}
	return at, failed
}

// Bounds implements ingest.Source. The end is one past the last file discovered so far.
func (s *Source) Bounds(ctx context.Context, partition uint32) (earliest, end ingest.Offset, err error) {
	if err := checkPartition(partition); err != nil {
		return "", "", err
	}
	if s.ledger.persistent() {
		err = s.ledger.catchUp(ctx)
	} else {
		err = s.list(ctx)
	}
	return position{}.offset(), position{entry: s.ledger.length()}.offset(), err
}

// Open implements ingest.Source.
func (s *Source) Open(ctx context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	if err := checkPartition(partition); err != nil {
		return nil, err
	}
	p, ok := positionOf(at.Offset)
	if !ok {
		return nil, fmt.Errorf("s3: invalid file offset %x", string(at.Offset))
	}
	return ingest.NewBackgroundReader(func(ctx context.Context, out *ingest.BackgroundReader) error {
		return (&reader{Source: s, out: out, at: p}).run(ctx)
	}), nil
}

// Distance implements ingest.Source. The number of rows in a file is not known until the file is
// read.
func (s *Source) Distance(from, to ingest.Offset) int64 {
	if from == to {
		return 0
	}
	return -1
}

// RetentionMillis implements ingest.Source. The retention of files is unknown.
func (s *Source) RetentionMillis(context.Context) (int64, error) { return -1, nil }

// Close implements ingest.Source.
func (s *Source) Close() error {
	if s.queue != nil {
		s.queue.close()
	}
	return s.store.Close()
}
