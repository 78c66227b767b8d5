package file

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestFindS3 checks globs and prefixes in a bucket.
func TestFindS3(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	backend := s3mem.New()
	srv := httptest.NewServer(gofakes3.New(backend).Server())
	defer srv.Close()
	if err := backend.CreateBucket("b"); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"day=1/a.csv", "day=2/b.csv", "day=2/deep/c.csv", "day=2/_tmp/d.csv", "day=2/note.txt", "odd[1].csv", "e.csv"} {
		if _, err := backend.PutObject("b", key, nil, strings.NewReader("id\n1\n"), 5, nil); err != nil {
			t.Fatal(err)
		}
	}
	f := func(want string, keys ...string) {
		t.Helper()
		for i := range keys {
			keys[i] = "s3://b/" + keys[i]
		}
		inputs, err := Find(t.Context(), keys, Options{S3: objstore.Options{S3Endpoint: srv.URL}})
		var got []string
		for _, in := range inputs {
			got = append(got, strings.TrimPrefix(in.Path, "s3://b/"))
		}
		if err != nil {
			got = append(got, "error")
		}
		if s := strings.Join(got, " "); s != want {
			t.Fatalf("%v: %s, want %s (%v)", keys, s, want, err)
		}
	}
	f("day=1/a.csv day=2/b.csv", "day=*/*.csv")
	f("day=1/a.csv day=2/b.csv day=2/deep/c.csv", "day=*/**/*.csv")
	f("day=2/b.csv day=2/deep/c.csv", "day=2/**")
	f("day=1/a.csv", "day=[!2]/*")
	f("day=1/a.csv day=2/b.csv", "day=[1-2]/{a,b}.csv")
	f("odd[1].csv", "odd[1].csv")
	f("day=2/_tmp/d.csv", "day=2/_tmp/*")
	f("day=2/b.csv day=2/deep/c.csv", "day=2")
	f("error", "day=[")
	f("error", "none*.csv")
}

// Small objects are prefetched concurrently, and stopping early does not deadlock.
func TestPrefetch(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	backend := s3mem.New()
	fake := gofakes3.New(backend).Server()
	var mu sync.Mutex
	waiting, together := 0, make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if mu.Lock(); r.Method == http.MethodGet {
			if waiting++; waiting == prefetchFiles {
				close(together)
			}
		}
		mu.Unlock()
		<-together // block until enough requests are in flight
		fake.ServeHTTP(w, r)
	}))
	defer srv.Close()
	if err := backend.CreateBucket("b"); err != nil {
		t.Fatal(err)
	}
	var inputs []Input
	for i := range 3 * prefetchFiles {
		key, text := fmt.Sprintf("%03d.csv", i), fmt.Sprintf("id\n%d\n", i)
		if _, err := backend.PutObject("b", key, nil, strings.NewReader(text), int64(len(text)), nil); err != nil {
			t.Fatal(err)
		}
		inputs = append(inputs, Input{Path: "s3://b/" + key, Format: CSV, Bytes: int64(len(text))})
	}
	stores := NewStores(objstore.Options{S3Endpoint: srv.URL})
	defer stores.Close()
	stop := stores.Prefetch(t.Context(), inputs)
	other := stores.Prefetch(t.Context(), inputs[:3])
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{Name: "id", Type: schema.Int64}}}
	for i, in := range inputs[:2*prefetchFiles] {
		for range 1 + i%2 { // every other object is read twice
			r, err := Open(t.Context(), in, s, Options{Stores: stores})
			if err != nil {
				t.Fatal(err)
			}
			if b, err := r.Next(t.Context()); err != nil || b.Cols[0].Int64s[0] != int64(i) {
				t.Fatalf("%s: %v", in.Path, err)
			}
			r.Close()
		}
	}
	other()
	stop()
}
