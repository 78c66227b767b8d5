package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
)

// watchedS3 opens a store whose requests are intercepted by before.
func watchedS3(t *testing.T, query string, before s3test.Interceptor) *s3Store {
	t.Helper()
	srv := s3test.Start(t, "deep")
	srv.Intercept(before)
	s, err := Open(t.Context(), "s3://deep/p"+query, Options{S3Endpoint: srv.URL})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s.(*s3Store)
}

// testParts uploads an object slightly larger than two multipart parts, and reads it back.
func testParts(t *testing.T, s *s3Store, partBytes int64, opts ...PutOption) {
	t.Helper()
	s.parts = partSizes{putBytes: partBytes, copyBytes: partBytes, partBytes: partBytes}
	data := make([]byte, 2*partBytes+17)
	rand.NewChaCha8([32]byte{}).Read(data)
	onlySeeks := struct{ io.ReadSeeker }{bytes.NewReader(data)}
	if err := s.Put(t.Context(), "large", onlySeeks, int64(len(data)), opts...); err != nil {
		t.Fatal(err)
	}
	r, err := s.Get(t.Context(), "large")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		t.Errorf("content differs: read %d of %d bytes: %v", len(got), len(data), err)
	}
}

func TestMultipart(t *testing.T) {
	var parts, aborts int
	var fault func(http.ResponseWriter) bool
	s := watchedS3(t, "", func(w http.ResponseWriter, r *http.Request) bool {
		switch q := r.URL.Query(); {
		case q.Get("partNumber") == "2" && fault != nil:
			return fault(w)
		case q.Has("partNumber"):
			parts++
		case q.Has("uploadId") && r.Method == http.MethodDelete:
			aborts++
		}
		return false
	})
	testParts(t, s, 1000)
	if parts != 3 || aborts != 0 {
		t.Errorf("%d parts, %d aborts", parts, aborts)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var cancels bool
	fault = func(w http.ResponseWriter) bool {
		if cancels {
			cancel()
		}
		return s3test.Reject(w, http.StatusForbidden, "AccessDenied", "")
	}
	for i := range 2 {
		err := s.Put(ctx, "failed", bytes.NewReader(make([]byte, 2500)), 2500)
		if err == nil || i == 0 && !strings.Contains(err.Error(), "s3:UploadPart on s3://deep/p/failed: missing permission s3:PutObject") {
			t.Errorf("got %v", err)
		}
		if _, err := s.Head(t.Context(), "failed"); !errors.Is(err, ErrNotFound) || aborts != i+1 {
			t.Errorf("after %d failures: %d aborts, %v", i+1, aborts, err)
		}
		cancels = true
	}
}

func TestStorageHeaders(t *testing.T) {
	var got string
	s := watchedS3(t, "?kmsKey=alias/all&requesterPays=true", func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("X-Amz-Request-Payer") != "requester" {
			return s3test.Reject(w, http.StatusForbidden, "AccessDenied", "")
		}
		if r.Method == http.MethodHead {
			w.Header().Set("X-Amz-Server-Side-Encryption", SSEKMS)
			w.Header().Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "its-own")
			return true
		}
		if r.Method == http.MethodPut && !r.URL.Query().Has("partNumber") || r.URL.Query().Has("uploads") {
			got = strings.Join(strings.Fields(fmt.Sprintln(r.Header.Get("X-Amz-Copy-Source"), r.Header.Get("X-Amz-Storage-Class"),
				r.Header.Get("X-Amz-Server-Side-Encryption"), r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"))), " ")
		}
		return false
	})
	f := func(err error, want string) {
		t.Helper()
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		got = ""
	}
	put := func(opts ...PutOption) error { return s.Put(t.Context(), "k", strings.NewReader("abc"), 3, opts...) }
	f(put(Encrypted("", ""), InClass("")), "aws:kms alias/all")
	f(put(Encrypted(SSES3, ""), InClass("STANDARD_IA")), "STANDARD_IA AES256")
	f(put(Encrypted(SSES3, "key")), "the object store rejected the request: a KMS key requires encryption mode aws:kms")
	f(s.Rewrite(t.Context(), "k", InClass("GLACIER_IR")), "deep/p/k GLACIER_IR aws:kms its-own")
	f(s.Rewrite(t.Context(), "k", InClass(Standard)), "")
	testParts(t, s, 1000, Encrypted(SSEKMS, "other"), InClass("ONEZONE_IA"))
	f(nil, "ONEZONE_IA aws:kms other")
	if err := put(InClass("GLACIER")); !errors.Is(err, ErrRejected) {
		t.Errorf("archival storage class: %v", err)
	}
	if err := stores(t)["file"].Put(t.Context(), "k", strings.NewReader(""), 0, Encrypted(SSES3, "")); !errors.Is(err, ErrRejected) {
		t.Errorf("encryption in a directory store: %v", err)
	}
}

func TestBucketInOtherRegion(t *testing.T) {
	misled := 0
	s := watchedS3(t, "", func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/s3/") {
			return false
		}
		misled++
		w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
		return s3test.Reject(w, http.StatusMovedPermanently, "PermanentRedirect", "")
	})
	testStore(t, s)
	if misled != 1 {
		t.Errorf("%d requests went to the wrong region", misled)
	}
}

func TestURIOptions(t *testing.T) {
	for query, want := range map[string]string{
		"colour=red": "unknown option colour", "secretKey=hush": "credentials are not allowed in the URI", "requesterPays=maybe": "neither true nor false",
		"sse=rot13": "is not supported", "roleArn=me": "is not of the form",
	} {
		_, err := Open(t.Context(), "s3://deep?"+query, Options{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", query, err)
		}
	}
}

// PutEncrypted fails if the store ignores the encryption headers. It must not delete the object,
// because another replica may have written it.
func TestPutEncrypted(t *testing.T) {
	ignores := false
	s := watchedS3(t, "", func(_ http.ResponseWriter, r *http.Request) bool {
		if ignores {
			r.Header.Del("X-Amz-Server-Side-Encryption")
		}
		return false
	})
	if kept, err := PutEncrypted(t.Context(), s, "a", strings.NewReader("abc"), 3, SSEKMS, "key"); err != nil || kept.SSE != SSEKMS || kept.KMSKey != "key" {
		t.Errorf("%+v, %v", kept, err)
	}
	ignores = true
	if _, err := PutEncrypted(t.Context(), s, "b", strings.NewReader("abc"), 3, SSES3, ""); !errors.Is(err, ErrRejected) {
		t.Errorf("an object that was not encrypted: %v", err)
	}
	if _, err := s.Head(t.Context(), "b"); err != nil {
		t.Errorf("the object was deleted: %v", err)
	}
}

// S3 answers a slow request with HTTP 200 before it has finished, so only a result in the body proves success.
func TestResponseWithoutResultIsAnError(t *testing.T) {
	s := watchedS3(t, "", func(w http.ResponseWriter, r *http.Request) bool {
		completes := r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
		if !completes && r.Header.Get("X-Amz-Copy-Source") == "" {
			return false
		}
		fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?>   `)
		return true
	})
	s.parts.putBytes = 10
	if err := s.Put(t.Context(), "large", bytes.NewReader(make([]byte, 100)), 100); err == nil || !IsTransient(err) {
		t.Errorf("multipart upload: got %v, want a transient error", err)
	}
	if err := s.Put(t.Context(), "small", strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	if err := s.Rewrite(t.Context(), "small", InClass("STANDARD_IA")); err == nil || !IsTransient(err) {
		t.Errorf("copy: got %v, want a transient error", err)
	}
}
