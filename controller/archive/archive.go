// Package archive copies the cluster state to the deep store as periodic snapshots plus journals of
// the commands in between, so that the state survives the loss of every controller. Package state
// replays the commands.
//
// A timeline is the history of one Raft log, and its ID is the cluster ID. Every restore starts a
// new timeline. The objects of a timeline are named after the state that they produce:
//
//	state/<cluster>/<index>-<term>-<time>-<size>-<parent>-<hash>.snapshot   the state at index
//	state/<cluster>/<index>-<term>-<time>-<size>-<parent>-<hash>.journal    the commands after the parent, up to index
//
// The index, the term and the time (in Unix microseconds) identify a log entry; see Position. The
// hash covers the content, the timeline ID, the position and the parent, which is the hash of the
// preceding object. A listing therefore reveals missing and truncated objects, and a restore that
// follows the parents cannot splice two histories.
//
// Several controllers may write at once, so an object can have several children. That is harmless
// as long as they copy the same Raft log. Otherwise the timeline has forked.
//
// Stream credentials and password verifiers are encrypted with a key derived from the cluster
// secret. Everything else is plaintext unless the store encrypts.
package archive

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"path"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	prefix         = "state/"
	snapshotSuffix = ".snapshot"
	journalSuffix  = ".journal"
	nameFormat     = "%016x-%d-%d-%d-%32s-%32s"
	// hashBytes is the length to which the SHA-256 hash of an object is truncated.
	hashBytes = 16
	// noParent is the parent of a timeline's first object.
	noParent = "00000000000000000000000000000000"
)

var (
	// ErrDamaged marks a snapshot or journal that is missing, truncated or corrupt.
	ErrDamaged = errors.New("the archive is damaged")
	// ErrForked marks two histories of one cluster that contradict each other. They arise when the
	// controllers return to older disks, or when a copy of their data directory is started.
	ErrForked = errors.New("the cluster's history has forked")
)

// object is one file of the archive.
type object struct {
	Position
	cluster      string
	snapshot     bool
	bytes        int64 // size when it was written, before encryption
	parent, hash string
	stored       objstore.Info // from the latest listing; zero if the object was written since
}

func (o *object) key() string {
	return prefix + o.cluster + "/" + fmt.Sprintf(nameFormat, o.Index, o.Term, o.micros(), o.bytes, o.parent, o.hash) + o.suffix()
}

func (o *object) suffix() string {
	if o.snapshot {
		return snapshotSuffix
	}
	return journalSuffix
}

// clusterOf returns the cluster that a snapshot or journal belongs to. ok is false for other keys.
func clusterOf(key string) (cluster string, ok bool) {
	cluster, name, _ := strings.Cut(strings.TrimPrefix(key, prefix), "/")
	return cluster, path.Ext(name) == snapshotSuffix || path.Ext(name) == journalSuffix
}

func parseKey(info objstore.Info) (o *object, ok bool) {
	o = &object{snapshot: path.Ext(info.Key) == snapshotSuffix, stored: info}
	o.cluster, _ = clusterOf(info.Key)
	var micros int64
	_, err := fmt.Sscanf(path.Base(info.Key), nameFormat, &o.Index, &o.Term, &micros, &o.bytes, &o.parent, &o.hash)
	if micros != 0 {
		o.Time = time.UnixMicro(micros)
	}
	return o, err == nil && len(o.hash) == 2*hashBytes && o.key() == info.Key
}

// HasSize reports whether a listed object has the size with which it was written. A store that
// accepts unencrypted objects lists the encrypted size of the others.
func HasSize(listed objstore.Info, written int64) bool {
	return listed.Bytes == written || listed.Bytes == crypt.StoredBytes(written)
}

// finishHash returns the hash of o, given a SHA-256 hash that has read the content.
func (o *object) finishHash(content hash.Hash) string {
	fmt.Fprintln(content, o.cluster, o.Index, o.Term, o.micros(), o.snapshot, o.parent)
	return hex.EncodeToString(content.Sum(nil)[:hashBytes])
}

// put compresses the output of write into a temporary file, sets the size and the hash of o, and
// uploads the file.
func (o *object) put(ctx context.Context, store objstore.Store, file vfs.File, write func(io.Writer) error) error {
	content := sha256.New()
	z, err := zstd.NewWriter(io.MultiWriter(file, content), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	if err := errors.Join(write(z), z.Close()); err != nil {
		return err
	}
	if o.bytes, err = file.Size(); err != nil {
		return err
	}
	o.hash = o.finishHash(content)
	return store.Put(ctx, o.key(), io.NewSectionReader(file, 0, o.bytes), o.bytes)
}

// get downloads o, passes its decompressed content to read and then checks the hash, so the caller
// must discard what it has read if get fails. With a nil read, get only verifies the object.
func (o *object) get(ctx context.Context, store objstore.Store, read func(io.Reader) error) (err error) {
	defer func() {
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, segment.ErrCorrupt) {
			err = fmt.Errorf("%w: %s: %w", ErrDamaged, o.key(), err)
		}
	}()
	body, err := store.Get(ctx, o.key())
	if err != nil {
		return err
	}
	defer body.Close()
	content := sha256.New()
	download := &stickyReader{r: io.TeeReader(body, content)}
	in := bufio.NewReader(download)
	// An error from Peek can be ignored, because the next read reports it again.
	if head, _ := in.Peek(16); crypt.Encrypted(head) {
		return fmt.Errorf("%s is encrypted: specify the cluster key with --cluster-key", o.key())
	}
	var readErr error
	if read != nil {
		readErr = decompress(in, read)
	}
	// Check the hash even if read has failed, to tell damage from an unsupported format.
	if _, err := io.Copy(io.Discard, download); err != nil {
		return err
	}
	if o.finishHash(content) != o.hash {
		return fmt.Errorf("%w: the content of %s does not match its hash", ErrDamaged, o.key())
	}
	if readErr != nil {
		return fmt.Errorf("%s: %w", o.key(), readErr)
	}
	return nil
}

func decompress(in io.Reader, read func(io.Reader) error) error {
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	return read(z)
}

// stickyReader repeats its first error, so that an interrupted download is not mistaken for a
// truncated object.
type stickyReader struct {
	r   io.Reader
	err error
}

// Read implements io.Reader.
func (s *stickyReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}
