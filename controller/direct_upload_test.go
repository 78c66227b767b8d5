package controller

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/testutil"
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

// signingStore presigns uploads to any store.
type signingStore struct{ objstore.Store }

func (signingStore) PresignPut(_ context.Context, key string, _ int64, _ uint32, _ ...objstore.PutOption) (string, http.Header, error) {
	return key, nil, nil
}

func TestUnstagedUploads(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t, func(c *Config) { c.DeepStore = signingStore{c.DeepStore} })
		l.must("PUT", "/tables/events", strings.Replace(testOfflineTable, "{", `{"quota":{"storage":"1M"},`, 1), 200, "")
		load := l.begin("k", "append").ID
		presign := func(name string, crc uint32, bytes, status int) string {
			t.Helper()
			var signed rest.PresignedUpload
			l.request("POST", fmt.Sprintf("/%d/segments/%s/presign?crc=%08x&bytes=%d", load, name, crc, bytes), nil, status, &signed)
			return signed.URL
		}
		file := l.segmentFile("a", nil, 1)
		presign("a", crc32c.Sum(file), len(file), 200)
		most := 1<<20 - len(file) - state.MaxSignedUploads
		key := presign("b", 1, most, 200)
		presign("b", 1, most, 200) // a retry does not count again
		presign("c", 1, state.MaxSignedUploads+1, 403)
		l.stage(load, "a", 1) // nor does the file when it is staged, which ends its reservation
		for i := range state.MaxSignedUploads {
			if signed := presign(fmt.Sprint("d", i), 1, 1, 200) != ""; signed != (i < state.MaxSignedUploads-1) {
				t.Fatalf("upload %d is signed: %v", i, signed)
			}
		}

		// The client can still use a request after the load has ended.
		l.request("DELETE", fmt.Sprintf("/%d", load), nil, 200, nil)
		time.Sleep(3 * loads.Period)
		if err := l.deep.Put(t.Context(), key, strings.NewReader("x"), 1); err != nil {
			t.Fatal(err)
		}
		l.now.Add((20 * time.Minute).Microseconds())
		eventually(t, "the file is deleted and no longer counts", func() bool {
			return !slices.Contains(l.objects(), key) && len(l.State().UnstagedBytes()) == 0
		})
	})
}
