package bucket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture holds a fake bucket and the deep store that its readers share.
type fixture struct {
	*s3test.Server
	t      *testing.T
	deep   objstore.Store
	faults chan error
}

func newFixture(t *testing.T) *fixture {
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	must(t, err)
	return &fixture{s3test.Start(t, "in"), t, deep, make(chan error, 1)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (fx *fixture) FetchRetry(_ uint32, _ int, err error) {
	select {
	case fx.faults <- err:
	default:
	}
}

func (fx *fixture) source(properties ...string) *Source {
	fx.t.Helper()
	cfg := &schema.StreamConfig{Topic: "s3://in/p/", Properties: map[string]string{DefaultEndpoint: fx.URL, "stream.s3.poll": "10ms"}}
	for pair := range slices.Chunk(properties, 2) {
		cfg.Properties[pair[0]] = pair[1]
	}
	s, warnings, err := Open(WithLedger(fx.t.Context(), fx.deep, "sources/t/"), cfg, fx.FetchRetry)
	if must(fx.t, err); len(warnings) > 0 {
		fx.t.Fatal(warnings)
	}
	fx.t.Cleanup(func() { s.Close() })
	return s
}

// put writes a file with a record for each name.
func (fx *fixture) put(key string, names ...string) {
	var b strings.Builder
	for _, n := range names {
		fmt.Fprintf(&b, "{\"n\":%q}\n", n)
	}
	fx.Put("in", key, b.String())
}

// follower reads a source and collects the records and their offsets.
type follower struct {
	t       *testing.T
	r       ingest.Reader
	names   []string
	offsets []ingest.Offset
}

func follow(t *testing.T, s *Source, at ingest.Offset) *follower {
	t.Helper()
	r, err := s.Open(t.Context(), 0, ingest.Position{Offset: at})
	must(t, err)
	t.Cleanup(func() { r.Close() })
	return &follower{t: t, r: r}
}

var beginning = position{}.offset()

// read reads until there are n records in all.
func (f *follower) read(n int) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for len(f.names) < n {
		b, err := f.r.Fetch(ctx)
		if err != nil {
			return fmt.Errorf("after %d of %d records: %w", len(f.names), n, err)
		}
		for i, rec := range b.Records {
			var v struct{ N string }
			if json.Unmarshal(rec.Text(), &v) != nil {
				v.N = "!" + b.Reason(ingest.Rejected{Reason: rec.RejectReason})
			}
			f.names, f.offsets = append(f.names, v.N), append(f.offsets, b.Offset(i))
		}
	}
	return nil
}

// expect reads the next records and checks that each one's name starts with the corresponding
// string in want.
func (f *follower) expect(want ...string) {
	f.t.Helper()
	had := len(f.names)
	must(f.t, f.read(had+len(want)))
	if got := f.names[had:]; !slices.EqualFunc(got, want, strings.HasPrefix) {
		f.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestEachFinishedFileOnce(t *testing.T) {
	fx := newFixture(t)
	fx.put("p/m.json", "m1", "m2")
	for _, key := range []string{"p/_a.json", "p/.a.json", "p/_temporary/0/a.json", "p/a.json.tmp", "p/a.json._COPYING_", "q/a.json"} {
		fx.put(key, key)
	}
	fx.put("p/z.json")
	f := follow(t, fx.source(), beginning)
	f.expect("m1", "m2")
	for _, content := range []string{"again", "once more"} {
		fx.put("p/m.json", content)
		f.expect("!s3://in/p/m.json: the file was overwritten")
	}
	fx.put("p/deep/a.json", "before in the alphabet")
	f.expect("before")
	fx.put("p/z.json", "no longer empty")
	f.expect("no longer")
	fx.Put("in", "p/bad.json.gz", "\x1f\x8b no gzip")
	f.expect("!s3://in/p/bad.json.gz: the rest of the file was skipped: corrupt file")
	fx.Put("in", "p/readme", "words")
	f.expect("!s3://in/p/readme: the rest of the file was skipped: not supported: cannot infer the format from the file name")
	fx.Put("in", "p/c.csv", "n,m\nc1,0\nlacks\nc3,0\n")
	f.expect("c1", "!s3://in/p/c.csv: found 1 fields", "c3")

	// A reader can resume at any offset.
	fx.put("p/last.json", "last")
	f.expect("last")
	for i := 2; i < len(f.names); i++ {
		follow(t, fx.source(), f.offsets[i]).expect(f.names[i:]...)
	}
}

// notify signals a channel of capacity 1 without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// TestSourcesAgree checks that sources which discover files concurrently return them in the same
// order and without duplicates.
func TestSourcesAgree(t *testing.T) {
	fx := newFixture(t)
	const files, filesPerListing = 60, 4
	listed := make(chan struct{}, 1)
	fx.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("list-type") {
			notify(listed)
		}
		return false
	})
	var followers []*follower
	var wg sync.WaitGroup
	for range 3 {
		f := follow(t, fx.source(), beginning)
		followers = append(followers, f)
		wg.Go(func() {
			if err := f.read(files); err != nil {
				t.Error(err)
			}
		})
	}
	for first := 0; first < files; first += filesPerListing {
		// Wait for a listing, so that the sources see different sets of new files.
		select {
		case <-listed:
		case <-time.After(testutil.Timeout):
			t.Errorf("no source lists the bucket after %d of %d files", first, files)
			wg.Wait()
			return
		}
		for i := first; i < first+filesPerListing; i++ {
			fx.put(fmt.Sprintf("p/%d.json", i*37%files), fmt.Sprint(i))
		}
	}
	wg.Wait()
	for _, f := range followers {
		if !slices.Equal(f.names, followers[0].names) || !slices.Equal(f.offsets, followers[0].offsets) ||
			len(slices.Compact(slices.Sorted(slices.Values(f.names)))) != files {
			t.Errorf("one has %q, another %q", f.names, followers[0].names)
		}
	}
}

func TestLedger(t *testing.T) {
	fx := newFixture(t)
	reads, loseAnswer := 0, false
	store := objstore.WithHooks(fx.deep, objstore.Hooks{After: func(c objstore.Call) {
		if c.Op == objstore.OpGet {
			reads++
		}
	}})
	a, b := newLedger(store, "l/"), newLedger(lostAckStore{store, &loseAnswer}, "l/")
	for i := range summaryEvery + 2 {
		must(t, []*ledger{a, b}[i%2].add(t.Context(), []ledgerFile{{Key: fmt.Sprint(max(i-1, 0), "-")}, {Key: fmt.Sprint(i)}}))
	}
	if loseAnswer = true; b.add(t.Context(), []ledgerFile{{Key: "x"}}) == nil {
		t.Fatal("the injected loss of a response caused no error")
	}
	loseAnswer = false
	must(t, b.add(t.Context(), []ledgerFile{{Key: "x"}, {Key: "7"}}))
	reads = 0
	c := newLedger(store, "l/")
	must(t, c.catchUp(t.Context()))
	if c.length() != summaryEvery+3 || !maps.Equal(c.names, b.names) || reads > 5 {
		t.Errorf("%d entries with %d names of %d, by %d reads", c.length(), len(c.names), len(b.names), reads)
	}
	must(t, store.Put(t.Context(), "l/"+summaryName, strings.NewReader("twelve bytes"), 12))
	c = newLedger(store, "l/")
	if must(t, c.catchUp(t.Context())); !maps.Equal(c.names, b.names) {
		t.Errorf("got %d of %d names after a corrupt summary", len(c.names), len(b.names))
	}
}

// lostAckStore performs a write but reports failure.
type lostAckStore struct {
	objstore.Store
	now *bool
}

func (s lostAckStore) PutIfAbsent(ctx context.Context, key string, r io.ReadSeeker, size int64, opts ...objstore.PutOption) error {
	if err := s.Store.PutIfAbsent(ctx, key, r, size, opts...); err != nil || !*s.now {
		return err
	}
	return errors.New("the answer was lost")
}

func TestLostFiles(t *testing.T) {
	fx := newFixture(t)
	for _, name := range []string{"a", "b", "c"} {
		fx.put("p/"+name+".json", name)
	}
	s := fx.source()
	end, err := s.Resolve(t.Context(), 0, ingest.Start{Kind: ingest.StartLatest})
	must(t, err)
	fx.Delete("in", "p/a.json")
	fx.put("p/b.json", "B")
	at := beginning
	for _, want := range []string{"s3://in/p/a.json was deleted", "s3://in/p/b.json was overwritten"} {
		var out *ingest.OutOfRangeError
		if err := follow(t, s, at).read(1); !errors.As(err, &out) || out.Wanted != at || !strings.HasPrefix(out.Reason, want) {
			t.Fatalf("got %v, want %s", err, want)
		}
		at = out.Earliest
	}
	const overwritten = "!s3://in/p/b.json: the file was overwritten"
	follow(t, s, at).expect("c", overwritten)
	fx.put("p/d.json", "d")
	follow(t, s, end).expect(overwritten, "d")

	// If the ledger of discovered files is lost, a reader must not rebuild it.
	s = fx.source()
	s.ledger = newLedger(fx.deep, "sources/lost/")
	var out *ingest.OutOfRangeError
	if err := follow(t, s, end).read(1); !errors.As(err, &out) || out.Earliest > out.Wanted || s.ledger.length() > 0 {
		t.Errorf("without its ledger: %v", err)
	}
}

func TestStartAtTime(t *testing.T) {
	s := newFixture(t).source()
	must(t, s.ledger.add(t.Context(), []ledgerFile{{Key: "a", Modified: 1000}}))
	must(t, s.ledger.add(t.Context(), []ledgerFile{{Key: "b", Modified: 2000}, {Key: "c", Modified: 3000}}))
	for millis, want := range []string{"0:0:0", "0:0:0", "1:0:0", "1:1:0", "2:0:0"} {
		at, err := s.Resolve(t.Context(), 0, ingest.Start{Kind: ingest.StartTimestamp, Timestamp: int64(millis)})
		if parsed, _ := s.ParseOffset(want); err != nil || at != parsed {
			t.Errorf("at %d ms: %s, %v; want %s", millis, s.FormatOffset(at), err, want)
		}
	}
}

// A broken connection is not treated as EOF, and a permission error is retried.
func TestStoreErrors(t *testing.T) {
	fx := newFixture(t)
	names := make([]string, 20_000)
	for i := range names {
		names[i] = fmt.Sprintf("%0250d", i)
	}
	fx.put("p/large.json", names...)
	fx.put("p/small.json", "s1", "s2")
	broken := map[string]bool{}
	fx.Intercept(func(rw http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, ".json") || broken[r.URL.Path] {
			return false
		}
		broken[r.URL.Path] = true
		rw.Header().Set("Content-Length", "9999999")
		for _, n := range names[:strings.Count(r.URL.Path, "large")*15_000] {
			fmt.Fprintf(rw, "{\"n\":%q}\n", n)
		}
		fmt.Fprint(rw, `{"n":`)
		return true
	})
	s := fx.source()
	f := follow(t, s, beginning)
	f.expect(append(names, "s1", "s2")...)
	<-fx.faults

	fx.Intercept(func(rw http.ResponseWriter, _ *http.Request) bool {
		return s3test.Reject(rw, http.StatusForbidden, "AccessDenied", "")
	})
	// Consume the empty batch that signals "caught up". The reader lists the bucket only after
	// that batch has been fetched.
	go f.r.Fetch(t.Context())
	const want = "s3:ListObjectsV2 on s3://in/p/: missing permission s3:ListBucket"
	for !strings.Contains((<-fx.faults).Error(), want) {
	}
	// Add this file only after a listing has failed. If a listing that began before access was
	// denied found the file, no further listing would run into the error.
	fx.put("p/later.json", "later")
	if _, err := s.Partitions(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("partitions: %v", err)
	}
	f.r.Close()
	f = follow(t, s, f.offsets[len(f.offsets)-1])
	fx.Intercept(nil)
	f.expect("s2", "later")
}

// fakeQueue delivers its messages until they are deleted.
type fakeQueue struct {
	mu       sync.Mutex
	messages map[string]string
	sent     chan struct{} // signalled by send
}

func (q *fakeQueue) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		WaitTimeSeconds int
		Entries         []struct{ ReceiptHandle string }
	}
	json.NewDecoder(r.Body).Decode(&in)
	if q.length() == 0 {
		// Emulate SQS long polling: wait for a message or the timeout.
		select {
		case <-q.sent:
		case <-r.Context().Done():
		case <-time.After(time.Duration(in.WaitTimeSeconds) * time.Second):
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range in.Entries {
		delete(q.messages, e.ReceiptHandle)
	}
	var out []map[string]string
	for receipt, body := range q.messages {
		out = append(out, map[string]string{"ReceiptHandle": receipt, "Body": body})
	}
	json.NewEncoder(w).Encode(map[string]any{"Messages": out})
}

func (q *fakeQueue) send(bodies ...string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range bodies {
		q.messages[b] = b
	}
	notify(q.sent)
}

func (q *fakeQueue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.messages)
}

func notification(bucket, key string) string {
	return fmt.Sprintf(`{"Records":[{"eventName":"ObjectCreated:Put","s3":{"bucket":{"name":%q},"object":{"key":%q}}}]}`, bucket, key)
}

func TestQueue(t *testing.T) {
	fx := newFixture(t)
	q := &fakeQueue{messages: map[string]string{}, sent: make(chan struct{}, 1)}
	srv := httptest.NewServer(q)
	t.Cleanup(srv.Close)
	fx.put("p/old.json", "old")
	f := follow(t, fx.source("stream.s3.queue", srv.URL+"/1/q", "stream.s3.poll", "1h"), beginning)
	f.expect("old")
	for _, name := range []string{"a b=1", "sns", "bridge", "untold", "_no"} {
		fx.put("p/"+name+".json", name)
	}
	q.send(notification("in", "p/a+b%3D1.json"), notification("in", "p/old.json"), notification("in", "p/_no.json"), notification("in", "p/gone.json"),
		notification("other", "p/untold.json"), `{"Event":"s3:TestEvent"}`, "no JSON")
	f.expect("a b=1")
	q.send(fmt.Sprintf(`{"Type":"Notification","Message":%q}`, notification("in", "p/sns.json")), notification("in", "p/a%20b%3D1.json"))
	f.expect("sns")
	q.send(`{"detail-type":"Object Created","detail":{"bucket":{"name":"in"},"object":{"key":"p/bridge.json"}}}`)
	f.expect("bridge")
	if left := q.length(); left > 0 {
		t.Errorf("%d messages are left", left)
	}
}

func FuzzCreatedKeys(f *testing.F) {
	f.Add(notification("in", "a%20b"))
	f.Add(`{"Message":"{\"detail\":{\"bucket\":{\"name\":\"in\"}}}"}`)
	f.Fuzz(func(t *testing.T, body string) {
		if keys := createdKeys(body, "in"); len(keys) > len(body) {
			t.Errorf("%d keys of %d bytes", len(keys), len(body))
		}
	})
}

func TestOptions(t *testing.T) {
	f := func(address, key, value, want string) {
		t.Helper()
		o, warnings, err := readOptions(&schema.StreamConfig{Topic: address, Properties: map[string]string{key: value}})
		if got := fmt.Sprintln(err, warnings, o.prefix, o.poll, o.s3.Access.RoleARN, o.matches("_d/x/1.csv")); !strings.Contains(got, want) {
			t.Errorf("%s, %s = %s: got %s", address, key, value, got)
		}
	}
	f("s3://b", "stream.format", "csv", "<nil> []  10s  false")
	f("s3://b/_d/", "stream.s3.queue", "https://q/1/q", "_d/ 1h0m0s  true")
	f("s3://b/_d/**/*.csv", "stream.rolearn", "arn:aws:iam::1:role/r", "_d/ 10s arn:aws:iam::1:role/r true")
	f("s3://b/_d/*.csv", "stream.s3.colour", "red", "[stream property stream.s3.colour has no effect] _d/ 10s  false")
	f("b/p", "stream.format", "csv", "is not of the form s3://bucket/prefix/")
	f("s3://b/[", "stream.format", "csv", "is not a valid glob")
	f("s3://b", "stream.format", "xml", `unknown file format "xml"`)
	f("s3://b", "stream.poll", "0s", "must be a duration")
	f("s3://b", "stream.delimiter", "::", "single byte")
}

func TestStartAtTimeWithALateFile(t *testing.T) {
	s := newFixture(t).source()
	for _, modified := range []int64{200_000, 50_000, 300_000} {
		must(t, s.ledger.add(t.Context(), []ledgerFile{{Key: fmt.Sprint(modified), Modified: modified}}))
	}
	at, err := s.Resolve(t.Context(), 0, ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 100})
	if got := s.FormatOffset(at); err != nil || got != "0:0:0" {
		t.Errorf("got %s, %v; want the first file", got, err)
	}
}
