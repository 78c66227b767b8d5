package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/iotest"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const bucketURI = "s3://simulation"

// bucket is the deep store, an objstore.Store in memory. Its faults affect only the stores that connect
// returns.
type bucket struct {
	fault atomic.Pointer[bucketFault]

	mu      sync.Mutex
	objects map[string]object
}

type object struct {
	objstore.Info
	data []byte // immutable
}

type bucketFault string

const (
	bucketDown    bucketFault = "outage"
	bucketHanging bucketFault = "hanging requests"
	bucketSlow    bucketFault = "slow requests"
	// bucketTorn breaks connections: a download ends early, and a write takes effect but reports an
	// error. As in S3, no reader sees part of a write. damageObjects truncates stored objects.
	bucketTorn bucketFault = "torn requests"
)

var bucketFaults = []bucketFault{bucketDown, bucketHanging, bucketSlow, bucketTorn}

var (
	errBucketDown = errors.New("the deep store is down")
	errTorn       = errors.New("the connection to the deep store broke")
)

func (b *bucket) inject(fault bucketFault) (heal func()) {
	b.fault.Store(&fault)
	return func() { b.fault.Store(nil) }
}

func (b *bucket) has(fault bucketFault) bool {
	active := b.fault.Load()
	return active != nil && *active == fault
}

// connect returns the bucket as a process sees it.
func (b *bucket) connect(p *process, latency time.Duration) objstore.Store {
	return objstore.WithHooks(tearingBucket{b}, objstore.Hooks{
		Before: func(ctx context.Context, _ objstore.Op, _ string) error {
			time.Sleep(latency)
			switch {
			case b.has(bucketDown):
				return errBucketDown
			case b.has(bucketHanging):
				retry.Sleep(ctx, requestTimeout)
				return errors.Join(errBucketDown, ctx.Err())
			case b.has(bucketSlow) && !retry.Sleep(ctx, rand.N(2*time.Second)):
				return ctx.Err()
			}
			return p.request(ctx, deepStoreHost)
		},
		After: func(c objstore.Call) {
			p.net.trace.printf("%s: %s %s: %d bytes, error %v", p.host, c.Op, c.Key, c.Bytes, c.Err)
		},
	})
}

// tearingBucket implements bucketTorn.
type tearingBucket struct{ *bucket }

func (b tearingBucket) tear(err error) error {
	if b.has(bucketTorn) && rand.IntN(3) == 0 {
		return errTorn
	}
	return err
}

func (b tearingBucket) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	return b.tear(b.bucket.Put(ctx, key, r, size, opts...))
}

func (b tearingBucket) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	return b.tear(b.bucket.PutIfAbsent(ctx, key, r, size, opts...))
}

func (b tearingBucket) Delete(ctx context.Context, key string) error {
	return b.tear(b.bucket.Delete(ctx, key))
}

func (b tearingBucket) GetRange(ctx context.Context, key string, off int64, p []byte) error {
	return b.tear(b.bucket.GetRange(ctx, key, off, p))
}

func (b tearingBucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	o, err := b.object(key)
	if err != nil || b.tear(nil) == nil {
		return b.bucket.Get(ctx, key)
	}
	return io.NopCloser(io.MultiReader(bytes.NewReader(o.data[:rand.N(o.Bytes+1)]), iotest.ErrReader(errTorn))), nil
}

func (b *bucket) Put(_ context.Context, key string, r io.ReadSeeker, size int64, _ ...objstore.PutOption) error {
	return b.put(key, r, size, true)
}

func (b *bucket) PutIfAbsent(_ context.Context, key string, r io.ReadSeeker, size int64, _ ...objstore.PutOption) error {
	return b.put(key, r, size, false)
}

func (b *bucket) put(key string, r io.Reader, size int64, replace bool) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if int64(len(data)) != size {
		return fmt.Errorf("%w: got %d bytes, expected %d", objstore.ErrSize, len(data), size)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, exists := b.objects[key]; exists && !replace {
		return fmt.Errorf("%w: %s", objstore.ErrExists, key)
	}
	b.objects[key] = newObject(key, data)
	return nil
}

func newObject(key string, data []byte) object {
	return object{objstore.Info{Key: key, Bytes: int64(len(data)), Version: fmt.Sprint(crc32c.Sum(data)), Modified: time.Now()}, data}
}

// truncate drops the second half of an object, if it exists.
func (b *bucket) truncate(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if o, exists := b.objects[key]; exists {
		b.objects[key] = newObject(key, o.data[:o.Bytes/2])
	}
}

func (b *bucket) object(key string) (object, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o, exists := b.objects[key]
	if !exists {
		return o, fmt.Errorf("%w: %s", objstore.ErrNotFound, key)
	}
	return o, nil
}

// sorted returns the objects that match, in the order of their keys.
func (b *bucket) sorted(matches func(object) bool) []object {
	b.mu.Lock()
	defer b.mu.Unlock()
	objects := slices.DeleteFunc(slices.Collect(maps.Values(b.objects)), func(o object) bool { return !matches(o) })
	slices.SortFunc(objects, func(x, y object) int { return strings.Compare(x.Key, y.Key) })
	return objects
}

// find returns the keys of the objects that contain text.
func (b *bucket) find(text string) (keys []string) {
	for _, o := range b.sorted(func(o object) bool { return bytes.Contains(o.data, []byte(text)) }) {
		keys = append(keys, o.Key)
	}
	return keys
}

func (b *bucket) Get(_ context.Context, key string) (io.ReadCloser, error) {
	o, err := b.object(key)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(o.data)), nil
}

func (b *bucket) GetRange(_ context.Context, key string, off int64, p []byte) error {
	o, err := b.object(key)
	if err != nil {
		return err
	}
	if off+int64(len(p)) > o.Bytes {
		return fmt.Errorf("%w: %s at offset %d", objstore.ErrRange, key, off)
	}
	copy(p, o.data[off:])
	return nil
}

func (b *bucket) Head(_ context.Context, key string) (objstore.Info, error) {
	o, err := b.object(key)
	return o.Info, err
}

// Rewrite changes nothing, because the bucket has neither storage classes nor server-side encryption.
func (b *bucket) Rewrite(_ context.Context, key string, _ ...objstore.PutOption) error {
	_, err := b.object(key)
	return err
}

func (b *bucket) PresignPut(context.Context, string, int64, uint32, ...objstore.PutOption) (string, http.Header, error) {
	return "", nil, errors.ErrUnsupported
}

func (b *bucket) List(ctx context.Context, prefix string, f func(objstore.Info) error) error {
	return b.ListAfter(ctx, prefix, "", f)
}

func (b *bucket) ListAfter(_ context.Context, prefix, after string, f func(objstore.Info) error) error {
	for _, o := range b.sorted(func(o object) bool { return strings.HasPrefix(o.Key, prefix) && o.Key > after }) {
		if err := f(o.Info); err != nil {
			return err
		}
	}
	return nil
}

func (b *bucket) Delete(_ context.Context, key string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.objects, key)
	return nil
}

func (b *bucket) URI(key string) string { return bucketURI + "/" + key }

func (b *bucket) Key(uri string) (string, error) {
	key, ok := strings.CutPrefix(uri, bucketURI+"/")
	if !ok {
		return "", fmt.Errorf("object %q is not in the deep store", uri)
	}
	return key, nil
}

func (b *bucket) ClusterKey() string { return "" }

func (b *bucket) Close() error { return nil }
