// Package s3test provides an in-process S3 server with request interception.
package s3test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Server is an S3 that keeps its objects in memory.
type Server struct {
	URL     string
	t       testing.TB
	backend *s3mem.Backend

	mu     sync.Mutex
	before Interceptor
}

// Interceptor runs before each request and reports whether it handled it.
type Interceptor func(http.ResponseWriter, *http.Request) bool

// Start runs a server with the given buckets until the test ends. It also calls Credentials.
func Start(t testing.TB, buckets ...string) *Server {
	t.Helper()
	s := &Server{t: t, backend: s3mem.New()}
	for _, b := range buckets {
		s.must(s.backend.CreateBucket(b))
	}
	inner := gofakes3.New(s.backend).Server()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		answered := s.before != nil && s.before(w, r)
		s.mu.Unlock()
		if !answered {
			inner.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(srv.Close)
	Credentials(t)
	s.URL = srv.URL
	return s
}

// Credentials sets AWS keys in the environment for the duration of a test, unless keys are already
// set. The server accepts any keys. Parallel tests cannot change the environment, so their TestMain
// or parent test must set the keys.
func Credentials(t testing.TB) {
	if os.Getenv("AWS_ACCESS_KEY_ID") == "" {
		t.Setenv("AWS_ACCESS_KEY_ID", "s3test")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "s")
	}
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// Intercept passes all later requests to f, one at a time. A nil f removes the interceptor.
func (s *Server) Intercept(f Interceptor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before = f
}

// Reject writes an S3 error response and returns true.
func Reject(w http.ResponseWriter, status int, code, message string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
	return true
}

// Put writes an object.
func (s *Server) Put(bucket, key, content string) {
	s.t.Helper()
	_, err := s.backend.PutObject(bucket, key, map[string]string{}, strings.NewReader(content), int64(len(content)), nil)
	s.must(err)
}

// Delete deletes an object.
func (s *Server) Delete(bucket, key string) {
	s.t.Helper()
	_, err := s.backend.DeleteObject(bucket, key)
	s.must(err)
}

// Keys lists the objects below a prefix.
func (s *Server) Keys(bucket, prefix string) (keys []string) {
	s.t.Helper()
	list, err := s.backend.ListBucket(bucket, &gofakes3.Prefix{HasPrefix: true, Prefix: prefix}, gofakes3.ListBucketPage{})
	s.must(err)
	for _, o := range list.Contents {
		keys = append(keys, o.Key)
	}
	return keys
}
