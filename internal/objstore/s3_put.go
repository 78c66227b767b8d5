package objstore

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"
)

// partSizes holds the multipart thresholds and part size.
type partSizes struct {
	// putBytes and copyBytes are the sizes above which uploads and copies use multipart.
	putBytes, copyBytes int64
	partBytes           int64
}

// defaultParts uses multipart for uploads longer than about a second, because parts are sent in
// parallel and retried separately. S3 copies at most 5 GiB at once.
var defaultParts = partSizes{putBytes: 64 << 20, copyBytes: 5 << 30, partBytes: 16 << 20}

const (
	maxParts    = 10_000 // S3's limit
	partsAtOnce = 4
	// abortTimeout bounds the abort of a multipart upload, which runs even after cancellation.
	abortTimeout = 10 * time.Second
)

// target is an object that is being written.
type target struct {
	key  string
	name *string // key with the store's prefix
	size int64
	Storage
	ifNoneMatch *string
}

func (t *target) kmsKey() *string {
	if t.KMSKey == "" {
		return nil
	}
	return &t.KMSKey
}

// bucketKey enables S3 Bucket Keys. Otherwise each range read makes a slow, billed, rate-limited
// KMS call.
func (t *target) bucketKey() *bool {
	if t.SSE != SSEKMS {
		return nil
	}
	return aws.Bool(true)
}

func (s *s3Store) Put(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error {
	return s.put(ctx, &target{key: key, size: size}, r, opts)
}

func (s *s3Store) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...PutOption) error {
	return s.put(ctx, &target{key: key, size: size, ifNoneMatch: aws.String("*")}, r, opts)
}

func (s *s3Store) put(ctx context.Context, t *target, r io.ReadSeeker, opts []PutOption) (err error) {
	if t.name, err = s.full(t.key); err != nil {
		return err
	}
	if t.Storage, err = s.storage.with(opts); err != nil {
		return err
	}
	at, err := ReaderAt(r, t.size)
	if err != nil {
		return err
	}
	if t.size > s.parts.putBytes {
		return s.putParts(ctx, t, at)
	}
	_, err = call(s, t.key, func(c *s3.Client) (*s3.PutObjectOutput, error) {
		return c.PutObject(ctx, &s3.PutObjectInput{
			Bucket: &s.bucket, Key: t.name, Body: io.NewSectionReader(at, 0, t.size), ContentLength: &t.size, IfNoneMatch: t.ifNoneMatch,
			StorageClass: types.StorageClass(t.Class), ServerSideEncryption: types.ServerSideEncryption(t.SSE),
			SSEKMSKeyId: t.kmsKey(), BucketKeyEnabled: t.bucketKey(),
		})
	})
	return err
}

// presignedLifetime is how long a client has to start a presigned request.
const presignedLifetime = 5 * time.Minute

// PresignPut implements Store. The signature covers If-None-Match, so that the client cannot replace the
// object after it has been validated.
func (s *s3Store) PresignPut(ctx context.Context, key string, size int64, crc uint32, opts ...PutOption) (_ string, _ http.Header, err error) {
	t := &target{}
	if t.name, err = s.full(key); err != nil {
		return "", nil, err
	}
	if t.Storage, err = s.storage.with(opts); err != nil {
		return "", nil, err
	}
	req, err := s3.NewPresignClient(s.client.Load()).PresignPutObject(ctx, &s3.PutObjectInput{
		Bucket: &s.bucket, Key: t.name, ContentLength: &size, IfNoneMatch: aws.String("*"),
		ChecksumCRC32C: aws.String(base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))),
		StorageClass:   types.StorageClass(t.Class), ServerSideEncryption: types.ServerSideEncryption(t.SSE),
		SSEKMSKeyId: t.kmsKey(), BucketKeyEnabled: t.bucketKey(),
	}, func(o *s3.PresignOptions) {
		o.Expires = presignedLifetime
		// S3 honors some of the options only as headers, so they must not move to the query string.
		o.Presigner = v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping, o.DisableHeaderHoisting = true, true })
	})
	if err != nil {
		return "", nil, err
	}
	return req.URL, req.SignedHeader, nil
}

func (s *s3Store) putParts(ctx context.Context, t *target, r io.ReaderAt) error {
	return s.multipartUpload(ctx, t, func(ctx context.Context, c *s3.Client, p part) (types.CompletedPart, error) {
		out, err := c.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: &s.bucket, Key: t.name, UploadId: p.upload, PartNumber: &p.number,
			Body: io.NewSectionReader(r, p.off, p.size), ContentLength: &p.size, ChecksumAlgorithm: p.checksum,
		})
		if err != nil {
			return types.CompletedPart{}, err
		}
		return types.CompletedPart{PartNumber: &p.number, ETag: out.ETag, ChecksumCRC32: out.ChecksumCRC32}, nil
	})
}

// part is one part of a multipart upload.
type part struct {
	upload    *string
	checksum  types.ChecksumAlgorithm
	number    int32
	off, size int64
}

// multipartUpload builds an object from the parts that send uploads. It aborts on failure because
// S3 bills for orphaned parts.
func (s *s3Store) multipartUpload(ctx context.Context, t *target, send func(context.Context, *s3.Client, part) (types.CompletedPart, error)) (err error) {
	var checksum types.ChecksumAlgorithm
	if s.client.Load().Options().RequestChecksumCalculation != aws.RequestChecksumCalculationWhenRequired {
		checksum = types.ChecksumAlgorithmCrc32
	}
	begun, err := call(s, t.key, func(c *s3.Client) (*s3.CreateMultipartUploadOutput, error) {
		return c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
			Bucket: &s.bucket, Key: t.name, ChecksumAlgorithm: checksum,
			StorageClass: types.StorageClass(t.Class), ServerSideEncryption: types.ServerSideEncryption(t.SSE),
			SSEKMSKeyId: t.kmsKey(), BucketKeyEnabled: t.bucketKey(),
		})
	})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = s.abort(ctx, t, begun.UploadId, err)
		}
	}()
	size := max(s.parts.partBytes, (t.size+maxParts-1)/maxParts)
	done := make([]types.CompletedPart, (t.size+size-1)/size)
	g, partCtx := errgroup.WithContext(ctx)
	g.SetLimit(partsAtOnce)
	for i := range done {
		off := int64(i) * size
		p := part{begun.UploadId, checksum, int32(i + 1), off, min(size, t.size-off)}
		g.Go(func() (err error) {
			if err := partCtx.Err(); err != nil {
				return err
			}
			done[i], err = call(s, t.key, func(c *s3.Client) (types.CompletedPart, error) { return send(partCtx, c, p) })
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	out, err := call(s, t.key, func(c *s3.Client) (*s3.CompleteMultipartUploadOutput, error) {
		return c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: &s.bucket, Key: t.name, UploadId: begun.UploadId, IfNoneMatch: t.ifNoneMatch,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: done},
		})
	})
	// S3 sends HTTP 200 before the upload is complete, and the outcome in the body. The SDK takes an empty body for success.
	if err == nil && out.ETag == nil && out.Key == nil {
		return s.translate(t.key, errors.New("S3 returned no result for CompleteMultipartUpload"))
	}
	return err
}

// abort aborts an upload and returns cause, annotated if the abort failed.
func (s *s3Store) abort(ctx context.Context, t *target, upload *string, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_, err := call(s, t.key, func(c *s3.Client) (*s3.AbortMultipartUploadOutput, error) {
		return c.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.bucket, Key: t.name, UploadId: upload})
	})
	if gone := new(types.NoSuchUpload); err != nil && !errors.As(err, &gone) {
		return fmt.Errorf("%w; could not abort the multipart upload: %s", cause, err.Error()) // only the cause determines retryability
	}
	return cause
}

// Rewrite copies the object onto itself. The request always specifies the storage class and KMS
// key, even if unchanged, because S3 would otherwise reset them to the bucket's defaults.
func (s *s3Store) Rewrite(ctx context.Context, key string, opts ...PutOption) error {
	info, err := s.Head(ctx, key)
	if err != nil {
		return err
	}
	t := &target{key: key, size: info.Bytes}
	if t.Storage, err = info.with(opts); err != nil || t.Storage == info.Storage {
		return err
	}
	if t.name, err = s.full(key); err != nil {
		return err
	}
	source := (&url.URL{Path: s.bucket + "/" + *t.name}).EscapedPath()
	if t.size > s.parts.copyBytes {
		return s.copyParts(ctx, t, source)
	}
	out, err := call(s, key, func(c *s3.Client) (*s3.CopyObjectOutput, error) {
		return c.CopyObject(ctx, &s3.CopyObjectInput{
			Bucket: &s.bucket, Key: t.name, CopySource: &source,
			// Without this, some S3-compatible stores consider a copy onto the same key to change
			// nothing.
			MetadataDirective: types.MetadataDirectiveReplace,
			StorageClass:      types.StorageClass(t.Class), ServerSideEncryption: types.ServerSideEncryption(t.SSE),
			SSEKMSKeyId: t.kmsKey(), BucketKeyEnabled: t.bucketKey(),
		})
	})
	if err == nil && (out.CopyObjectResult == nil || out.CopyObjectResult.ETag == nil) { // as in multipartUpload
		return s.translate(key, errors.New("S3 returned no result for CopyObject"))
	}
	return err
}

func (s *s3Store) copyParts(ctx context.Context, t *target, source string) error {
	return s.multipartUpload(ctx, t, func(ctx context.Context, c *s3.Client, p part) (types.CompletedPart, error) {
		out, err := c.UploadPartCopy(ctx, &s3.UploadPartCopyInput{
			Bucket: &s.bucket, Key: t.name, UploadId: p.upload, PartNumber: &p.number,
			CopySource: &source, CopySourceRange: aws.String(fmt.Sprintf("bytes=%d-%d", p.off, p.off+p.size-1)),
		})
		if err != nil {
			return types.CompletedPart{}, err
		}
		if out.CopyPartResult == nil {
			return types.CompletedPart{}, errors.New("S3 returned no result for UploadPartCopy")
		}
		return types.CompletedPart{PartNumber: &p.number, ETag: out.CopyPartResult.ETag, ChecksumCRC32: out.CopyPartResult.ChecksumCRC32}, nil
	})
}

// ReaderAt adapts r to io.ReaderAt. It returns ErrSize unless r has size bytes.
func ReaderAt(r io.ReadSeeker, size int64) (io.ReaderAt, error) {
	if end, err := r.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	} else if end != size {
		return nil, fmt.Errorf("%w: got %d bytes, expected %d", ErrSize, end, size)
	}
	if at, ok := r.(io.ReaderAt); ok {
		return at, nil
	}
	return &seekingReader{r: r}, nil
}

// seekingReader implements io.ReaderAt on top of an io.ReadSeeker.
type seekingReader struct {
	mu sync.Mutex
	r  io.ReadSeeker
}

// ReadAt implements io.ReaderAt.
func (s *seekingReader) ReadAt(p []byte, off int64) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.r.Seek(off, io.SeekStart); err != nil {
		return 0, err
	}
	return io.ReadFull(s.r, p)
}
