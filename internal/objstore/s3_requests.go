package objstore

import (
	"context"
	"net/http"
	"strings"
)

// Request describes one HTTP request that S3 has responded to, which is the unit that S3 bills. Each
// retry, page of a listing and part of an upload is a Request.
type Request struct {
	// Purpose is the one set with WithPurpose, or else the top-level directory of the key, such as
	// segments or writes.
	Purpose string
	// Kind is get, get_range, head, list, put or delete. All steps of a multipart upload count as put.
	Kind string
	// Bytes is the declared size of the content that is uploaded or downloaded.
	Bytes int64
}

// PurposeScrub is the purpose of integrity checks.
const PurposeScrub = "scrub"

type purposeKey struct{}

// WithPurpose returns a context whose requests have the given Request.Purpose.
func WithPurpose(ctx context.Context, purpose string) context.Context {
	return context.WithValue(ctx, purposeKey{}, purpose)
}

// observedClient is the HTTP client of a store with Options.OnRequest.
type observedClient struct {
	store   *s3Store
	observe func(Request)
}

// Do implements s3.HTTPClient.
func (c observedClient) Do(req *http.Request) (*http.Response, error) {
	res, err := c.store.transport.Do(req)
	if err != nil {
		return nil, err
	}
	r, key := Request{Kind: strings.ToLower(req.Method)}, strings.TrimPrefix(req.URL.Path, "/")
	if !strings.HasPrefix(req.URL.Host, c.store.bucket+".s3") { // path-style addressing
		_, key, _ = strings.Cut(key, "/")
	}
	switch {
	case req.Method == http.MethodPut || req.Method == http.MethodPost:
		r.Kind, r.Bytes = "put", max(req.ContentLength, 0)
	case req.Method != http.MethodGet:
	case key == "":
		r.Kind, key = "list", req.URL.Query().Get("prefix")
	case req.Header.Get("Range") != "":
		r.Kind = "get_range"
		fallthrough
	default:
		r.Bytes = max(res.ContentLength, 0)
	}
	if r.Purpose, _ = req.Context().Value(purposeKey{}).(string); r.Purpose == "" {
		dir, _, inDir := strings.Cut(strings.TrimPrefix(key, c.store.prefix+"/"), "/")
		if r.Purpose = dir; !inDir {
			r.Purpose = "other"
		}
	}
	c.observe(r)
	return res, nil
}
