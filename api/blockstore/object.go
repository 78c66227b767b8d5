// Package blockstore keeps blocks of written rows in the deep store until their segments are there.
// It implements the cluster's durability rule: a commit refers only to bytes that are in the Raft
// log or in the deep store. docs/operations/durability.md describes the rule.
//
// Brokers and feeders add blocks to an Uploader and wait for the upload before they commit. Servers
// read the blocks with a Reader. The leader deletes the objects that nothing refers to any more.
//
// A block object holds blocks of any tables and buckets. clusterstate.BlockObject defines its key.
// Each block is stored as
//
//	4  table ID, little-endian
//	4  n, little-endian
//	n  the block, encrypted if its table has a key of its own
//
// A pb.WriteBlock records the offset, size and checksum of those n bytes, so an object needs no
// index. The headers serve erasure, which must also find the blocks that were never committed.
//
// Lock order: the mutexes of this package are never nested, and none is held during a request.
package blockstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// HeaderBytes is the size of the header that precedes each block in an object.
	HeaderBytes = 8
	// MaxBlockBytes limits the encoded rows of one block, which writers and readers hold in memory.
	MaxBlockBytes = 64 << 20
	// maxStoredBytes leaves room for encryption.
	maxStoredBytes = MaxBlockBytes + 4<<10
	// fullBytes is the size from which an object accepts no more blocks.
	fullBytes = 8 << 20
)

// Object is a block object that is being assembled. It is not safe for concurrent use.
type Object struct {
	Key  string
	data []byte
}

// NewObject returns an empty object. index is the log index of the caller's cluster state.
func NewObject(cluster string, index uint64) *Object {
	return &Object{Key: clusterstate.BlockObject{Cluster: cluster, Index: index, Name: rand.Text()}.Key()}
}

// Encrypt returns a block's data as an object stores it. tableKey is the name of the table's own
// encryption key, or "". The deep store encrypts every object with the cluster key in addition.
func Encrypt(ctx context.Context, keys *keyring.Ring, tableKey string, b *pb.WriteBlock, data []byte) ([]byte, error) {
	if tableKey == "" {
		return data, nil
	}
	return crypt.EncryptMessage(ctx, keys, tableKey, data, []byte(b.Id))
}

// Add appends stored, a result of Encrypt, and records its location and checksum in b.
func (o *Object) Add(b *pb.WriteBlock, stored []byte) {
	o.data = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(o.data, b.TableId), uint32(len(stored)))
	b.Location = &pb.BlockLocation{Object: o.Key, Offset: uint64(len(o.data)), Bytes: uint64(len(stored)), Crc: crc32c.Sum(stored)}
	o.data = append(o.data, stored...)
}

// Full reports whether further blocks should go to another object.
func (o *Object) Full() bool { return len(o.data) >= fullBytes }

// Put uploads the object. It may be repeated.
func (o *Object) Put(ctx context.Context, store objstore.Store) error {
	return store.Put(ctx, o.Key, bytes.NewReader(o.data), int64(len(o.data)))
}

// Erase overwrites with zeros the blocks of an object that keep rejects, and deletes the object if
// that is all of them. The other blocks stay at their offsets, so commits, open transactions and
// archived states that refer to them remain valid. A missing object is not an error.
func Erase(ctx context.Context, store objstore.Store, key string, keep func(table uint32, offset uint64) bool) error {
	data, err := download(ctx, store, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	kept, changed := false, false
	for rest := data; len(rest) > 0; {
		if len(rest) < HeaderBytes || int(binary.LittleEndian.Uint32(rest[4:])) > len(rest)-HeaderBytes {
			return segment.Corruptf("%s has a damaged block header at offset %d", store.URI(key), len(data)-len(rest))
		}
		table, block := binary.LittleEndian.Uint32(rest), rest[HeaderBytes:][:binary.LittleEndian.Uint32(rest[4:])]
		if keep(table, uint64(len(data)-len(rest)+HeaderBytes)) {
			kept = true
		} else if bytes.Count(block, []byte{0}) < len(block) {
			clear(block)
			changed = true
		}
		rest = rest[HeaderBytes+len(block):]
	}
	switch {
	case !kept:
		return store.Delete(ctx, key)
	case changed:
		return (&Object{Key: key, data: data}).Put(ctx, store)
	}
	return nil
}

func download(ctx context.Context, store objstore.Store, key string) ([]byte, error) {
	body, err := store.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	var data bytes.Buffer
	if _, err := data.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("could not read %s: %w", store.URI(key), err)
	}
	return data.Bytes(), nil
}

// A process can reach a store that is not the cluster's, such as a directory that is not mounted.
// Its commits would refer to objects that no server can read. The leader therefore marks the
// cluster's deep store, and nothing is uploaded to a store without that marker.

func markerKey(cluster string) string { return "clusters/" + cluster }

// Mark marks store as the deep store of a cluster. It writes only if the marker is missing.
func Mark(ctx context.Context, store objstore.Store, cluster string) error {
	_, err := store.Head(ctx, markerKey(cluster))
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, segment.ErrCorrupt) {
		err = store.Put(ctx, markerKey(cluster), strings.NewReader(cluster), int64(len(cluster)))
	}
	return err
}

// CheckMarked fails unless store is the deep store of a cluster. The error is transient, because a
// new cluster may be about to write its marker.
func CheckMarked(ctx context.Context, store objstore.Store, cluster string) error {
	_, err := store.Head(ctx, markerKey(cluster))
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("%s does not exist: this process must be able to reach the same deep store as the controllers", store.URI(markerKey(cluster)))
	}
	return err
}
