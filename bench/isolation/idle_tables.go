package isolation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// IdleTablesOptions configures IdleTables.
type IdleTablesOptions struct {
	Tables, Partitions int
	// Settle is the wait before the measurement, and Length is its duration.
	Settle, Length time.Duration
}

// IdleTables measures the connections, CPU time and memory of tables whose topics receive no
// records, and then the time until the first record of such a table is visible.
func IdleTables(ctx context.Context, w io.Writer, t *Target, o IdleTablesOptions) error {
	if o.Tables < 1 {
		return errors.New("the number of tables must be positive")
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(t.Kafka), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer cl.Close()
	names := make([]string, o.Tables) // each table has the same name as its topic
	for i := range names {
		names[i] = fmt.Sprintf("idle_%d_%d", time.Now().Unix(), i)
	}
	admin := kadm.NewClient(cl)
	created, err := admin.CreateTopics(ctx, int32(o.Partitions), 1, nil, names...)
	if err := errors.Join(err, created.Error()); err != nil {
		return err
	}
	defer func() { _, _ = admin.DeleteTopics(ctx, names...) }() // best effort
	if err := awaitLeaders(ctx, admin, names); err != nil {
		return err
	}
	for _, name := range names {
		if err := t.CreateTable(ctx, name, 5_000_000); err != nil {
			return err
		}
	}
	time.Sleep(o.Settle)
	before := proc.CPUTime(t.PID)
	time.Sleep(o.Length)
	cpu, memory := proc.CPUTime(t.PID)-before, proc.Memory(t.PID).Now
	connections, err := countConnections(t.PID, t.Kafka)
	if err != nil {
		return err
	}
	ms, err := t.timeFirstRecords(ctx, cl, names[:min(len(names), 30)])
	if err != nil {
		return err
	}
	fmt.Fprint(w, "| Broker | Tables | Partitions each | Connections | % of a core | Resident MB | First record p50 ms | Max ms |\n"+
		"|---|--:|--:|--:|--:|--:|--:|--:|\n")
	fmt.Fprintf(w, "| %s | %d | %d | %d | %.1f | %d | %.1f | %.1f |\n", t.KafkaName, o.Tables, o.Partitions, connections,
		100*cpu.Seconds()/o.Length.Seconds(), memory>>20, report.Median(ms), slices.Max(ms))
	return nil
}

// awaitLeaders waits until the broker serves all partitions of new topics.
func awaitLeaders(ctx context.Context, admin *kadm.Client, topics []string) error {
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		listed, err := admin.ListEndOffsets(ctx, topics...)
		if err = errors.Join(err, listed.Error()); err == nil || ctx.Err() != nil || time.Since(start) > 30*time.Second {
			return err
		}
	}
}

// timeFirstRecords produces one record per table, and returns the milliseconds from each
// acknowledgement until a query sees the row.
func (t *Target) timeFirstRecords(ctx context.Context, cl *kgo.Client, names []string) (ms []float64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, name := range names {
		record := &kgo.Record{Topic: name, Value: []byte(`{"price":1,"creationTimestamp":"2026-01-01 01:00:00"}`)}
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
			return nil, err
		}
		acked := time.Now()
		for n := 0; n == 0; {
			if err := t.Conn.QueryRow(ctx, "SELECT count(*) FROM "+name).Scan(&n); err != nil {
				return nil, err
			}
		}
		ms = append(ms, report.Millis(time.Since(acked)))
	}
	return ms, nil
}

// countConnections counts the TCP connections of a process to the port of addr.
func countConnections(pid int, addr string) (n int, _ error) {
	remote, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return 0, err
	}
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	fds, err := os.ReadDir(filepath.Join(dir, "fd"))
	if err != nil {
		return 0, err
	}
	open := map[string]bool{}
	for _, fd := range fds {
		if target, err := os.Readlink(filepath.Join(dir, "fd", fd.Name())); err == nil {
			open[target] = true
		}
	}
	for _, file := range []string{"tcp", "tcp6"} {
		table, err := os.ReadFile(filepath.Join(dir, "net", file))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return 0, err
		}
		for line := range strings.Lines(string(table)) {
			if f := strings.Fields(line); len(f) > 9 && strings.HasSuffix(f[2], fmt.Sprintf(":%04X", remote.Port)) && open["socket:["+f[9]+"]"] {
				n++
			}
		}
	}
	return n, nil
}
