//go:build integration

package objstore

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// TestRealS3 runs the store's tests against the S3 server that the environment
// names.
func TestRealS3(t *testing.T) {
	endpoint := os.Getenv("ALLUVIUM_TEST_S3")
	if endpoint == "" {
		t.Fatal("ALLUVIUM_TEST_S3 is not set: scripts/ci/integration.sh sets it")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", os.Getenv("ALLUVIUM_TEST_S3_KEY"))
	t.Setenv("AWS_SECRET_ACCESS_KEY", os.Getenv("ALLUVIUM_TEST_S3_SECRET"))
	prefix := fmt.Sprintf("s3://alluvium/objstore-test-%d", time.Now().UnixNano())
	s, err := Open(context.Background(), prefix, Options{S3Endpoint: endpoint})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	testStore(t, s)
	testParts(t, s.(*s3Store), 5<<20)
	testPresignedPut(t, s)
}

// A presigned request creates one object with the signed content, and can do nothing else.
func testPresignedPut(t *testing.T, s Store) {
	const key, content = "loads/t/1/a b+c.seg", "the content"
	url, header, err := s.PresignPut(t.Context(), key, int64(len(content)), crc32c.Sum([]byte(content)))
	if err != nil {
		t.Fatal(err)
	}
	f := func(url, body, omitHeader string, want int) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = header.Clone()
		req.Header.Del(omitHeader)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("PUT %q to %s without header %q: status %d, want %d", body, req.URL.Path, omitHeader, res.StatusCode, want)
		}
	}
	f(strings.Replace(url, "/t/", "/u/", 1), content, "", http.StatusForbidden)
	f(url, content+"!", "", http.StatusForbidden)
	f(url, strings.ToUpper(content), "", http.StatusBadRequest)
	f(url, content, "", http.StatusOK)
	f(url, content, "", http.StatusPreconditionFailed)
	f(url, content, "If-None-Match", http.StatusForbidden)
	if info, err := s.Head(t.Context(), key); err != nil || info.Bytes != int64(len(content)) {
		t.Errorf("the object is %+v, %v", info, err)
	}
}
