package controller

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
)

// A client uploads to S3 itself, and falls back to the controller if S3 rejects it.
func TestDirectUpload(t *testing.T) {
	s3 := s3test.Start(t, "bucket")
	var mu sync.Mutex
	requests := map[string]int{} // the controller's requests for loaded files, by kind
	store, err := objstore.Open(t.Context(), "s3://bucket/a/b", objstore.Options{S3Endpoint: s3.URL, OnRequest: func(r objstore.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Purpose == "loads" {
			requests[r.Kind]++
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	var denied atomic.Bool
	s3.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		signed := r.URL.Query().Get("X-Amz-SignedHeaders")
		if signed != "" && signed != "content-length;host;if-none-match;x-amz-checksum-crc32c" {
			t.Errorf("the signature covers %s", signed)
		}
		if signed != "" && denied.Load() {
			w.WriteHeader(http.StatusForbidden)
			return true
		}
		return false
	})
	l := newLoader(t, func(c *Config) { c.DeepStore = store })
	api := httptest.NewServer(l.http.Config.Handler)
	defer api.Close()
	client, err := rest.NewLoadClient(&rest.Client{Address: api.URL})
	if err != nil {
		t.Fatal(err)
	}
	client.MinDirectBytes = 0
	load := l.begin("k", "append").ID
	stage := func(name string, file []byte, want map[string]int) error {
		t.Helper()
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		err := client.Stage(t.Context(), "events", load, name, path, crc32c.Sum(file))
		mu.Lock()
		defer mu.Unlock()
		if !maps.Equal(requests, want) {
			t.Errorf("segment %s: the controller made the requests %v, want %v", name, requests, want)
		}
		clear(requests)
		return err
	}

	a, footer := l.segmentFile("a", nil, 1, 2), map[string]int{"head": 1, "get_range": 3}
	for _, want := range []map[string]int{footer, nil} { // the second is a retry
		if err := stage("a", a, want); err != nil {
			t.Fatal(err)
		}
	}
	if seg := l.State().Segment("a"); seg.Rows != 2 || seg.Crc != crc32c.Sum(a) || seg.Bytes != uint64(len(a)) {
		t.Errorf("staged %v", seg)
	}
	if err := stage("b", a, footer); !strings.Contains(fmt.Sprint(err), "does not match") {
		t.Errorf("a file with another name: %v", err)
	}
	denied.Store(true)
	if err := stage("c", l.segmentFile("c", nil, 3), map[string]int{"put": 1}); err != nil {
		t.Fatal(err)
	}
	l.request("POST", fmt.Sprintf("/%d/segments/absent?crc=1", load), nil, 404, nil)
	l.request("DELETE", fmt.Sprintf("/%d", load), nil, 200, nil)
	l.request("POST", fmt.Sprintf("/%d/segments/d/presign?crc=1&bytes=1", load), nil, 409, nil)
}
