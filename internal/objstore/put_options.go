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

// Standard is S3's default storage class.
const Standard = "STANDARD"

// classes are the storage classes with immediate access.
var classes = []string{Standard, "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"}

// Storage holds an object's storage class and encryption. Empty fields use the bucket's defaults.
type Storage struct {
	Class string
	// SSE is SSES3 or SSEKMS. KMSKey is an ID, ARN or alias for SSEKMS; "" means the AWS-managed
	// key.
	SSE, KMSKey string
	// EncryptedBy is the key with which package crypt encrypts the object before S3 sees it.
	EncryptedBy string
}

// Validate rejects unsupported options and archival storage classes.
func (s Storage) Validate() error {
	switch {
	case s.EncryptedBy != "":
		return fmt.Errorf("cannot encrypt with key %s: encryption is not enabled in this process (--cluster-key)", s.EncryptedBy)
	case s.Class != "" && !slices.Contains(classes, s.Class):
		return fmt.Errorf("storage class %q is not supported; use one of %s", s.Class, strings.Join(classes, ", "))
	case s.SSE != "" && s.SSE != SSES3 && s.SSE != SSEKMS:
		return fmt.Errorf("encryption mode %q is not supported; use %s or %s", s.SSE, SSES3, SSEKMS)
	case s.KMSKey != "" && s.SSE != SSEKMS:
		return fmt.Errorf("a KMS key requires encryption mode %s", SSEKMS)
	}
	return nil
}

// PutOption modifies an object's Storage.
type PutOption func(*Storage)

// InClass sets the storage class, unless class is empty.
func InClass(class string) PutOption {
	return func(s *Storage) {
		if class != "" {
			s.Class = class
		}
	}
}

// Encrypted sets server-side encryption, unless sse is empty.
func Encrypted(sse, kmsKey string) PutOption {
	return func(s *Storage) {
		if sse != "" {
			s.SSE, s.KMSKey = sse, kmsKey
		}
	}
}

// EncryptedBy selects the client-side key; "" means the cluster key. A store without client-side
// encryption rejects a key.
func EncryptedBy(key string) PutOption { return func(s *Storage) { s.EncryptedBy = key } }

// with returns s with the options applied.
func (s Storage) with(opts []PutOption) (Storage, error) {
	for _, set := range opts {
		set(&s)
	}
	if err := s.Validate(); err != nil {
		return s, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return s, nil
}

// PutEncrypted is like Put but requests server-side encryption, unless sse is "". It returns the
// resulting Storage, with key aliases resolved to ARNs. It fails if an S3-compatible store ignored
// the request, but does not delete the object: a replica with an older config may have written it,
// and it may be the only copy.
func PutEncrypted(ctx context.Context, s Store, key string, r io.ReadSeeker, size int64, sse, kmsKey string, opts ...PutOption) (Storage, error) {
	if err := s.Put(ctx, key, r, size, append(slices.Clip(opts), Encrypted(sse, kmsKey))...); err != nil {
		return Storage{}, err
	}
	if sse == "" {
		return Storage{EncryptedBy: clientSideKey(s, opts)}, nil
	}
	info, err := s.Head(ctx, key)
	if err == nil && info.SSE != sse {
		err = fmt.Errorf("%w: %s was stored, but was not encrypted with %s as requested", ErrRejected, s.URI(key), sse)
	}
	return info.Storage, err
}

// clientSideKey returns the client-side key that s would use with opts, or "".
func clientSideKey(s Store, opts []PutOption) string {
	if s.ClusterKey() == "" {
		return ""
	}
	var asked Storage
	for _, set := range opts {
		set(&asked)
	}
	return cmp.Or(asked.EncryptedBy, s.ClusterKey())
}
