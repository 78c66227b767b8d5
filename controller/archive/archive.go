// Package archive copies the cluster state to the deep store as periodic snapshots plus journals of
// the commands in between, so that the state survives the loss of every controller. Package state
// replays the commands.
//
// Objects under state/<cluster>/ are named after the log index of the state that they produce:
//
//	<index>_<term>@<time>.snapshot          the state at index
//	<index>-<after>_<term>@<time>.journal   the commands in (after, index]
//
// The term is the Raft term of the log entry at the index, and the time is the recovery point of
// the state in Unix microseconds. Each is omitted if the writer does not know it.
//
// Every writer copies the same Raft log, so concurrent writers are harmless. Stream credentials and
// password verifiers are encrypted with a key derived from the cluster secret. Everything else is
// plaintext unless the store encrypts.
package archive

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/crypt"
)

const (
	prefix         = "state/"
	snapshotSuffix = ".snapshot"
	journalSuffix  = ".journal"
)

// ErrArchiveAhead is returned when the archive is newer than the Raft log, for example because a
// copy of the data directory is running under the same cluster ID.
var ErrArchiveAhead = errors.New("the deep store has a newer cluster state than the controllers")

// object is one file of the archive.
type object struct {
	key       string
	after, to uint64    // covers the log indexes in (after, to]; after is 0 for a snapshot
	term      uint64    // Raft term of the last log entry covered; 0 if unknown
	time      time.Time // recovery point (see TimeOf); zero if unknown
	snapshot  bool
	bytes     int64
}

func snapshotKey(cluster string, index, term uint64, at time.Time) string {
	return fmt.Sprintf("%s%s/%016x%s%s", prefix, cluster, index, stamp(term, at), snapshotSuffix)
}

func journalKey(cluster string, after, to, term uint64, at time.Time) string {
	return fmt.Sprintf("%s%s/%016x-%016x%s%s", prefix, cluster, to, after, stamp(term, at), journalSuffix)
}

// stamp returns the "_<term>@<time>" part of an object key, omitting zero values.
func stamp(term uint64, at time.Time) (text string) {
	if term != 0 {
		text = "_" + strconv.FormatUint(term, 10)
	}
	if !at.IsZero() {
		text += "@" + strconv.FormatInt(at.UnixMicro(), 10)
	}
	return text
}

func parseKey(info objstore.Info) (o object, ok bool) {
	o = object{key: info.Key, bytes: info.Bytes}
	name := path.Base(info.Key)
	head, suffix, _ := strings.Cut(strings.TrimSuffix(name, path.Ext(name)), "@")
	_, digits, _ := strings.Cut(head, "_")
	if term, err := strconv.ParseUint(digits, 10, 64); err == nil {
		o.term = term
	}
	if micros, err := strconv.ParseInt(suffix, 10, 64); err == nil {
		o.time = time.UnixMicro(micros)
	}
	if text, is := strings.CutSuffix(name, snapshotSuffix); is {
		o.snapshot = true
		n, err := fmt.Sscanf(text, "%016x", &o.to)
		return o, err == nil && n == 1
	}
	text, is := strings.CutSuffix(name, journalSuffix)
	n, err := fmt.Sscanf(text, "%016x-%016x", &o.to, &o.after)
	return o, is && err == nil && n == 2
}

// list returns the objects of a cluster, sorted by index.
func list(ctx context.Context, store objstore.Store, cluster string) ([]object, error) {
	var out []object
	err := store.List(ctx, prefix+cluster+"/", func(info objstore.Info) error {
		if o, ok := parseKey(info); ok {
			out = append(out, o)
		}
		return nil
	})
	slices.SortFunc(out, func(a, b object) int { return cmp.Or(cmp.Compare(a.to, b.to), cmp.Compare(a.after, b.after)) })
	return out, err
}

// chain selects the objects needed to restore the latest state: the newest snapshot and the
// consecutive journals that follow it. It also returns the last log index that they cover. It
// returns nil if there is no snapshot.
func chain(objects []object) (out []object, reached uint64) {
	for i := len(objects) - 1; i >= 0 && out == nil; i-- {
		if objects[i].snapshot {
			out, reached = []object{objects[i]}, objects[i].to
		}
	}
	for _, o := range objects {
		if out != nil && !o.snapshot && o.after <= reached && o.to > reached {
			out, reached = append(out, o), o.to
		}
	}
	return out, reached
}

// put compresses the output of write into a temporary file, uploads it and returns its size.
func put(ctx context.Context, store objstore.Store, key string, file vfs.File, write func(io.Writer) error) (int64, error) {
	z, err := zstd.NewWriter(file, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return 0, err
	}
	if err := errors.Join(write(z), z.Close()); err != nil {
		return 0, err
	}
	size, err := file.Size()
	if err != nil {
		return 0, err
	}
	return size, store.Put(ctx, key, io.NewSectionReader(file, 0, size), size)
}

// get downloads an object and passes its decompressed content to read.
func get(ctx context.Context, store objstore.Store, key string, read func(io.Reader) error) error {
	r, err := store.Get(ctx, key)
	if err != nil {
		return err
	}
	defer r.Close()
	in := bufio.NewReader(r)
	// An error from Peek can be ignored, because the next read reports it again.
	if head, _ := in.Peek(16); crypt.Encrypted(head) {
		return fmt.Errorf("%s is encrypted: specify the cluster key with --cluster-key", key)
	}
	z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	if err := read(z); err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	return nil
}
