// Package objstore provides access to immutable objects in S3 or a local directory, addressed by
// key. Its main use is the deep store, the durable storage for a cluster's segments and backups.
// Package crypt adds client-side encryption on top of a Store.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// Errors that a Store returns. Match them with errors.Is.
var (
	// ErrNotFound is returned when there is no object of that key.
	ErrNotFound = errors.New("object not found")
	// ErrExists is returned by PutIfAbsent when the key is taken.
	ErrExists = errors.New("object exists")
	// ErrSize is returned when a reader yields more or fewer bytes than the declared size.
	ErrSize = errors.New("object size differs from the declared size")
	// ErrRange is returned by GetRange when the object ends before the range does.
	ErrRange = errors.New("the requested byte range is beyond the end of the object")
	// ErrKey is returned for a key with an empty part, a backslash, . or .. in it.
	ErrKey = errors.New("invalid object key")
	// ErrFull is returned when a directory store has no room for an object. It is transient.
	ErrFull = errors.New("the deep store is full")
	// ErrRejected marks permanent failures, such as denied access or a missing bucket.
	ErrRejected = errors.New("the object store rejected the request")
)

// IsTransient reports whether err is retryable, such as a network error or throttling.
func IsTransient(err error) bool {
	if err == nil {
		return false
	}
	for _, lasting := range []error{ErrNotFound, ErrExists, ErrSize, ErrRange, ErrKey, ErrRejected, context.Canceled} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}

// Info describes an object.
type Info struct {
	Key   string
	Bytes int64
	// Version changes with the content. It is the S3 ETag or the file's modification time.
	Version  string
	Modified time.Time
	// Storage is set only by S3. List fills in only Class.
	Storage
}

// Store holds objects under relative, slash-separated keys. It is safe for concurrent use.
// IsTransient identifies retryable errors.
type Store interface {
	// Put atomically writes an object of size bytes.
	Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error
	// PutIfAbsent is like Put but fails with ErrExists if the key already exists.
	PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error
	// PresignPut returns a request with which a client without credentials can create this one object,
	// whose content has the given CRC32C. It fails with errors.ErrUnsupported if the store is not in S3
	// or uses client-side encryption.
	PresignPut(ctx context.Context, key string, size int64, crc uint32, opts ...PutOption) (url string, header http.Header, err error)
	// Rewrite changes an object's class or encryption by server-side copy, preserving unspecified
	// attributes. A no-op costs one Head. The object stays readable, but its Version may change.
	Rewrite(ctx context.Context, key string, opts ...PutOption) error
	// Get opens an object for reading from its start.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// GetRange fills p with the bytes from offset off, or fails with ErrRange.
	GetRange(ctx context.Context, key string, off int64, p []byte) error
	// Head describes an object.
	Head(ctx context.Context, key string) (Info, error)
	// List calls f for every object whose key begins with prefix, in order.
	List(ctx context.Context, prefix string, f func(Info) error) error
	// ListAfter is like List, but starts behind the key after, which need not exist.
	ListAfter(ctx context.Context, prefix, after string, f func(Info) error) error
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
	// URI returns the full URI of a key. Key is its inverse.
	URI(key string) string
	Key(uri string) (string, error)
	// ClusterKey returns the name of the default key for client-side encryption, or "" if the store
	// does not encrypt. See package crypt.
	ClusterKey() string
	Close() error
}

// Options configures Open.
type Options struct {
	// S3Endpoint replaces AWS's endpoint (path-style addressing is used then).
	S3Endpoint string
	// Access overrides the environment's credentials. Its region is tried first, and defaults to the environment's or
	// us-east-1. Redirects to other regions are followed.
	Access awsconf.Access
	// RequesterPays accepts the charges of Requester Pays buckets.
	RequesterPays bool
	// Storage is the default for puts.
	Storage Storage
	// ReadOnly opens a directory without creating it or deleting its old temporary files.
	ReadOnly bool
	// CheckSpace, if not nil, is called before and after a directory store writes an object, with the bytes that are
	// still to be written. An error fails the put with ErrFull.
	CheckSpace func(dir, key string, bytes int64) error
	// OnRequest, if not nil, is called for every request to S3, from the goroutine that makes it.
	OnRequest func(Request)
}

// Set sets an awsconf.Access property, endpoint or requesterPays by name, and reports whether the
// name is known.
func (o *Options) Set(name, value string) (known bool, err error) {
	switch name {
	case "endpoint":
		o.S3Endpoint = value
	case "requesterPays":
		if o.RequesterPays, err = strconv.ParseBool(value); err != nil {
			return true, fmt.Errorf("requesterPays %q is neither true nor false", value)
		}
	default:
		return o.Access.Set(name, value), nil
	}
	return true, nil
}

// setQuery applies a URL's query parameters.
func (o *Options) setQuery(query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return err
	}
	for name := range values {
		switch value := values.Get(name); name {
		case "accessKey", "secretKey":
			return errors.New("credentials are not allowed in the URI because it appears in logs; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
		case "sse":
			o.Storage.SSE = value
		case "kmsKey":
			o.Storage.KMSKey = value
		default:
			if known, err := o.Set(name, value); err != nil {
				return err
			} else if !known {
				return fmt.Errorf("unknown option %s (supported: "+
					"region, endpoint, roleArn, externalId, roleSessionName, stsEndpoint, requesterPays, sse, kmsKey)", name)
			}
		}
	}
	if o.Storage.KMSKey != "" && o.Storage.SSE == "" {
		o.Storage.SSE = SSEKMS
	}
	return o.Storage.Validate()
}

// Open opens file:///dir or s3://bucket/prefix. An S3 URI may have options such as
// ?roleArn=…&kmsKey=…, which are omitted from object URIs.
func Open(ctx context.Context, uri string, o Options) (Store, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return nil, fmt.Errorf("deep store %q: %w", uri, err)
	}
	switch u.Scheme {
	case "file":
		if u.Host != "" || u.Path == "" {
			return nil, fmt.Errorf("deep store %q: specify a directory as file:///path", uri)
		}
		if o.ReadOnly {
			return &dirStore{root: filepath.Clean(u.Path), readOnly: true}, nil
		}
		return openDir(u.Path, o)
	case "s3":
		if u.Host == "" {
			return nil, fmt.Errorf("deep store %q has no bucket name", uri)
		}
		if err := o.setQuery(u.RawQuery); err != nil {
			return nil, fmt.Errorf("deep store s3://%s%s: %w", u.Host, u.Path, err)
		}
		return openS3(ctx, u.Host, strings.Trim(u.Path, "/"), o)
	}
	return nil, fmt.Errorf("deep store %q: scheme %q is not supported; use file or s3", uri, u.Scheme)
}

// cleanKey rejects keys that would escape the store.
func cleanKey(key string) error {
	if key == "" || strings.HasPrefix(key, "/") || strings.Contains(key, "\\") {
		return fmt.Errorf("%w %q", ErrKey, key)
	}
	for i, part := range strings.Split(key, "/") {
		if part == "" || part == "." || part == ".." || i == 0 && part == tempDir {
			return fmt.Errorf("%w %q", ErrKey, key)
		}
	}
	return nil
}

// segmentKey matches the key at the end of a segment or manifest URI.
var segmentKey = regexp.MustCompile(`/(segments/[^/]+/[^/]+\.seg|backups/[^/]+\.manifest|loads/[^/]+/\d+/[^/]+\.seg)$`)

// keyOf converts an object's URI to its key. base is the store's URI, without a trailing slash. The
// URI of a segment may start with a different base, because the store may have been moved or copied
// since the URI was recorded.
func keyOf(base, uri string) (string, error) {
	key, ok := strings.CutPrefix(uri, base+"/")
	if !ok {
		m := segmentKey.FindStringSubmatch(uri)
		if m == nil {
			return "", fmt.Errorf("object %q is not in the deep store %s", uri, base)
		}
		key = m[1]
	}
	return key, cleanKey(key)
}
