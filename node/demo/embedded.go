package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Options configures Start.
type Options struct {
	// DataDir persists the stream's records across restarts.
	DataDir string
	// Rate is the number of events per second; 0 means 3,000, negative none.
	Rate int
	// Retention is how long records are kept; 0 means 15 minutes. That is enough for a table that
	// seals its consuming segments every minute or two.
	Retention time.Duration
	Logger    *slog.Logger
}

const (
	// Topic is the topic of the embedded stream.
	Topic            = "pinot-stream"
	partitions       = 2
	defaultRate      = 3000
	defaultRetention = 15 * time.Minute
	// segmentBytes is the size of the Kafka log's segment files. Old records are freed one file at
	// a time.
	segmentBytes = "16777216"
)

// Stream is an embedded fake Kafka broker with a producer. Acknowledged records survive kill -9,
// but not a power failure, because the log is not synced per record. The port is reused across
// restarts, because table configs contain it.
type Stream struct {
	cluster *kfake.Cluster
	addr    string
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// Start starts the stream and its producer.
func Start(ctx context.Context, o Options) (*Stream, error) {
	if o.Rate == 0 {
		o.Rate = defaultRate
	}
	if o.Retention == 0 {
		o.Retention = defaultRetention
	}
	port, err := persistentPort(o.DataDir)
	if err != nil {
		return nil, err
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.DataDir(filepath.Join(o.DataDir, "log")),
		kfake.BrokerConfigs(map[string]string{"log.segment.bytes": segmentBytes}))
	if err != nil {
		return nil, fmt.Errorf("could not start the embedded stream on port %d, which existing tables are configured to use: %w", port, err)
	}
	// Loading briefly holds the whole log in memory. Return that memory to the OS now rather than
	// over minutes.
	debug.FreeOSMemory()
	s := &Stream{cluster: c, addr: c.ListenAddrs()[0]}
	if err := s.createTopic(ctx); err != nil {
		c.Close()
		return nil, err
	}
	pctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	if o.Rate > 0 {
		s.wg.Go(func() {
			if err := Produce(pctx, s.Brokers(), Topic, o.Rate); err != nil {
				o.Logger.Error("demo producer stopped", "err", err)
			}
		})
	}
	s.wg.Go(func() { s.trim(pctx, o.Retention, o.Logger) })
	return s, nil
}

// Brokers returns the addresses to connect to.
func (s *Stream) Brokers() []string { return []string{s.addr} }

// Close ends the producer and the stream.
func (s *Stream) Close() {
	s.cancel()
	s.wg.Wait()
	s.cluster.Close()
}

// persistentPort returns the port of the previous run, or picks a free port and saves it.
func persistentPort(dir string) (int, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return 0, fmt.Errorf("embedded stream: %w", err)
	}
	file := filepath.Join(dir, "port")
	raw, err := os.ReadFile(file)
	if err == nil {
		if port, err := strconv.Atoi(strings.TrimSpace(string(raw))); err == nil {
			return port, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	port, err := freePort()
	if err != nil {
		return 0, err
	}
	return port, os.WriteFile(file, []byte(strconv.Itoa(port)+"\n"), 0o640)
}

// freePort returns a free port, preferring Kafka's default port.
func freePort() (int, error) {
	for _, addr := range []string{"127.0.0.1:9092", "127.0.0.1:0"} {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			continue
		}
		defer l.Close()
		return l.Addr().(*net.TCPAddr).Port, nil
	}
	return 0, errors.New("no loopback port is available")
}

func (s *Stream) admin() (*kadm.Client, func(), error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr))
	if err != nil {
		return nil, nil, err
	}
	return kadm.NewClient(cl), cl.Close, nil
}

func (s *Stream) createTopic(ctx context.Context) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return ensureTopic(ctx, cl, Topic, partitions)
}

// trim deletes records older than the retention, so that memory and disk stay
// bounded.
func (s *Stream) trim(ctx context.Context, keep time.Duration, log *slog.Logger) {
	t := time.NewTicker(keep / 15)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		if err := s.trimOnce(ctx, time.Now().Add(-keep)); err != nil && ctx.Err() == nil {
			log.Warn("could not delete old demo events", "err", err)
		}
	}
}

// trimOnce deletes the records older than before, except the last record of each partition. An
// empty log would lose its end offset at a restart, and reuse offsets that tables have already
// ingested.
func (s *Stream) trimOnce(ctx context.Context, before time.Time) error {
	adm, done, err := s.admin()
	if err != nil {
		return err
	}
	defer done()
	listed, err := adm.ListOffsetsAfterMilli(ctx, before.UnixMilli(), Topic)
	if err != nil {
		return err
	}
	ends, err := adm.ListEndOffsets(ctx, Topic)
	if err != nil {
		return err
	}
	remove := kadm.Offsets{}
	listed.Each(func(o kadm.ListedOffset) {
		end, ok := ends.Lookup(o.Topic, o.Partition)
		if at := min(o.Offset, end.Offset-1); ok && o.Err == nil && end.Err == nil && at > 0 {
			remove.AddOffset(o.Topic, o.Partition, at, -1)
		}
	})
	if len(remove) == 0 {
		return nil
	}
	deleted, err := adm.DeleteRecords(ctx, remove)
	return errors.Join(err, deleted.Error())
}
