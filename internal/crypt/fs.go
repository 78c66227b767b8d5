package crypt

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"

	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Rule tells the form of a new file and its key, "" for that of the cluster. It is safe for concurrent use.
type Rule func(name string) (form Form, key string)

// FS returns a file system that encrypts new files as a rule says, and reads files as their headers say; those in clear
// too. Errors are a vfs.ErrLocked while the key of a file is away, and of class segment.ErrCorrupt for its damage.
// What is open stays so whatever becomes of its key.
func FS(ring *keyring.Ring, inner vfs.FS, rule Rule) vfs.FS {
	if ring == nil {
		return inner
	}
	return &fileSystem{inner, ring, rule}
}

// Temporary returns a file system for files that nobody reads after this process. They are encrypted by
// a key that is nowhere but in its memory.
func Temporary(ring *keyring.Ring, inner vfs.FS, form Form) vfs.FS {
	if ring == nil {
		return inner
	}
	secret := make(passing, keyring.SecretBytes)
	rand.Read(secret) // it never fails
	return &fileSystem{inner, secret, func(string) (Form, string) { return form, "" }}
}

// passing is a data key that no key wraps.
type passing []byte

// Current implements keys.
func (p passing) Current(context.Context, string) (*keyring.DataKey, error) {
	return &keyring.DataKey{Secret: p}, nil
}

// Open implements keys.
func (p passing) Open(context.Context, string, []byte) ([]byte, error) { return p, nil }

// fileSystem asks for keys without a context, which files do not have. The ring bounds the time.
type fileSystem struct {
	vfs.FS
	keys keys
	rule Rule
}

var _ vfs.SparseFS = (*fileSystem)(nil)

func pathError(op, name string, err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// Create implements vfs.FS.
func (s *fileSystem) Create(name string) (vfs.File, error) {
	form, key := s.rule(name)
	if form == Clear {
		return s.FS.Create(name)
	}
	h, aead, err := begin(context.Background(), s.keys, key, form) // first: without a key nothing is cut
	if err != nil {
		return nil, pathError("create", name, err)
	}
	f, err := s.FS.Create(name)
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(h.padded()); err != nil {
		return nil, errors.Join(err, f.Close(), s.FS.Remove(name))
	}
	if form == Whole {
		return &wholeFile{File: f, w: &writer{to: f, aead: aead}}, nil
	}
	return &growing{File: f, aead: aead, starts: []int64{0}}, nil
}

// readHeader returns the header of a file and the size that is stored; the form is Clear if there is none. A file whose
// header is torn was being made: it is empty.
func readHeader(f vfs.File) (h header, stored int64, err error) {
	if stored, err = f.Size(); err != nil {
		return h, 0, err
	}
	b := make([]byte, min(stored, headerBytes))
	switch err := readFull(f, b, 0); {
	case err != nil || !Encrypted(b):
		return h, stored, err
	case stored < headerBytes:
		return h, 0, nil
	}
	h, err = parsePadded(b)
	return h, stored, err
}

// Open implements vfs.FS.
func (s *fileSystem) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return s.wrap(name, f)
}

// OpenReadWrite implements vfs.FS.
func (s *fileSystem) OpenReadWrite(name string) (vfs.File, error) {
	f, err := s.FS.OpenReadWrite(name)
	if err != nil {
		return nil, err
	}
	if _, stored, err := readHeader(f); err == nil && stored == 0 {
		f.Close() // nothing was written
		return s.Create(name)
	}
	return s.wrap(name, f)
}

// wrap returns the file that an open one stands for, and closes it on an error.
func (s *fileSystem) wrap(name string, f vfs.File) (out vfs.File, err error) {
	defer func() {
		if err != nil {
			f.Close() // the first error is the one that matters
			out, err = nil, pathError("open", name, err)
		}
	}()
	h, stored, err := readHeader(f)
	switch {
	case err != nil:
		return nil, err
	case stored == 0:
		return &wholeFile{File: f, w: &writer{err: errFinished}}, nil
	case h.form == Clear:
		return f, nil
	}
	aead, err := h.open(context.Background(), s.keys)
	if err != nil {
		return nil, err
	}
	if h.form == Growing {
		return openGrowing(f, aead, stored)
	}
	size, err := plainBytes(stored)
	if err == nil && size == 0 { // no read would prove it
		_, err = io.ReadAll(&reader{from: io.NewSectionReader(f, headerBytes, tagBytes), aead: aead})
	}
	return &wholeFile{File: f, w: &writer{aead: aead, size: size, err: errFinished}}, err
}

// Stat implements vfs.FS. Of a file that cannot be read it tells the size that is stored.
func (s *fileSystem) Stat(name string) (vfs.Info, error) {
	info, err := s.FS.Stat(name)
	if err != nil || info.Dir {
		return info, err
	}
	h, stored, err := s.header(name)
	switch {
	case err != nil && !errors.Is(err, segment.ErrCorrupt):
		return vfs.Info{}, err
	case h.form == Whole: // it needs no key
		if size, err := plainBytes(stored); err == nil {
			info.Size = size
		}
	case h.form == Growing:
		if f, err := s.Open(name); err == nil {
			info.Size, _ = f.Size() // it is known
			f.Close()
		}
	}
	return info, nil
}

func (s *fileSystem) header(name string) (header, int64, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return header{}, 0, err
	}
	defer f.Close()
	return readHeader(f)
}

// Outdated tells whether a file is in clear or under another key than a new one of its name would be.
func Outdated(fsys vfs.FS, ring *keyring.Ring, name string) (bool, error) {
	s, ok := fsys.(*fileSystem)
	if !ok {
		return false, nil
	}
	h, _, err := s.header(name)
	form, key := s.rule(name)
	if key == "" {
		key = ring.ClusterKey()
	}
	return err == nil && form != Clear && h.key != key, err
}

// Map implements vfs.FS.
func (s *fileSystem) Map(name string) (*vfs.Mapping, error) {
	data, err := vfs.ReadFile(s, name)
	if err != nil {
		return nil, pathError("read", name, err)
	}
	return vfs.NewMapping(data, nil), nil
}

// MapSparse implements vfs.SparseFS.
func (s *fileSystem) MapSparse(name string) (*vfs.Mapping, error) {
	stored, err := s.FS.Map(name)
	if err != nil {
		return nil, err
	}
	m, err := s.sparse(stored)
	if err != nil || m == nil {
		_ = stored.Unmap() // the first error is the one that matters
	}
	if err == nil && m == nil {
		return s.Map(name)
	}
	return m, pathError("map", name, err)
}

// wholeFile is a whole file that is written, or was.
type wholeFile struct {
	vfs.File
	w *writer
}

// Write implements vfs.File.
func (f *wholeFile) Write(p []byte) (int, error) { return f.w.Write(p) }

// Size implements vfs.File.
func (f *wholeFile) Size() (int64, error) { return f.w.size, nil }

// ReadAt implements vfs.File.
func (f *wholeFile) ReadAt(p []byte, off int64) (int, error) {
	if !errors.Is(f.w.err, errFinished) {
		return 0, errors.New("cannot read an encrypted file before it is finished")
	}
	return whole{f.w.aead, f.w.size}.readAt(f.File, p, off)
}

// Truncate implements vfs.File.
func (f *wholeFile) Truncate(int64) error { return errors.ErrUnsupported }

// Sync implements vfs.File, and finishes the file.
func (f *wholeFile) Sync() error {
	if err := f.w.Close(); err != nil {
		return err
	}
	return f.File.Sync()
}

// Close implements vfs.File.
func (f *wholeFile) Close() error { return errors.Join(f.w.Close(), f.File.Close()) }
