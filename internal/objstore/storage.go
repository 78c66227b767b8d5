package objstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The kinds of server-side encryption, as S3 calls them.
const (
	SSES3  = "AES256"
	SSEKMS = "aws:kms"
)

// Standard is the storage class of objects that were given none.
const Standard = "STANDARD"

// classes are the storage classes whose objects are read at once.
var classes = []string{Standard, "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"}

// Storage says how S3 keeps an object. What is empty is left to the bucket.
type Storage struct {
	Class string
	// SSE is SSES3 or SSEKMS. KMSKey, an id, ARN or alias, goes with the latter;
	// without it that is the key which AWS manages.
	SSE, KMSKey string
	// EncryptedBy is the key by which an Encrypter encrypts the object before S3 sees it.
	EncryptedBy string
}

// Encrypter is a store that encrypts all objects by itself (internal/crypt).
type Encrypter interface {
	// ClusterKey names the key of objects that are put without one.
	ClusterKey() string
}

// Validate reports what S3 does not have, or would not give back at once.
func (s Storage) Validate() error {
	switch {
	case s.EncryptedBy != "":
		return fmt.Errorf("cannot encrypt with key %s: encryption is not enabled in this process (--cluster-key)", s.EncryptedBy)
	case s.Class != "" && !slices.Contains(classes, s.Class):
		return fmt.Errorf("storage class %q is not supported (supported classes with immediate access: %s)", s.Class, strings.Join(classes, ", "))
	case s.SSE != "" && s.SSE != SSES3 && s.SSE != SSEKMS:
		return fmt.Errorf("encryption mode %q is not supported; use %s or %s", s.SSE, SSES3, SSEKMS)
	case s.KMSKey != "" && s.SSE != SSEKMS:
		return fmt.Errorf("a KMS key requires encryption mode %s", SSEKMS)
	}
	return nil
}

// PutOption says something about how an object is kept.
type PutOption func(*Storage)

// InClass asks for a storage class; "" asks for nothing.
func InClass(class string) PutOption {
	return func(s *Storage) {
		if class != "" {
			s.Class = class
		}
	}
}

// Encrypted asks for server-side encryption; an empty sse asks for nothing.
func Encrypted(sse, kmsKey string) PutOption {
	return func(s *Storage) {
		if sse != "" {
			s.SSE, s.KMSKey = sse, kmsKey
		}
	}
}

// EncryptedBy names the key of an Encrypter; "" is that of the cluster. Other stores refuse a key.
func EncryptedBy(key string) PutOption { return func(s *Storage) { s.EncryptedBy = key } }

// with returns the storage as options change it.
func (s Storage) with(opts []PutOption) (Storage, error) {
	for _, set := range opts {
		set(&s)
	}
	if err := s.Validate(); err != nil {
		return s, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return s, nil
}

// PutEncrypted is Put with server-side encryption, unless sse is "". It returns what the store
// says of the object afterwards: the ARN of the key, where an alias was given. Some stores that
// speak S3 take the request and do not encrypt: that is an error. The object is left alone then,
// for it may as well be that of a replica which wrote the same key by an older config, and its only copy.
func PutEncrypted(ctx context.Context, s Store, key string, r io.ReadSeeker, size int64, sse, kmsKey string, opts ...PutOption) (Storage, error) {
	if err := s.Put(ctx, key, r, size, append(slices.Clip(opts), Encrypted(sse, kmsKey))...); err != nil {
		return Storage{}, err
	}
	if sse == "" {
		return Storage{EncryptedBy: encrypterKey(s, opts)}, nil
	}
	info, err := s.Head(ctx, key)
	if err == nil && info.SSE != sse {
		err = fmt.Errorf("%w: %s was stored, but was not encrypted with %s as requested", ErrRefused, s.URI(key), sse)
	}
	return info.Storage, err
}

// encrypterKey returns the key by which a store encrypts what is put with some options, "" if it does not.
func encrypterKey(s Store, opts []PutOption) string {
	e, ok := s.(Encrypter)
	if !ok {
		return ""
	}
	var asked Storage
	for _, set := range opts {
		set(&asked)
	}
	return cmp.Or(asked.EncryptedBy, e.ClusterKey())
}
