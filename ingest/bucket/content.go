package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

const (
	// smallBytes is the largest file size that is prefetched into memory.
	smallBytes = 4 << 20
	// prefetchFiles is the number of concurrent prefetches. It hides the two round trips per file.
	aheadFiles = 8
)

// lostFileError reports that a file in the ledger is permanently unreadable.
type goneError struct{ why string }

func (e *goneError) Error() string { return e.why }

// content reads the version of a file that the ledger recorded. It tracks store errors because a
// parser cannot distinguish a broken connection from a truncated file. Only truncation is seen by
// every replica, so a store error must be retried and must not reject records.
type content struct {
	store objstore.Store
	found
	ready chan struct{} // closed when fetch returns
	data  []byte        // of a small file

	mu     sync.Mutex // guards the fields below
	fault  error
	unsure bool // read since the last version check
}

// fetch reads a small file.
func (c *content) fetch(ctx context.Context) {
	defer close(c.ready)
	if c.Bytes > smallBytes {
		return
	}
	r, err := c.Stream(ctx)
	if err != nil {
		return // reported by check
	}
	defer r.Close()
	data := make([]byte, c.Bytes)
	if _, err := io.ReadFull(r, data); c.asked(err) == nil && c.check(ctx) == nil {
		c.data = data
	}
}

// recordRead marks the content as unverified, saves the first error, and returns err.
func (c *content) asked(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsure = true; c.fault == nil {
		c.fault = err
	}
	return err
}

// check verifies that all bytes read so far belong to the recorded version. It returns a
// *lostFileError if that version is no longer available. Other errors are retryable.
func (c *content) check(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.unsure {
		return c.fault
	}
	c.unsure = false
	now, err := c.store.Head(ctx, c.Key)
	const early = " before it was fully read"
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		c.fault = c.missing(ctx, c.store.URI(c.Key)+" was deleted"+early)
	case errors.Is(err, objstore.ErrKey):
		c.fault = &goneError{err.Error()}
	case err == nil && (versionOf(now) != c.Version || now.Bytes != c.Bytes):
		c.fault = &goneError{c.store.URI(c.Key) + " was overwritten" + early}
	case awsconf.KindOf(c.fault) == awsconf.Archived:
		c.fault = &goneError{c.fault.Error()}
	case c.fault == nil:
		c.fault = err
	}
	return c.fault
}

// missing distinguishes a deleted file from a missing bucket, for which Head returns the same
// error.
func (c *content) missing(ctx context.Context, why string) error {
	if err := c.store.List(ctx, c.Key, func(objstore.Info) error { return errEnough }); err != nil && !errors.Is(err, errEnough) {
		return err
	}
	return &goneError{why}
}

// ReadAt implements file.Content.
func (c *content) ReadAt(ctx context.Context, p []byte, off int64) error {
	switch {
	case off < 0 || off > c.Bytes-int64(len(p)):
		return io.ErrUnexpectedEOF // a corrupt file, not a store error
	case c.data != nil:
		copy(p, c.data[off:])
		return nil
	}
	return c.asked(c.store.GetRange(ctx, c.Key, off, p))
}

// Stream implements file.Content.
func (c *content) Stream(ctx context.Context) (io.ReadCloser, error) {
	if c.data != nil {
		return io.NopCloser(bytes.NewReader(c.data)), nil
	}
	r, err := c.store.Get(ctx, c.Key)
	if c.asked(err) != nil {
		return nil, err
	}
	return &watched{r, c}, nil
}

// trackedBody is a response body that records read errors in its content.
type watched struct {
	io.ReadCloser
	c *content
}

// Read implements io.Reader.
func (w *watched) Read(p []byte) (int, error) {
	n, err := w.ReadCloser.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // an EOF within another error is a broken connection
		err = w.c.asked(fmt.Errorf("s3:GetObject on %s: %w", w.c.store.URI(w.c.Key), err))
	}
	return n, err
}
