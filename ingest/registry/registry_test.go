package registry

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func record(id uint32, at time.Time) []ingest.Record {
	return []ingest.Record{{Value: []byte("{}")}, {Value: binary.BigEndian.AppendUint32([]byte{0}, id), Timestamp: at.UnixMicro()}}
}

// serve starts a fake registry that fails with the status in fault, if nonzero.
func serve(t *testing.T, fault *atomic.Int32) *httptest.Server {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, known := map[string]string{
			"/schemas/ids/1":             `{"schema":"one"}`,
			"/schemas/ids/2":             `{"schema":"two","schemaType":"PROTOBUF","references":[{"name":"a","subject":"s/a","version":1},{"name":"b","subject":"b","version":3}]}`,
			"/subjects/s%2Fa/versions/1": `{"schema":"A","references":[{"name":"b","subject":"b","version":3}]}`,
			"/subjects/b/versions/3":     `{"schema":"B"}`,
		}[r.URL.EscapedPath()]
		switch user, password, _ := r.BasicAuth(); {
		case fault.Load() != 0:
			w.WriteHeader(int(fault.Load()))
			answer = "<html>"
		case user != "me" || password != "secret:1":
			w.WriteHeader(http.StatusUnauthorized)
			answer = `{"error_code":401,"message":"Unauthorized"}`
		case !known:
			w.WriteHeader(http.StatusNotFound)
			answer = `{"error_code":40403,"message":"Schema not found"}`
		}
		fmt.Fprint(w, answer)
	}))
	t.Cleanup(s.Close)
	return s
}

func client(t *testing.T, urls ...string) *Client {
	c, err := New(map[string]string{schema.RegistryURL: strings.Join(urls, ","), "schema.registry.basic.auth.user.info": "me:secret:1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestOutageRejectsNothing(t *testing.T) {
	var fault atomic.Int32
	c, ctx := client(t, serve(t, &fault).URL), context.Background()
	for _, status := range []int32{200, 401, 404, 500, 503} {
		fault.Store(status)
		if err := c.Resolve(ctx, record(2, time.Unix(0, 0))); err == nil {
			t.Errorf("no error while the registry returns status %d", status)
		}
	}
	fault.Store(0)
	for range 2 { // the second round is served from the cache
		records := record(2, time.Now())
		if err := c.Resolve(ctx, records); err != nil || records[0].Schema != nil || fmt.Sprint(*records[1].Schema) != "{2  PROTOBUF two [{b B} {a A}]}" {
			t.Fatalf("%v, %v", records[1].Schema, err)
		}
		fault.Store(500)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if err := c.Resolve(ended, record(1, time.Now())); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("error %v would be mistaken for an empty fetch", err)
	}
}

func TestUnknownSchema(t *testing.T) {
	var works, fails atomic.Int32
	fails.Store(503)
	good, bad := serve(t, &works).URL, serve(t, &fails).URL
	c, now := client(t, good), time.Now()
	c.now = func() time.Time { return now }
	f := func(c *Client, id uint32, at time.Time, waits bool) {
		t.Helper()
		records := record(id, at)
		if err := c.Resolve(context.Background(), records); (err != nil) != waits || !waits && (records[1].Schema.Format == "") != (id != 1) {
			t.Errorf("schema %d: %v, %v", id, records[1].Schema, err)
		}
	}
	future := now.Add(time.Hour)
	f(c, 5, now.Add(-time.Minute), false)
	f(c, 6, future, true)
	now = now.Add(grace)
	f(c, 6, future, false)
	f(client(t, bad, good), 1, now, false)
	f(client(t, bad, good), 5, time.Unix(0, 0), true) // the failing registry might have the schema
}

func TestSettings(t *testing.T) {
	for key, want := range map[string]string{
		schema.RegistryURL: "not a URL", "basic.auth.credentials.source": "USER_INFO", "schema.registry.ssl.truststore.location": "supply PEM",
		"schema.registry.ssl.truststore.certificates": "no PEM certificate",
	} {
		properties := map[string]string{schema.RegistryURL: "https://registry"}
		properties[key] = "x"
		if _, err := New(properties); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// Resolve makes progress even if each attempt is slow and ends before all IDs are fetched.
func TestManyUnknownSchemas(t *testing.T) {
	const ids, perAttempt = 600, 150
	var asked atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1) > perAttempt {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error_code":40403}`)
	}))
	defer s.Close()
	for _, written := range testutil.Scale([]time.Duration{-time.Hour}, []time.Duration{-time.Hour, 0, time.Hour}) {
		c, now := client(t, s.URL), time.Now()
		c.now = func() time.Time { return now }
		var records []ingest.Record
		for id := range uint32(ids) {
			records = append(records, record(100+id, now.Add(written))[1])
		}
		for attempt := 0; c.Resolve(context.Background(), records) != nil; attempt++ {
			if attempt == 200 {
				t.Fatalf("records timestamped %v from now are never resolved", written)
			}
			now = now.Add(time.Second / 2)
			asked.Store(0)
		}
		for _, r := range records {
			if r.Schema == nil || r.Schema.Format != "" {
				t.Fatalf("schema %v", r.Schema)
			}
		}
	}
}

// hangingHost never answers requests to the host "hangs", and passes the others to a handler.
type hangingHost struct{ http.Handler }

func (h hangingHost) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == "hangs" {
		<-r.Context().Done()
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

// A schema with references takes several requests, which must not all wait for the same URL.
func TestHangingURLDoesNotBlockASchemaWithReferences(t *testing.T) {
	handler := serve(t, new(atomic.Int32)).Config.Handler
	synctest.Test(t, func(t *testing.T) {
		c := client(t, "http://hangs", "http://works")
		c.http.Transport = hangingHost{handler}
		ctx, cancel := context.WithTimeout(t.Context(), 2*requestTimeout)
		defer cancel()
		if err := c.Resolve(ctx, record(2, time.Now())); err != nil {
			t.Error(err)
		}
	})
}

// memoryRegistry returns a client of a registry that has the schemas for which exists returns true.
func memoryRegistry(t *testing.T, exists func() bool) *Client {
	c := client(t, "http://works")
	c.http.Transport = hangingHost{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if exists() {
			fmt.Fprint(w, `{"schema":"s"}`)
			return
		}
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error_code":40403}`)
	})}
	return c
}

func TestBatchWithMoreSchemasThanTheCacheHolds(t *testing.T) {
	c := memoryRegistry(t, func() bool { return true })
	var records []ingest.Record
	for id := range uint32(maxSchemas + 1) {
		records = append(records, record(id, time.Now())[1])
	}
	if err := c.Resolve(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	if slices.ContainsFunc(records, func(r ingest.Record) bool { return r.Schema == nil }) || len(c.known) > maxSchemas {
		t.Errorf("a record has no schema, or the cache has too many (%d)", len(c.known))
	}
}

func TestCacheOfLargeSchemasIsLimited(t *testing.T) {
	c, text := client(t, "http://works"), strings.Repeat("s", maxCachedBytes/8)
	c.http.Transport = hangingHost{http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"schema":"%s"}`, text) })}
	for id := range uint32(10) {
		if err := c.Resolve(t.Context(), record(id, time.Now())); err != nil || len(c.known) == 0 || len(c.known) > 8 {
			t.Fatalf("%d schemas are cached (error: %v)", len(c.known), err)
		}
	}
}

// A bogus record can name an ID that the registry assigns much later, when one of its nodes lags.
func TestGracePeriodBeginsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := memoryRegistry(t, func() bool { return false })
		waits := func() bool { return c.Resolve(t.Context(), record(7, time.Now())) != nil }
		for range 2 {
			if !waits() {
				t.Fatal("the record does not wait for its schema")
			}
			for range 100 { // a steady flow of bogus records waits only once
				if time.Sleep(grace); waits() {
					t.Fatal("the record waits after the grace period")
				}
			}
			time.Sleep(time.Hour)
		}
	})
}
