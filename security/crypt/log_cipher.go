package crypt

import (
	"context"
	"crypto/cipher"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// LogCipher encrypts the controllers' Raft log with the cluster key. It caches data keys forever,
// because the log must stay writable to record an outage of the key provider. It is safe for
// concurrent use. A nil LogCipher passes plaintext through and rejects ciphertext.
type LogCipher struct {
	keys *pinnedKeys

	mu      sync.Mutex // guards the fields below
	head    header
	aead    cipher.AEAD
	left    int                    // messages left until a new key is derived
	ciphers map[string]cipher.AEAD // cached ciphers for decryption, keyed by a message's encoded header
}

// maxMessages is the number of messages that are encrypted with one derived key. It is far below
// the safe limit for AES-GCM with random nonces.
const maxMessages = 1 << 24

// errNoKey is returned when a nil LogCipher is given ciphertext.
var errNoKey = fmt.Errorf("%w: the data is encrypted, but this process was started without --cluster-key", vfs.ErrLocked)

// NewLogCipher returns a LogCipher, or nil if ring is nil.
func NewLogCipher(ctx context.Context, ring *keyring.Ring) (*LogCipher, error) {
	if ring == nil {
		return nil, nil
	}
	d, err := ring.Current(ctx, "")
	if err != nil {
		return nil, err
	}
	k := &pinnedKeys{ring: ring, current: d}
	k.secrets.Store(string(d.Wrapped), d.Secret)
	return &LogCipher{keys: k, ciphers: map[string]cipher.AEAD{}}, nil
}

// pinnedKeys caches data keys without eviction.
type pinnedKeys struct {
	ring    *keyring.Ring
	current *keyring.DataKey
	secrets sync.Map // plaintext data keys, by wrapped key
}

// Current implements keys.
func (k *pinnedKeys) Current(context.Context, string) (*keyring.DataKey, error) {
	return k.current, nil
}

// Open implements keys.
func (k *pinnedKeys) Open(ctx context.Context, name string, wrapped []byte) ([]byte, error) {
	if secret, ok := k.secrets.Load(string(wrapped)); ok {
		return secret.([]byte), nil
	}
	secret, err := k.ring.Open(ctx, name, wrapped)
	if err == nil {
		k.secrets.Store(string(wrapped), secret)
	}
	return secret, err
}

// Encrypt encrypts a message. place is the AEAD associated data: it is authenticated but not
// stored, and Decrypt fails unless it is given the same bytes.
func (c *LogCipher) Encrypt(plain, place []byte) ([]byte, error) {
	if c == nil {
		return plain, nil
	}
	h, aead, err := c.next()
	if err != nil {
		return nil, err
	}
	out := slices.Grow(slices.Clip(h.raw), len(plain)+aead.Overhead())
	return aead.Seal(out, nil, plain, place), nil
}

func (c *LogCipher) next() (_ header, _ cipher.AEAD, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left == 0 {
		if c.head, c.aead, err = newHeader(context.Background(), c.keys, "", message); err != nil {
			return header{}, nil, err
		}
		c.left = maxMessages
	}
	c.left--
	return c.head, c.aead, nil
}

// Decrypt decrypts a message. Plaintext is returned unchanged.
func (c *LogCipher) Decrypt(msg, place []byte) ([]byte, error) {
	switch {
	case !Encrypted(msg):
		return msg, nil
	case c == nil:
		return nil, errNoKey
	}
	return decryptMessage(msg, place, c.cipherOf)
}

func (c *LogCipher) cipherOf(h header) (cipher.AEAD, error) {
	c.mu.Lock()
	aead := c.ciphers[string(h.raw)]
	c.mu.Unlock()
	if aead != nil {
		return aead, nil
	}
	aead, err := h.open(context.Background(), c.keys)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ciphers[string(h.raw)] = aead
	return aead, nil
}

// Writer returns an encrypting writer. Closing it finishes the stream but leaves w open.
func (c *LogCipher) Writer(w io.Writer) (io.WriteCloser, error) {
	if c == nil {
		return unclosed{w}, nil
	}
	h, aead, err := newHeader(context.Background(), c.keys, "", WriteOnce)
	if err == nil {
		_, err = w.Write(h.padded())
	}
	return &writer{to: w, aead: aead}, err
}

type unclosed struct{ io.Writer }

// Close implements io.Closer.
func (unclosed) Close() error { return nil }

// Reader returns a decrypting reader and the plaintext size. Plaintext passes through. Closing the
// reader closes r.
func (c *LogCipher) Reader(r io.ReadCloser, stored int64) (io.ReadCloser, int64, error) {
	var from keys
	if c != nil {
		from = c.keys
	}
	plain, form, err := decrypting(context.Background(), from, r, func(head []byte) (header, error) {
		switch {
		case !Encrypted(head):
			return header{}, nil
		case c == nil:
			return header{}, errNoKey
		}
		return parseWriteOnce(head)
	})
	if err == nil && form != Clear {
		stored, err = plainBytes(stored)
	}
	return readCloser{plain, r}, stored, err
}
