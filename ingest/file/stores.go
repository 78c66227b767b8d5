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
	// aheadFiles bounds the small objects that are on their way or wait for their
	// reader.
	aheadFiles = 16
)

// Stores holds the connections to S3 that inputs share, and small objects that
// are read side by side before their turn: one after the other they would take
// a round trip each. It is safe for concurrent use.
type Stores struct {
	opt objstore.Options

	mu    sync.Mutex
	open  map[string]objstore.Store
	ahead map[string]*fetch // by path
}

// fetch is a small object on its way. done is closed when data or err is there,
// taken when a reader has it.
type fetch struct {
	in          Input
	data        []byte
	err         error
	done, taken chan struct{}
	once        sync.Once
}

// NewStores returns stores without connections; Close ends those made later.
func NewStores(opt objstore.Options) *Stores {
	return &Stores{opt: opt, open: map[string]objstore.Store{}, ahead: map[string]*fetch{}}
}

// Close ends the connections.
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

// Ahead begins to read the small objects among inputs, which are opened soon
// and in this order. stop drops what was not opened; it must be called.
func (s *Stores) Ahead(ctx context.Context, inputs []Input) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var small []*fetch
	s.mu.Lock()
	for _, in := range inputs {
		if strings.HasPrefix(in.Path, "s3://") && in.Bytes <= smallBytes && s.ahead[in.Path] == nil {
			f := &fetch{in: in, done: make(chan struct{}), taken: make(chan struct{})}
			s.ahead[in.Path] = f
			small = append(small, f)
		}
	}
	s.mu.Unlock()
	next := make(chan *fetch)
	var readers sync.WaitGroup
	for range min(aheadFiles, len(small)) {
		safego.Daemon(&readers, func() { s.readAhead(ctx, next) })
	}
	safego.Daemon(&readers, func() {
		defer close(next)
		for _, f := range small {
			select {
			case next <- f:
			case <-ctx.Done():
				f.err = ctx.Err()
				close(f.done)
			}
		}
	})
	return func() {
		cancel()
		readers.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, f := range small {
			delete(s.ahead, f.in.Path)
		}
	}
}

// readAhead reads objects and keeps each until its reader comes.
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
	base, key, err := splitURI(in.Path)
	if err != nil {
		return nil, err
	}
	st, err := s.store(ctx, base)
	if err != nil {
		return nil, err
	}
	r, err := st.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data := make([]byte, in.Bytes)
	if _, err := io.ReadFull(r, data); err != nil {
		return nil, endsEarly(err)
	}
	return data, nil
}

// blob returns an object's bytes, those that were read ahead if there are.
func (s *Stores) blob(ctx context.Context, in Input) (blob, error) {
	s.mu.Lock()
	f := s.ahead[in.Path]
	s.mu.Unlock()
	if f != nil {
		select {
		case <-f.done:
			f.once.Do(func() { close(f.taken) })
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if f.err == nil {
			return whole(f.data), nil
		}
		// Whoever began it may have ended; an error of the store comes again.
	}
	base, key, err := splitURI(in.Path)
	if err != nil {
		return nil, err
	}
	st, err := s.store(ctx, base)
	return &object{store: st, key: key, shared: true}, err
}

// whole is a blob that was read whole.
type whole []byte

func (m whole) ReadAt(_ context.Context, p []byte, off int64) error {
	if off < 0 || off > int64(len(m)) || copy(p, m[off:]) < len(p) {
		return io.ErrUnexpectedEOF
	}
	return nil
}

func (m whole) Stream(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m)), nil
}

func (m whole) Close() error { return nil }
