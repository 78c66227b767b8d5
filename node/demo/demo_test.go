package demo

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/internal/testutil/testport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestEventMatchesSchema(t *testing.T) {
	g := NewGenerator(7)
	now := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	for range 1000 {
		var e struct {
			UserID, ProductName, Color, Department, Product, Campaign, CreationTimestamp string
			Price                                                                        int
		}
		if err := json.Unmarshal(g.AppendEvent(nil, now), &e); err != nil {
			t.Fatal(err)
		}
		if e.Price < 10 || e.Price > 150 || e.UserID == "" || e.CreationTimestamp != "2026-01-02 03:04:05" {
			t.Fatalf("%+v", e)
		}
	}
}

func TestDemandVariesOverTime(t *testing.T) {
	g := NewGenerator(1)
	lowest, highest := 1000, 0
	for second := int64(0); second < 60; second += 5 {
		orders := 0
		for range 1000 {
			if strings.Contains(string(g.AppendEvent(nil, time.Unix(second, 0))), `"Home"`) {
				orders++
			}
		}
		lowest, highest = min(lowest, orders), max(highest, orders)
	}
	if 2*highest < 3*lowest {
		t.Errorf("a department had between %d and %d of 1,000 orders; want a factor of 1.5", lowest, highest)
	}
}

func TestEventsAreDeterministicAndSkewed(t *testing.T) {
	a, b := NewGenerator(1), NewGenerator(1)
	now := time.Now()
	top := 0
	for range 10_000 {
		x, y := string(a.AppendEvent(nil, now)), string(b.AppendEvent(nil, now))
		if x != y {
			t.Fatal("the same seed gave different events")
		}
		if len(x) > 13 && x[:13] == `{"userID":"1"` {
			top++
		}
	}
	if top < 500 {
		t.Errorf("the first of %d users caused %d of 10,000 events", users, top)
	}
}

func TestAppendEventDoesNotAllocate(t *testing.T) {
	g := NewGenerator(1)
	buf := make([]byte, 0, 512)
	now := time.Now()
	if n := testing.AllocsPerRun(100, func() { buf = g.AppendEvent(buf[:0], now) }); n > 0 {
		t.Errorf("%v allocations per event", n)
	}
}

// streamDir returns a data directory whose stream has a reserved port. By default the stream prefers
// port 9092, which a concurrent test could take during a restart.
func streamDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	_, port, _ := net.SplitHostPort(testport.Reserve(t))
	if err := os.WriteFile(filepath.Join(dir, "port"), []byte(port), 0o640); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestPersistentPortIsStable(t *testing.T) {
	dir := t.TempDir()
	first, err := persistentPort(dir)
	if err != nil {
		t.Fatal(err)
	}
	if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(first)); err == nil {
		// Occupy the port, so that picking a free port again would give a different one.
		defer l.Close()
	}
	if second, err := persistentPort(dir); err != nil || second != first {
		t.Errorf("the port changed from %d to %d: %v", first, second, err)
	}
}

func ends(t *testing.T, s *Stream) int64 {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers()...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	listed, err := kadm.NewClient(cl).ListEndOffsets(context.Background(), Topic)
	if err != nil {
		t.Fatal(err)
	}
	var sum int64
	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

func TestStreamSurvivesRestart(t *testing.T) {
	dir := streamDir(t)
	ctx := context.Background()
	open := func() *Stream {
		t.Helper()
		s, err := Start(ctx, Options{DataDir: dir, Rate: -1, Logger: slog.Default()})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open()
	if err := Fill(ctx, s.Brokers(), Topic, 1000); err != nil {
		t.Fatal(err)
	}
	addr := s.Brokers()[0]
	if n := ends(t, s); n != 1000 {
		t.Fatalf("%d records", n)
	}
	s.Close()
	s = open()
	defer s.Close()
	if s.Brokers()[0] != addr {
		t.Errorf("address changed from %s to %s", addr, s.Brokers()[0])
	}
	if n := ends(t, s); n != 1000 {
		t.Errorf("%d records after a restart, want 1000", n)
	}
}

func TestTrimDeletesOldRecords(t *testing.T) {
	ctx := context.Background()
	s, err := Start(ctx, Options{DataDir: streamDir(t), Rate: -1, Logger: slog.Default()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := Fill(ctx, s.Brokers(), Topic, 100); err != nil {
		t.Fatal(err)
	}
	if err := s.trimOnce(ctx, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	adm, done, err := s.admin()
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	starts, err := adm.ListStartOffsets(ctx, Topic)
	if err != nil {
		t.Fatal(err)
	}
	var sum, want int64 = 0, 100
	starts.Each(func(o kadm.ListedOffset) {
		if sum += o.Offset; o.Offset > 0 {
			want-- // trimming keeps the last record of each partition
		}
	})
	if sum != want {
		t.Errorf("start offsets add up to %d, want %d", sum, want)
	}
}

func BenchmarkAppendEvent(b *testing.B) {
	g := NewGenerator(1)
	var buf []byte
	now := time.Now()
	for b.Loop() {
		buf = g.AppendEvent(buf[:0], now)
	}
	b.SetBytes(int64(len(buf)))
}
