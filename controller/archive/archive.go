// Package archive keeps the cluster's state in the deep store: a snapshot now and
// then, and journals of the commands since. Together they give the state again when
// every controller is gone. It knows commands only as what package state replays,
// and decides nothing about the cluster.
//
// Below state/<cluster>/ an object is named by the index of the state that it leads
// to:
//
//	<index>_<term>@<time>.snapshot        the state
//	<index>-<after>_<term>@<time>.journal the commands behind the state of an earlier index
//
// The term is the Raft term of the log entry at the index, and the time is the recovery point of
// the state in Unix microseconds. Older releases omit both, and ignore them when they parse a key.
//
// All writers write what the same log says, so that it does not matter who wrote an
// object, or whether two did. Secrets of streams and what checks passwords are sealed
// with a key made of the cluster secret; all else can be read by whoever reads the segments, unless the store encrypts.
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

	"github.com/alluviumdb/alluvium/internal/crypt"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

const (
	prefix         = "state/"
	snapshotSuffix = ".snapshot"
	journalSuffix  = ".journal"
)

// ErrOther is returned when the deep store has a later state of the cluster than
// the log: another cluster of the same id writes there, as a copy of a data folder
// does.
var ErrOther = errors.New("the deep store has a newer cluster state than the controllers")

// object is one file of the archive.
type object struct {
	key       string
	after, to uint64    // after is 0 for a snapshot
	term      uint64    // 0 if unknown
	time      time.Time // zero if unknown
	snapshot  bool
	bytes     int64
}

func snapshotKey(cluster string, index, term uint64, at time.Time) string {
	return fmt.Sprintf("%s%s/%016x%s%s", prefix, cluster, index, stamp(term, at), snapshotSuffix)
}

func journalKey(cluster string, after, to, term uint64, at time.Time) string {
	return fmt.Sprintf("%s%s/%016x-%016x%s%s", prefix, cluster, to, after, stamp(term, at), journalSuffix)
}

// stamp returns the optional part of a key.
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

// list returns the objects of a cluster by index.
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

// chain returns the newest snapshot with the journals that continue it, and the
// index that they lead to; nil when there is no snapshot.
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

// put writes an object in compressed form by way of a file.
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

// get reads an object.
func get(ctx context.Context, store objstore.Store, key string, read func(io.Reader) error) error {
	r, err := store.Get(ctx, key)
	if err != nil {
		return err
	}
	defer r.Close()
	in := bufio.NewReader(r)
	if head, _ := in.Peek(16); crypt.Encrypted(head) { // an error comes again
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
