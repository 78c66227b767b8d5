package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/alluviumdb/alluvium/internal/awsconf"
)

// s3Store keeps objects in a bucket below a prefix.
type s3Store struct {
	// client is replaced when the bucket turns out to be in another region.
	client         atomic.Pointer[s3.Client]
	transport      *http.Client
	bucket, prefix string
	storage        Storage
	parts          partSizes
}

// attempts is the SDK's attempt limit. It is low because callers retry and report the outage.
const attempts = 3

// writeConflict is S3's error code for a conditional write that overlaps another request for the same key. The
// other request may fail too, so the code does not mean that the object exists.
const writeConflict = "ConditionalRequestConflict"

// idleConnections is the number of connections that stay open for the next requests.
const idleConnections = 288

func openS3(ctx context.Context, bucket, prefix string, o Options) (*s3Store, error) {
	cfg, transport, err := awsconf.Load(ctx, o.Access)
	if err != nil {
		return nil, fmt.Errorf("deep store: %w", err)
	}
	cfg.Region, cfg.RetryMaxAttempts = cmp.Or(cfg.Region, awsconf.DefaultRegion), attempts
	// Keep many connections alive, because queries read many ranges concurrently and opening a
	// connection costs more than a request.
	pool := transport.Transport.(*http.Transport)
	pool.MaxIdleConns, pool.MaxIdleConnsPerHost = idleConnections, idleConnections
	withStallTimeout(pool, stallTimeout)
	s := &s3Store{transport: transport, bucket: bucket, prefix: prefix, storage: o.Storage, parts: defaultParts}
	s.client.Store(s3.NewFromConfig(cfg, func(opt *s3.Options) {
		// Do not log responses that lack a checksum. The stored files contain their own checksums.
		opt.DisableLogOutputChecksumValidationSkipped = true
		opt.Retryer = retry.AddWithErrorCodes(opt.Retryer, writeConflict)
		if o.S3Endpoint != "" {
			opt.BaseEndpoint = aws.String(o.S3Endpoint)
			opt.UsePathStyle = true
		}
		if o.OnRequest != nil {
			opt.HTTPClient = observedClient{s, o.OnRequest}
		}
		if o.RequesterPays {
			opt.APIOptions = append(opt.APIOptions, smithyhttp.SetHeaderValue("X-Amz-Request-Payer", "requester"))
		}
	}))
	return s, nil
}

// call runs a request. On a region redirect it switches the client and retries.
func call[T any](s *s3Store, key string, request func(*s3.Client) (T, error)) (T, error) {
	client := s.client.Load()
	out, err := request(client)
	err = awsconf.Explain(err, s.URI(key))
	if e := new(awsconf.Error); errors.As(err, &e) && e.Region != "" && e.Region != client.Options().Region {
		client = s3.New(client.Options(), func(o *s3.Options) { o.Region = e.Region })
		s.client.Store(client)
		out, err = request(client)
		err = awsconf.Explain(err, s.URI(key))
	}
	return out, s.translate(key, err)
}

func (s *s3Store) full(key string) (*string, error) {
	if err := cleanKey(key); err != nil {
		return nil, err
	}
	return aws.String(path.Join(s.prefix, key)), nil
}

// translate maps an error from awsconf.Explain to this package's errors.
func (s *s3Store) translate(key string, err error) error {
	if err == nil {
		return nil
	}
	var e *awsconf.Error
	if !errors.As(err, &e) {
		return fmt.Errorf("deep store: %s: %w", s.URI(key), err)
	}
	switch e.Code {
	case "PreconditionFailed":
		return fmt.Errorf("%w: %s", ErrExists, s.URI(key))
	case "NoSuchKey", "NotFound":
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	case "InvalidRange":
		return fmt.Errorf("%w: %s", ErrRange, s.URI(key))
	}
	if isPermanent(e) {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return err
}

// isPermanent reports whether a retry is pointless: a wrong region, or 4xx other than timeouts,
// throttling, clock skew, expired tokens and write conflicts.
func isPermanent(e *awsconf.Error) bool {
	switch {
	case e.Kind == awsconf.Throttled, e.Kind == awsconf.ClockSkew, e.Kind == awsconf.Expired, e.Code == "RequestTimeout", e.Code == writeConflict:
		return false
	case e.Kind == awsconf.OtherRegion:
		return true
	}
	return e.Status >= 400 && e.Status < 500 && e.Status != http.StatusRequestTimeout && e.Status != http.StatusTooManyRequests
}

func (s *s3Store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	name, err := s.full(key)
	if err != nil {
		return nil, err
	}
	out, err := call(s, key, func(c *s3.Client) (*s3.GetObjectOutput, error) {
		return c.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: name})
	})
	if err != nil {
		return nil, err
	}
	return out.Body, nil
}

func (s *s3Store) GetRange(ctx context.Context, key string, off int64, p []byte) error {
	if len(p) == 0 {
		return nil
	}
	name, err := s.full(key)
	if err != nil {
		return err
	}
	rng := fmt.Sprintf("bytes=%d-%d", off, off+int64(len(p))-1)
	out, err := call(s, key, func(c *s3.Client) (*s3.GetObjectOutput, error) {
		return c.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: name, Range: &rng}, skipChecksumValidation)
	})
	if err != nil {
		return err
	}
	defer out.Body.Close()
	n, err := io.ReadFull(out.Body, p)
	if errors.Is(err, io.ErrUnexpectedEOF) && int64(n) == aws.ToInt64(out.ContentLength) {
		return fmt.Errorf("%w: %s at offset %d", ErrRange, key, off)
	}
	return err
}

// skipChecksumValidation disables checksum validation for range reads, because the checksum covers the
// whole object.
func skipChecksumValidation(o *s3.Options) {
	o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
}

func (s *s3Store) Head(ctx context.Context, key string) (Info, error) {
	name, err := s.full(key)
	if err != nil {
		return Info{}, err
	}
	out, err := call(s, key, func(c *s3.Client) (*s3.HeadObjectOutput, error) {
		return c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &s.bucket, Key: name})
	})
	if err != nil {
		return Info{}, err
	}
	return Info{
		Key: key, Bytes: aws.ToInt64(out.ContentLength),
		Version: aws.ToString(out.ETag), Modified: aws.ToTime(out.LastModified),
		Storage: Storage{Class: cmp.Or(string(out.StorageClass), Standard), SSE: string(out.ServerSideEncryption), KMSKey: aws.ToString(out.SSEKMSKeyId)},
	}, nil
}

func (s *s3Store) List(ctx context.Context, prefix string, each func(Info) error) error {
	return s.ListAfter(ctx, prefix, "", each)
}

// ListAfter implements Store.
func (s *s3Store) ListAfter(ctx context.Context, prefix, after string, each func(Info) error) error {
	base := ""
	if s.prefix != "" {
		base = s.prefix + "/"
	}
	in := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(base + prefix)}
	if after != "" {
		in.StartAfter = aws.String(base + after)
	}
	for {
		page, err := call(s, prefix, func(c *s3.Client) (*s3.ListObjectsV2Output, error) { return c.ListObjectsV2(ctx, in) })
		if err != nil {
			return err
		}
		for _, o := range page.Contents {
			info := Info{
				Key: strings.TrimPrefix(aws.ToString(o.Key), base), Bytes: aws.ToInt64(o.Size),
				Version: aws.ToString(o.ETag), Modified: aws.ToTime(o.LastModified),
				Storage: Storage{Class: cmp.Or(string(o.StorageClass), Standard)},
			}
			if err := each(info); err != nil {
				return err
			}
		}
		if in.ContinuationToken = page.NextContinuationToken; !aws.ToBool(page.IsTruncated) || aws.ToString(in.ContinuationToken) == "" {
			return nil
		}
	}
}

func (s *s3Store) Delete(ctx context.Context, key string) error {
	name, err := s.full(key)
	if err != nil {
		return err
	}
	_, err = call(s, key, func(c *s3.Client) (*s3.DeleteObjectOutput, error) {
		return c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: name})
	})
	return err
}

func (s *s3Store) base() string {
	if s.prefix == "" {
		return "s3://" + s.bucket
	}
	return "s3://" + s.bucket + "/" + s.prefix
}

// ClusterKey implements Store.
func (s *s3Store) ClusterKey() string { return "" }

func (s *s3Store) URI(key string) string { return s.base() + "/" + key }

func (s *s3Store) Key(uri string) (string, error) { return keyOf(s.base(), uri) }

// Close closes idle connections.
func (s *s3Store) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}
