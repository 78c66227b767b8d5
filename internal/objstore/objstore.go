// Package objstore is the deep store: a flat space of immutable objects in S3
// or in a local folder. It knows keys and bytes; it does not know what they
// are.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// Errors of stores, checked with errors.Is.
var (
	// ErrNotFound is returned when there is no object of that key.
	ErrNotFound = errors.New("object not found")
	// ErrExists is returned by PutIfAbsent when the key is taken.
	ErrExists = errors.New("object exists")
	// ErrSize is returned when a source gave more or fewer bytes than announced.
	ErrSize = errors.New("object size differs from the declared size")
	// ErrRange is returned by GetRange when the object ends before the range does.
	ErrRange = errors.New("range is beyond the object's end")
	// ErrKey is returned for a key with an empty part, a backslash, . or .. in it.
	ErrKey = errors.New("invalid object key")
	// ErrRefused is returned when the store refuses for a reason that waiting
	// does not mend: access, a missing bucket, a bad request.
	ErrRefused = errors.New("the object store rejected the request")
)

// IsTransient tells whether an error may pass (network, throttling, a fault of
// the server), so that the operation should be tried again.
func IsTransient(err error) bool {
	if err == nil {
		return false
	}
	for _, lasting := range []error{ErrNotFound, ErrExists, ErrSize, ErrRange, ErrKey, ErrRefused, context.Canceled} {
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
	// Version changes when the content does: the entity tag of S3, in a folder
	// the modification time. Modified is that time.
	Version  string
	Modified time.Time
	// Storage is how S3 keeps the object. List tells its class alone, and a folder
	// nothing.
	Storage
}

// Store holds objects. Keys are slash-separated and relative. It is safe for
// concurrent use. IsTransient tells which errors are worth another try.
type Store interface {
	// Put writes an object of size bytes; it is visible whole or not at all.
	Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error
	// PutIfAbsent is Put that fails with ErrExists if the key is taken.
	PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error
	// Rewrite changes class or encryption of an object without moving its bytes
	// through this process. What no option names stays; so may all, which then costs
	// a Head. The object can be read all the time. Its Version may change.
	Rewrite(ctx context.Context, key string, opts ...PutOption) error
	// Get opens an object for reading from its start.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// GetRange fills p with the bytes from offset off, or fails with ErrRange.
	GetRange(ctx context.Context, key string, off int64, p []byte) error
	// Head describes an object.
	Head(ctx context.Context, key string) (Info, error)
	// List calls f for every object whose key begins with prefix, in order.
	List(ctx context.Context, prefix string, f func(Info) error) error
	// Delete removes an object; a missing one is no error.
	Delete(ctx context.Context, key string) error
	// URI returns the full address of a key, and Key the key of such an address.
	URI(key string) string
	Key(uri string) (string, error)
	Close() error
}

// Options configures Open.
type Options struct {
	// S3Endpoint replaces AWS's endpoint (path-style addressing is used then).
	S3Endpoint string
	// Region is where the bucket is looked for first; "" means the environment's,
	// else us-east-1. A bucket of another region is found there.
	Region string
	// Access says as whom S3 is called, where not as the environment says. Its
	// region comes before Region.
	Access awsconf.Access
	// RequesterPays agrees to pay for the requests to a bucket that asks for it.
	RequesterPays bool
	// Storage holds for puts whose options do not say otherwise.
	Storage Storage
}

// Set takes a property by the name that it has in addresses and table configs:
// those of awsconf.Access, endpoint and requesterPays. It tells whether it is one.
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

// setQuery takes the properties behind the "?" of an address.
func (o *Options) setQuery(query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return err
	}
	for name := range values {
		switch value := values.Get(name); name {
		case "accessKey", "secretKey":
			return errors.New("credentials are not allowed in the URI, which is displayed and logged: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
		case "sse":
			o.Storage.SSE = value
		case "kmsKey":
			o.Storage.KMSKey = value
		default:
			if known, err := o.Set(name, value); err != nil {
				return err
			} else if !known {
				return fmt.Errorf("unknown option %s (supported: region, endpoint, roleArn, externalId, roleSessionName, stsEndpoint, requesterPays, sse, kmsKey)", name)
			}
		}
	}
	if o.Storage.KMSKey != "" && o.Storage.SSE == "" {
		o.Storage.SSE = SSEKMS
	}
	return o.Storage.Validate()
}

// Open opens a store: file:///dir or s3://bucket/prefix. The latter may end
// with options, as in ?roleArn=…&kmsKey=…, which are no part of its objects' addresses.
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
		return openFolder(u.Path)
	case "s3":
		if u.Host == "" {
			return nil, fmt.Errorf("deep store %q has no bucket", uri)
		}
		if err := o.setQuery(u.RawQuery); err != nil {
			return nil, fmt.Errorf("deep store s3://%s%s: %w", u.Host, u.Path, err)
		}
		return openS3(ctx, u.Host, strings.Trim(u.Path, "/"), o)
	}
	return nil, fmt.Errorf("deep store %q: scheme %q is not supported; use file or s3", uri, u.Scheme)
}

// cleanKey refuses keys that would leave the store's space.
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

// segmentKey is how the addresses of segments end.
var segmentKey = regexp.MustCompile(`/(segments/[^/]+/[^/]+\.seg|backups/[^/]+\.manifest|loads/[^/]+/\d+/[^/]+\.seg)$`)

// keyOf takes the key out of an address below base (which ends without slash).
// Segments below another base are the same ones: the store was moved, copied, or
// is written differently now.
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
