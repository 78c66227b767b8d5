package crypt

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

// Rule chooses a new file's form and key ("" for the cluster key). It must be safe for concurrent
// use.
type Rule func(name string) (form Form, key string)

// FS returns a file system that encrypts new files according to rule, and reads both encrypted and
// plaintext files. It returns vfs.ErrLocked if a key is unavailable and segment.ErrCorrupt for
// corruption. Open files stay usable if their key is revoked.
func FS(ring *keyring.Ring, inner vfs.FS, rule Rule) vfs.FS {
	if ring == nil {
		return inner
	}
	return &fileSystem{inner, ring, rule}
}

// Temporary returns a file system for temporary files, encrypted with a key that exists only in
// memory.
func Temporary(ring *keyring.Ring, inner vfs.FS, form Form) vfs.FS {
	if ring == nil {
		return inner
	}
	secret := make(ephemeralKey, keyring.SecretBytes)
	rand.Read(secret) // crypto/rand.Read never fails
	return &fileSystem{inner, secret, func(string) (Form, string) { return form, "" }}
}

// ephemeralKey is the encryption key of temporary files. It exists only in memory, so it is not
// wrapped by a master key.
type ephemeralKey []byte

// Current implements keys.
func (k ephemeralKey) Current(context.Context, string) (*keyring.DataKey, error) {
	return &keyring.DataKey{Secret: k}, nil
}

// Open implements keys.
func (k ephemeralKey) Open(context.Context, string, []byte) ([]byte, error) { return k, nil }

// fileSystem is a vfs.FS that encrypts files. The methods of vfs.FS take no context, so it fetches
// keys with a background context and relies on the key ring's timeout.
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
	// Fetch the key before creating the file, so that a key failure does not truncate an existing
	// file.
	h, aead, err := newHeader(context.Background(), s.keys, key, form)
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
	if form == WriteOnce {
		return &writeOnceFile{File: f, w: &writer{to: f, aead: aead}}, nil
	}
	return &appendableFile{File: f, aead: aead, starts: []int64{0}}, nil
}

// readHeader returns a file's header and on-disk size. The form is Clear without a header. A file
// with a torn header counts as empty.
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
		f.Close() // nothing was written, so the error can be ignored
		return s.Create(name)
	}
	return s.wrap(name, f)
}

// wrap returns the plaintext view of f, and closes f on error.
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
		return &writeOnceFile{File: f, w: &writer{err: errFinished}}, nil
	case h.form == Clear:
		return f, nil
	}
	aead, err := h.open(context.Background(), s.keys)
	if err != nil {
		return nil, err
	}
	if h.form == Appendable {
		return openAppendable(f, aead, stored)
	}
	size, err := plainBytes(stored)
	if err == nil && size == 0 {
		// Verify the authentication tag of an empty file now, because no later read would.
		_, err = io.ReadAll(&reader{from: io.NewSectionReader(f, headerBytes, tagBytes), aead: aead})
	}
	return &writeOnceFile{File: f, w: &writer{aead: aead, size: size, err: errFinished}}, err
}

// Stat implements vfs.FS. For an unreadable file it reports the on-disk size.
func (s *fileSystem) Stat(name string) (vfs.Info, error) {
	info, err := s.FS.Stat(name)
	if err != nil || info.Dir {
		return info, err
	}
	h, stored, err := s.header(name)
	switch {
	case err != nil && !errors.Is(err, segment.ErrCorrupt):
		return vfs.Info{}, err
	case h.form == WriteOnce: // the size can be computed without the key
		if size, err := plainBytes(stored); err == nil {
			info.Size = size
		}
	case h.form == Appendable:
		if f, err := s.Open(name); err == nil {
			info.Size, _ = f.Size() // cannot fail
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

// Outdated reports whether a file needs re-encryption because it is plaintext or uses another key
// than the Rule selects.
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

type writeOnceFile struct {
	vfs.File
	w *writer
}

// Write implements vfs.File.
func (f *writeOnceFile) Write(p []byte) (int, error) { return f.w.Write(p) }

// Size implements vfs.File.
func (f *writeOnceFile) Size() (int64, error) { return f.w.size, nil }

// ReadAt implements vfs.File.
func (f *writeOnceFile) ReadAt(p []byte, off int64) (int, error) {
	if !errors.Is(f.w.err, errFinished) {
		return 0, errors.New("cannot read an encrypted file that is still being written")
	}
	return chunkCipher{f.w.aead, f.w.size}.readAt(f.File, p, off)
}

// Truncate implements vfs.File.
func (f *writeOnceFile) Truncate(int64) error { return errors.ErrUnsupported }

// Sync implements vfs.File. It first writes the final encrypted chunk, so nothing can be appended
// afterwards.
func (f *writeOnceFile) Sync() error {
	if err := f.w.Close(); err != nil {
		return err
	}
	return f.File.Sync()
}

// Close implements vfs.File.
func (f *writeOnceFile) Close() error { return errors.Join(f.w.Close(), f.File.Close()) }
