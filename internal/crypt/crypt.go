// Package crypt encrypts what a process keeps, at the three places through which all of it goes: its file system (FS),
// the deep store (Store), and the log of the controllers (Box). It knows bytes and the names of keys; it does not know
// what the bytes are. With a nil ring each of them is what it was given, so that who does not encrypt pays nothing.
//
// All that is encrypted begins with a header, little-endian:
//
//	 0   7  magic "\x00ALVENC"
//	 7   1  form of what follows
//	 8  32  salt, random
//	40   2  length of the name of the key
//	42   2  length of the wrapped data key
//	44      name, wrapped data key
//	     4  CRC32C of all before it
//	        zeros up to 1,024 bytes, but for a message
//
// What follows is encrypted by AES-256-GCM with a key of its own: HKDF-SHA-256 of the data key, the salt and the header.
// The CRC only tells damage from a key that is away.
//
// A whole file is written once. It is chunks of 16 KiB, each followed by its tag, with their number as the nonce.
// The last one is shorter, if need be empty, so that a file which was cut is found out.
//
// A growing file may be read, and its writer killed, after any write. It is records of at most 16 KiB: their length in
// four bytes, a random nonce, the bytes, the tag. Each is bound to its offset. Nothing that was written is written again.
//
// A message is a random nonce, the bytes, the tag.
package crypt

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Form is how a file is laid out.
type Form byte

// The forms of files.
const (
	// Clear is a file that is not encrypted.
	Clear Form = iota
	// Whole is one that is written front to back, and read once it was synced or closed.
	Whole
	// Growing is one that can do all that a vfs.File can. Opening it reads all of it.
	Growing
	message
)

const (
	magic       = "\x00ALVENC"
	saltBytes   = 32
	fixedBytes  = 44 // of a header
	headerBytes = 1024
	chunkBytes  = 16 << 10
	tagBytes    = 16
	nonceBytes  = 12
)

// The longest header must fit.
var _ [headerBytes - fixedBytes - keyring.MaxName - keyring.MaxWrapped - crc32.Size]struct{}

// damaged returns an error of class segment.ErrCorrupt, as which its readers know bytes that are not as they were written.
func damaged(format string, args ...any) error { return segment.Corruptf(format, args...) }

// Encrypted tells whether bytes begin as those do that this package has encrypted.
func Encrypted(b []byte) bool { return bytes.HasPrefix(b, []byte(magic)) }

// keys is where data keys come from: a ring, or memory.
type keys interface {
	Current(ctx context.Context, name string) (*keyring.DataKey, error)
	Open(ctx context.Context, name string, wrapped []byte) ([]byte, error)
}

// header is the beginning of what is encrypted.
type header struct {
	raw     []byte // without the zeros behind it
	form    Form
	key     string
	wrapped []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// begin returns the header and the cipher of something new.
func begin(ctx context.Context, from keys, name string, form Form) (header, cipher.AEAD, error) {
	d, err := from.Current(ctx, name)
	if err != nil {
		return header{}, nil, err
	}
	le := binary.LittleEndian
	raw := append(append(make([]byte, 0, headerBytes), magic...), byte(form))
	raw = raw[:len(raw)+saltBytes]
	rand.Read(raw[len(magic)+1:]) // it never fails
	raw = le.AppendUint16(le.AppendUint16(raw, uint16(len(d.Key))), uint16(len(d.Wrapped)))
	raw = append(append(raw, d.Key...), d.Wrapped...)
	h := header{raw: le.AppendUint32(raw, crc32.Checksum(raw, castagnoli)), form: form, key: d.Key, wrapped: d.Wrapped}
	aead, err := h.cipher(d.Secret)
	return h, aead, err
}

// padded returns the header as files have it.
func (h header) padded() []byte {
	out := make([]byte, headerBytes)
	copy(out, h.raw)
	return out
}

// parseHeader reads the header that b begins with. It keeps nothing of b.
func parseHeader(b []byte) (header, error) {
	if len(b) < fixedBytes || !Encrypted(b) {
		return header{}, damaged("encryption header is truncated")
	}
	le := binary.LittleEndian
	name := fixedBytes + int(le.Uint16(b[fixedBytes-4:]))
	end := name + int(le.Uint16(b[fixedBytes-2:]))
	if end+crc32.Size > min(len(b), headerBytes) || crc32.Checksum(b[:end], castagnoli) != le.Uint32(b[end:]) {
		return header{}, damaged("encryption header checksum mismatch")
	}
	raw := bytes.Clone(b[:end+crc32.Size])
	h := header{raw: raw, form: Form(raw[len(magic)]), key: string(raw[fixedBytes:name]), wrapped: raw[name:end]}
	if h.form == Clear || h.form > message {
		return header{}, fmt.Errorf("%w: encryption format %d requires a newer release", vfs.ErrLocked, h.form)
	}
	return h, nil
}

// parsePadded is parseHeader for the first headerBytes of a file.
func parsePadded(b []byte) (header, error) {
	h, err := parseHeader(b)
	if err == nil && (h.form == message || !bytes.Equal(b, h.padded())) {
		return header{}, damaged("invalid encrypted file header")
	}
	return h, err
}

// parseWhole is parsePadded where only a whole file can be.
func parseWhole(b []byte) (header, error) {
	h, err := parsePadded(b)
	if err == nil && h.form != Whole {
		return header{}, damaged("invalid encrypted file header")
	}
	return h, err
}

// open returns the cipher of what follows the header.
func (h header) open(ctx context.Context, from keys) (cipher.AEAD, error) {
	secret, err := from.Open(ctx, h.key, h.wrapped)
	if err != nil {
		return nil, err
	}
	return h.cipher(secret)
}

func (h header) cipher(secret []byte) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, h.raw[len(magic)+1:][:saltBytes], string(h.raw), keyring.SecretBytes)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	if h.form == Whole {
		return cipher.NewGCM(block)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// batchChunks is how many chunks or records go to or come from a disk together.
const batchChunks = 16

// scratch is the memory of one read or write.
type scratch struct {
	stored []byte
	plain  [chunkBytes]byte
	nonce  number
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// room returns n bytes for what is stored.
func (s *scratch) room(n int64) []byte {
	if int64(cap(s.stored)) < n {
		s.stored = make([]byte, max(n, batchChunks*(chunkBytes+recordOverhead)))
	}
	return s.stored[:n]
}

// number is the nonce of a chunk, or the offset that a record is bound to.
type number [nonceBytes]byte

func (b *number) of(n int64) []byte {
	binary.LittleEndian.PutUint64(b[:], uint64(n))
	return b[:]
}
