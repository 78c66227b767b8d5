//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/test/workload"
)

// TestChaos runs the workloads and checkers of package workload against real processes and Kafka,
// under up to three faults at once. Every kind of fault is injected at least once. The long form
// runs for 4 minutes. CHAOS_TIME sets another duration, and CHAOS_SEED repeats a schedule of faults.
//
// The test does not run in parallel with others, because the checkers bound how far replicas may be
// behind each other, which only holds while they get enough CPU time.
func TestChaos(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("cutting processes off needs root")
	}
	var err error
	length, seed := scale(0, 4*time.Minute), uint64(time.Now().UnixNano())
	if v := os.Getenv("CHAOS_TIME"); v != "" {
		length, err = time.ParseDuration(v)
		must(t, err)
	}
	if v := os.Getenv("CHAOS_SEED"); v != "" {
		seed, err = strconv.ParseUint(v, 10, 64)
		must(t, err)
	}
	t.Logf("seed %d", seed)
	disk := fmt.Sprint("CLUSTER_DISK_MIB=", 512+16*int(length.Minutes())) // the workloads add about 9 MiB per minute to each server
	settings, clocks := []string{Apart, disk}, os.Getenv("CHAOS_CLOCKS") == "1"
	if clocks {
		settings = append(settings, SteppableClocks(t)...)
	}
	c, ctx := Up(t, settings...), t.Context()
	t.Cleanup(func() { c.ReconnectAll(t) })
	faults := processFaults(t, c)
	if clocks {
		faults = append(faults, clockFaults(t, c)...)
	}

	cfg := workloadConfig(t, c, seed)
	cfg.MaxBuckets = 3
	runner, err := workload.New(ctx, newChaosCluster(t, c), cfg)
	must(t, err)
	runner.Start(ctx)
	defer runner.Stop()
	schedule := workload.NewSchedule(faults, seed)
	for end := time.Now().Add(length); !schedule.Covered() || time.Now().Before(end); {
		must(t, runner.RunRound(ctx, schedule))
	}
	runner.Stop()
	t.Log(runner.Summary())
	must(t, runner.Verify(ctx))
	must(t, runner.AwaitUploads(ctx))
	auditTable(t, c, "events")
}

func workloadConfig(t *testing.T, c *Cluster, seed uint64) workload.Config {
	return workload.Config{
		Seed: seed, Brokers: len(c.Role("broker")), Interval: 250 * time.Millisecond, SegmentRows: 1000, MaxFaultDuration: 15 * time.Second,
		Logf:   func(format string, args ...any) { t.Logf(time.Now().UTC().Format("15:04:05.000 ")+format, args...) },
		Errorf: func(format string, args ...any) { c.Errorf(t, format, args...) },
	}
}

// chaosCluster implements workload.Cluster.
type chaosCluster struct {
	*Cluster
	t *testing.T
	// producers holds the Kafka producer for each table's topic, by table name. The map is
	// read-only once Produce has been called.
	producers map[string]*kgo.Client
}

func newChaosCluster(t *testing.T, c *Cluster) *chaosCluster {
	return &chaosCluster{Cluster: c, t: t, producers: map[string]*kgo.Client{}}
}

func (c *chaosCluster) Connect(ctx context.Context, broker int) (workload.Conn, error) {
	return workload.Connect(ctx, new(net.Dialer).DialContext, c.Role("broker")[broker].Addresses["pg"], Password)
}

func (c *chaosCluster) CreateTopic(table string, partitions int) string {
	topic := CreateTopic(c.t, int32(partitions))
	producer, err := kgo.NewClient(kgo.SeedBrokers(topic.Broker), kgo.DefaultProduceTopic(topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(c.t, err)
	c.t.Cleanup(producer.Close)
	c.producers[table] = producer
	return fmt.Sprintf("stream = kafka, stream.brokers = '%s', stream.topic = '%s'", topic.Broker, topic.Name)
}

func (c *chaosCluster) Produce(table string, partition int, values []string) error {
	records := make([]*kgo.Record, len(values))
	for i, value := range values {
		records[i] = &kgo.Record{Partition: int32(partition), Value: []byte(value)}
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	return c.producers[table].ProduceSync(ctx, records...).FirstErr()
}

func (c *chaosCluster) Ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, p := range c.Processes() {
		if err := call(ctx, "GET", "http://"+p.Addresses["http"]+"/health/readiness", nil, nil); err != nil {
			return fmt.Errorf("%s is not ready: %w", p.Name, err)
		}
	}
	return nil
}

// faultOf returns a fault that can hit any process of the given role. begin injects the fault, and
// end heals it.
func faultOf(t *testing.T, c *Cluster, role, name string, begin, end func(t *testing.T, victim string)) workload.Fault {
	fault := workload.Fault{Name: name, Inject: func(victim string) func() {
		begin(t, victim)
		return func() { end(t, victim) }
	}}
	for _, p := range c.Role(role) {
		fault.Victims = append(fault.Victims, p.Name)
	}
	return fault
}

func processFaults(t *testing.T, c *Cluster) []workload.Fault {
	// A restart does not wait for readiness, which another fault may prevent.
	spawn := func(t *testing.T, name string) {
		c.script(t, "spawn", name)
		c.reload(t)
	}
	terminate := func(t *testing.T, name string) {
		c.signal(t, name, syscall.SIGTERM)
		c.waitExit(t, name)
	}
	wipe := faultOf(t, c, "server", "wiped disk", func(t *testing.T, name string) {
		c.Kill(t, name)
		entries, err := filepath.Glob(filepath.Join(c.Dir, name, "data", "*"))
		must(t, err)
		for _, entry := range entries {
			must(t, os.RemoveAll(entry))
		}
	}, spawn)
	wipe.Destructive = true
	faults := []workload.Fault{
		wipe,
		faultOf(t, c, "server", "SIGTERM", terminate, spawn),
		faultOf(t, c, "server", "full disk", c.FillDisk, c.EmptyDisk),
		faultOf(t, c, "minion", "kill -9", c.Kill, spawn),
		{Name: "outage", Victims: []string{"deep-store"}, Inject: func(string) func() {
			c.StopDeepStore(t)
			return func() { c.StartDeepStore(t) }
		}},
	}
	for _, role := range []string{"controller", "broker", "server"} {
		faults = append(faults,
			faultOf(t, c, role, "kill -9", c.Kill, spawn),
			faultOf(t, c, role, "freeze", c.Freeze, c.Thaw),
			faultOf(t, c, role, "cut off", c.CutOff, c.Reconnect))
	}
	return faults
}

// clockFaults returns faults that shift the wall clock of one process forward or backward.
func clockFaults(t *testing.T, c *Cluster) []workload.Fault {
	stepTo := func(offset time.Duration) func(*testing.T, string) {
		return func(t *testing.T, victim string) { c.StepClock(t, victim, offset) }
	}
	var faults []workload.Fault
	for _, role := range []string{"server", "controller", "broker"} {
		faults = append(faults,
			faultOf(t, c, role, "clock an hour ahead", stepTo(time.Hour), stepTo(0)),
			faultOf(t, c, role, "clock ten minutes behind", stepTo(-10*time.Minute), stepTo(0)))
	}
	return faults
}
