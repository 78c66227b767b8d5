// Package crypt implements encryption at rest for local files (FS), the deep store (Store) and the
// controllers' log (LogCipher). With a nil key ring, each is a pass-through. EncryptMessage encrypts
// a part of an object that several tables share.
//
// Encrypted data starts with a little-endian header:
//
//	 0   7  magic "\x00ALUENC"
//	 7   1  Form
//	 8  32  random salt
//	40   2  key name length
//	42   2  wrapped data key length
//	44      key name, wrapped data key
//	     4  CRC32C of the preceding bytes
//	        zero padding to 1,024 bytes, except in messages
//
// The body uses AES-256-GCM with a key derived by HKDF-SHA-256 (RFC 5869) from the data key, salt
// and header. The CRC only distinguishes corruption from an unavailable key.
//
// A WriteOnce file consists of 16 KiB chunks, each followed by its tag, with the chunk number as
// nonce. The last chunk is always short, possibly empty, so truncation is detected.
//
// An Appendable file can be read, or its writer killed, after any write. It consists of records of
// up to 16 KiB: a 4-byte length, random nonce, ciphertext and tag. The offset is the associated
// data. Appends never rewrite earlier records.
//
// A message consists of a random nonce, ciphertext and tag.
//
// Lock order: the mutexes of this package are never nested. LogCipher.mu is held while a new key is
// obtained, so it precedes the locks of the keyring.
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

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/segment"
)

// Form is the on-disk layout of a possibly encrypted file.
type Form byte

// The forms of files.
const (
	// Clear is a file that is not encrypted.
	Clear Form = iota
	// WriteOnce files are written sequentially and are readable after Sync or Close.
	WriteOnce
	// Appendable files support all of vfs.File. Opening one scans it entirely.
	Appendable
	message
)

const (
	magic       = "\x00ALUENC"
	saltBytes   = 32
	fixedBytes  = 44 // size of a header's fixed-length fields
	headerBytes = 1024
	chunkBytes  = 16 << 10
	tagBytes    = 16
	nonceBytes  = 12
)

// Compile-time assertion that the longest possible header fits in headerBytes.
var _ [headerBytes - fixedBytes - keyring.MaxName - keyring.MaxWrapped - crc32.Size]struct{}

func corruptf(format string, args ...any) error { return segment.Corruptf(format, args...) }

// Encrypted reports whether b starts with the encryption magic.
func Encrypted(b []byte) bool { return bytes.HasPrefix(b, []byte(magic)) }

// keys supplies data keys, from a key ring or from memory.
type keys interface {
	Current(ctx context.Context, name string) (*keyring.DataKey, error)
	Open(ctx context.Context, name string, wrapped []byte) ([]byte, error)
}

// header is the parsed header of an encrypted file or message.
type header struct {
	raw     []byte // the encoded header, without the zero padding that follows it in a file
	form    Form
	key     string
	wrapped []byte
}

// newHeader creates a header with a random salt for a new file or message, and returns it with the
// cipher for the body.
func newHeader(ctx context.Context, from keys, name string, form Form) (header, cipher.AEAD, error) {
	d, err := from.Current(ctx, name)
	if err != nil {
		return header{}, nil, err
	}
	le := binary.LittleEndian
	raw := append(append(make([]byte, 0, headerBytes), magic...), byte(form))
	raw = raw[:len(raw)+saltBytes]
	rand.Read(raw[len(magic)+1:]) // crypto/rand.Read never fails
	raw = le.AppendUint16(le.AppendUint16(raw, uint16(len(d.Key))), uint16(len(d.Wrapped)))
	raw = append(append(raw, d.Key...), d.Wrapped...)
	h := header{raw: le.AppendUint32(raw, crc32c.Sum(raw)), form: form, key: d.Key, wrapped: d.Wrapped}
	aead, err := h.cipher(d.Secret)
	return h, aead, err
}

// padded returns the header zero-padded to headerBytes, as it is stored in files.
func (h header) padded() []byte {
	out := make([]byte, headerBytes)
	copy(out, h.raw)
	return out
}

// parseHeader parses the header at the start of b without retaining b.
func parseHeader(b []byte) (header, error) {
	if len(b) < fixedBytes || !Encrypted(b) {
		return header{}, corruptf("encryption header is truncated")
	}
	le := binary.LittleEndian
	name := fixedBytes + int(le.Uint16(b[fixedBytes-4:]))
	end := name + int(le.Uint16(b[fixedBytes-2:]))
	if end+crc32.Size > min(len(b), headerBytes) || crc32c.Sum(b[:end]) != le.Uint32(b[end:]) {
		return header{}, corruptf("encryption header checksum mismatch")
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
		return header{}, corruptf("invalid encrypted file header")
	}
	return h, err
}

// parseWriteOnce parses the encryption header of a file, and reports corruption unless the file has
// the WriteOnce layout.
func parseWriteOnce(b []byte) (header, error) {
	h, err := parsePadded(b)
	if err == nil && h.form != WriteOnce {
		return header{}, corruptf("invalid encrypted file header")
	}
	return h, err
}

// open unwraps the data key and returns the cipher for the body.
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
	if h.form == WriteOnce {
		return cipher.NewGCM(block)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// batchChunks is the number of chunks or records per I/O.
const batchChunks = 16

// scratch holds the pooled buffers of one read or write.
type scratch struct {
	stored []byte
	plain  [chunkBytes]byte
	nonce  number
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// maxPooledBytes limits the buffer that a scratch keeps. Small reads are too frequent for the pool ever to drop it.
const maxPooledBytes = 16 << 20

// buffer returns an n-byte buffer for ciphertext.
func (s *scratch) buffer(n int64) []byte {
	if n > maxPooledBytes {
		return make([]byte, n)
	}
	if int64(cap(s.stored)) < n {
		s.stored = make([]byte, max(n, batchChunks*(chunkBytes+recordOverhead)))
	}
	return s.stored[:n]
}

// number is a buffer for an encoded integer: the nonce of a WriteOnce chunk, or the offset that is
// authenticated with an Appendable record.
type number [nonceBytes]byte

func (b *number) of(n int64) []byte {
	binary.LittleEndian.PutUint64(b[:], uint64(n))
	return b[:]
}
