package file

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
)

const (
	// smallBytes is the size up to which an object is read by one request.
	smallBytes = 4 << 20
	// prefetchFiles limits the prefetched objects that are in flight or not yet opened.
	prefetchFiles = 16
)

// Stores shares S3 clients between inputs and prefetches small objects concurrently to hide their
// latency. It is safe for concurrent use.
type Stores struct {
	opt    objstore.Options
	remote RangeOpener // if set, replaces the S3 clients and the local file system

	mu         sync.Mutex
	open       map[string]objstore.Store
	prefetched map[string]*fetch // running and completed prefetches, by object path
}

// fetch is one prefetch. done is closed when data or err is set, and taken when a reader has opened
// the object.
type fetch struct {
	in          Input
	data        []byte
	err         error
	done, taken chan struct{}
	once        sync.Once
}

// NewStores returns a Stores that connects lazily. The caller must close it.
func NewStores(opt objstore.Options) *Stores {
	return &Stores{opt: opt, open: map[string]objstore.Store{}, prefetched: map[string]*fetch{}}
}

// Close closes all clients.
func (s *Stores) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, st := range s.open {
		errs = append(errs, st.Close())
	}
	clear(s.open)
	return errors.Join(errs...)
}

func (s *Stores) store(ctx context.Context, base string) (objstore.Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.open[base]; st != nil {
		return st, nil
	}
	st, err := objstore.Open(ctx, base, s.opt)
	if err == nil {
		s.open[base] = st
	}
	return st, err
}

// Prefetch starts reading the small S3 objects among inputs, which the caller should open in the
// same order. The caller must call stop to release them.
func (s *Stores) Prefetch(ctx context.Context, inputs []Input) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var small []*fetch
	next := make(chan *fetch, len(inputs))
	s.mu.Lock()
	for _, in := range inputs {
		if strings.HasPrefix(in.Path, "s3://") && in.Bytes <= smallBytes && s.prefetched[in.Path] == nil {
			f := &fetch{in: in, done: make(chan struct{}), taken: make(chan struct{})}
			s.prefetched[in.Path] = f
			small = append(small, f)
			next <- f
		}
	}
	s.mu.Unlock()
	close(next)
	var readers sync.WaitGroup
	for range min(prefetchFiles, len(small)) {
		safego.Daemon(&readers, func() { s.readAhead(ctx, next) })
	}
	return func() {
		cancel()
		readers.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, f := range small {
			delete(s.prefetched, f.in.Path)
		}
	}
}

// readAhead is a prefetch worker. It waits until each object is opened before it fetches the next.
func (s *Stores) readAhead(ctx context.Context, next <-chan *fetch) {
	for f := range next {
		f.err = safego.Call(func() (err error) {
			f.data, err = s.read(ctx, f.in)
			return err
		})
		close(f.done)
		select {
		case <-f.taken:
		case <-ctx.Done():
		}
	}
}

func (s *Stores) read(ctx context.Context, in Input) ([]byte, error) {
	b, err := s.openDirect(ctx, in)
	if err != nil {
		return nil, err
	}
	r, err := b.Stream(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data := make([]byte, in.Bytes)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, unexpectedEOF(err)
	}
	return data, nil
}

// content opens an object, using the prefetched bytes if available.
func (s *Stores) content(ctx context.Context, in Input) (Content, error) {
	s.mu.Lock()
	f := s.prefetched[in.Path]
	s.mu.Unlock()
	if f != nil {
		select {
		case <-f.done:
			f.once.Do(func() { close(f.taken) })
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if f.err == nil {
			return memoryBlob(f.data), nil
		}
		// The prefetch failed, possibly just because it was canceled. Fall back to a direct read,
		// which reports any real error again.
	}
	return s.openDirect(ctx, in)
}

// openDirect opens an input without using prefetched bytes.
func (s *Stores) openDirect(ctx context.Context, in Input) (Content, error) {
	if s.remote != nil {
		return remoteBlob{in.Path, s.remote}, nil
	}
	base, key, err := splitURI(in.Path)
	if err != nil {
		return nil, err
	}
	st, err := s.store(ctx, base)
	return &s3Object{store: st, key: key}, err
}

// memoryBlob is an in-memory blob.
type memoryBlob []byte

func (m memoryBlob) ReadAt(_ context.Context, p []byte, off int64) error {
	if off < 0 || off > int64(len(m)) || copy(p, m[off:]) < len(p) {
		return io.ErrUnexpectedEOF
	}
	return nil
}

func (m memoryBlob) Stream(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m)), nil
}
