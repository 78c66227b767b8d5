package crypt

import (
	"context"
	"crypto/cipher"
	"slices"

	"github.com/alluviumdb/alluvium/security/keyring"
)

// EncryptMessage encrypts plain with the named key. The result is longer than plain and names its
// key. place is the AEAD associated data: DecryptMessage fails unless it is given the same bytes.
// It is an error if ring is nil.
func EncryptMessage(ctx context.Context, ring *keyring.Ring, key string, plain, place []byte) ([]byte, error) {
	if ring == nil {
		return nil, errNoKey
	}
	h, aead, err := newHeader(ctx, ring, key, message)
	if err != nil {
		return nil, err
	}
	return aead.Seal(slices.Grow(slices.Clip(h.raw), len(plain)+aead.Overhead()), nil, plain, place), nil
}

// DecryptMessage is the inverse of EncryptMessage. It returns segment.ErrCorrupt if msg was modified.
func DecryptMessage(ctx context.Context, ring *keyring.Ring, msg, place []byte) ([]byte, error) {
	if ring == nil {
		return nil, errNoKey
	}
	return decryptMessage(msg, place, func(h header) (cipher.AEAD, error) { return h.open(ctx, ring) })
}

func decryptMessage(msg, place []byte, cipherOf func(header) (cipher.AEAD, error)) ([]byte, error) {
	h, err := parseHeader(msg)
	if err != nil {
		return nil, err
	}
	if h.form != message {
		return nil, corruptf("invalid encrypted message header")
	}
	aead, err := cipherOf(h)
	if err != nil {
		return nil, err
	}
	plain, err := aead.Open(nil, nil, msg[len(h.raw):], place)
	if err != nil {
		return nil, corruptf("the encrypted message failed authentication")
	}
	return plain, nil
}
