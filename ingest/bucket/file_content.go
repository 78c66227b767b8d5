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
	prefetchFiles = 8
)

// lostFileError reports that a discovered file can no longer be read, e.g. because it was deleted
// or overwritten.
type lostFileError struct{ why string }

func (e *lostFileError) Error() string { return e.why }

// fileContent reads the version of a file that was recorded when the file was discovered. It tracks
// object store errors itself, because a parser cannot distinguish a broken connection from a
// truncated file. A truncated file looks the same to every replica, but a store error does not, so
// a store error must be retried instead of causing rejected records.
type fileContent struct {
	store objstore.Store
	ledgerFile
	ready chan struct{} // closed when fetch returns
	data  []byte        // prefetched content, if the file is small

	mu         sync.Mutex // guards the fields below
	storeErr   error
	unverified bool // true if bytes were read since the file's version was last checked
}

// fetch prefetches the file into c.data, unless it is larger than smallBytes or will not be read.
func (c *fileContent) fetch(ctx context.Context) {
	defer close(c.ready)
	if c.Bytes > smallBytes || c.Overwrites {
		return
	}
	r, err := c.Stream(ctx)
	if err != nil {
		return // the error is saved, and c.check returns it later
	}
	defer r.Close()
	data := make([]byte, c.Bytes)
	if _, err := io.ReadFull(r, data); c.recordRead(err) == nil && c.check(ctx) == nil {
		c.data = data
	}
}

// recordRead notes that the object store was read, so that check must verify the file's version
// again. It saves the first error and returns err.
func (c *fileContent) recordRead(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unverified = true; c.storeErr == nil {
		c.storeErr = err
	}
	return err
}

// check verifies that all bytes read so far belong to the recorded version. It returns a
// *lostFileError if that version is no longer available. Other errors are retryable.
func (c *fileContent) check(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.unverified {
		return c.storeErr
	}
	c.unverified = false
	now, err := c.store.Head(ctx, c.Key)
	const early = " before it was fully read"
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		c.storeErr = c.missing(ctx, c.store.URI(c.Key)+" was deleted"+early)
	case errors.Is(err, objstore.ErrKey):
		c.storeErr = &lostFileError{err.Error()}
	case err == nil && (versionOf(now) != c.Version || now.Bytes != c.Bytes):
		c.storeErr = &lostFileError{c.store.URI(c.Key) + " was overwritten" + early}
	case awsconf.KindOf(c.storeErr) == awsconf.Archived:
		c.storeErr = &lostFileError{c.storeErr.Error()}
	case c.storeErr == nil:
		c.storeErr = err
	}
	return c.storeErr
}

// missing distinguishes a deleted file from a missing bucket, for which Head returns the same
// error.
func (c *fileContent) missing(ctx context.Context, why string) error {
	if err := c.store.List(ctx, c.Key, func(objstore.Info) error { return errStopListing }); err != nil && !errors.Is(err, errStopListing) {
		return err
	}
	return &lostFileError{why}
}

// ReadAt implements file.Content.
func (c *fileContent) ReadAt(ctx context.Context, p []byte, off int64) error {
	switch {
	case off < 0 || off > c.Bytes-int64(len(p)):
		return io.ErrUnexpectedEOF // a corrupt file, not a store error
	case c.data != nil:
		copy(p, c.data[off:])
		return nil
	}
	return c.recordRead(c.store.GetRange(ctx, c.Key, off, p))
}

// Stream implements file.Content.
func (c *fileContent) Stream(ctx context.Context) (io.ReadCloser, error) {
	if c.data != nil {
		return io.NopCloser(bytes.NewReader(c.data)), nil
	}
	r, err := c.store.Get(ctx, c.Key)
	if c.recordRead(err) != nil {
		return nil, err
	}
	return &trackedBody{r, c}, nil
}

// trackedBody wraps a response body and reports read errors to the content that it belongs to.
type trackedBody struct {
	io.ReadCloser
	c *fileContent
}

// Read implements io.Reader.
func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // an EOF within another error is a broken connection
		err = b.c.recordRead(fmt.Errorf("s3:GetObject on %s: %w", b.c.store.URI(b.c.Key), err))
	}
	return n, err
}
