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
	// smallBytes is the size up to which a file is read whole, before its turn.
	smallBytes = 4 << 20
	// aheadFiles is how many of them are: one after the other they would take two round trips each.
	aheadFiles = 8
)

// goneError tells that a file of the ledger cannot be had any more.
type goneError struct{ why string }

func (e *goneError) Error() string { return e.why }

// content is the bytes of a file as it was found. It remembers faults of the store: a parser takes
// a connection that broke for a file that ends early, and only the latter is the same for all who read it.
type content struct {
	store objstore.Store
	found
	ready chan struct{} // closed when data is there, or will not be
	data  []byte        // of a small file

	mu     sync.Mutex // guards the fields below
	fault  error
	unsure bool // bytes were asked for since the version was compared
}

// fetch reads a small file.
func (c *content) fetch(ctx context.Context) {
	defer close(c.ready)
	if c.Bytes > smallBytes {
		return
	}
	r, err := c.Stream(ctx)
	if err != nil {
		return // check tells
	}
	defer r.Close()
	data := make([]byte, c.Bytes)
	if _, err := io.ReadFull(r, data); c.asked(err) == nil && c.check(ctx) == nil {
		c.data = data
	}
}

// asked notes how a request went.
func (c *content) asked(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsure = true; c.fault == nil {
		c.fault = err
	}
	return err
}

// check tells whether all that was read so far is of the file that was found. The error is a
// *goneError if that file is no more, and any other one for a fault that may pass.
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

// missing tells a file that is gone from a bucket that is: Head answers both alike.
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
		return io.ErrUnexpectedEOF // the file's own fault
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

// watched is an answer whose faults are noted.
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
