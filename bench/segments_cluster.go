package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/segment"
)

// Loading a million segments would take hours. Instead, a cluster starts from a state that lists
// copies of one real segment, as clones do. Each copy has its own name, object and time range, and a
// local copy has a hard link in its server's data directory. The file has one row at the oldest and
// one at the newest time of the table, so only queries for those two times have correct results.

// segmentTemplate is a table with one segment, as a standalone process has created it.
type segmentTemplate struct {
	state          *state.State
	segment        *pb.Segment
	file, format   []byte
	oldest, newest time.Time
}

func newSegmentTemplate(ctx context.Context) (*segmentTemplate, error) {
	s, err := startStore(ctx)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	conn, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, `CREATE TABLE history (ts timestamp, a bigint, b bigint, c text, d text)
		WITH (time_column = ts, tiers = '30 days: s3', replication = 1)`)
	if err != nil {
		return nil, err
	}
	t := &segmentTemplate{newest: time.Now().UTC().Truncate(time.Second)}
	t.oldest = t.newest.AddDate(-1, 0, 0)
	csv := filepath.Join(s.dir, "history.csv")
	rows := fmt.Appendf(nil, "ts,a,b,c,d\n%s,1,2,first,one\n%s,3,4,last,two\n", t.oldest.Format(time.DateTime), t.newest.Format(time.DateTime))
	if err := os.WriteFile(csv, rows, 0o600); err != nil {
		return nil, err
	}
	if err := (&fleet{store: *s, exe: s.cmd.Path}).ingest(ctx, "history", csv); err != nil {
		return nil, err
	}
	export, err := requestAsAdmin(ctx, "POST", s.http, "/v1/state/export?secrets=true")
	if err != nil {
		return nil, err
	}
	if t.state, err = state.Import(bytes.NewReader(export)); err != nil {
		return nil, err
	}
	t.segment = slices.Collect(t.state.Segments())[0]
	if t.file, err = os.ReadFile(strings.TrimPrefix(t.segment.Uri, "file://")); err != nil {
		return nil, err
	}
	t.format, err = os.ReadFile(filepath.Join(s.dir, "data", "FORMAT"))
	return t, err
}

// copyAt returns the record of a copy whose rows seem to have the given time.
func (t *segmentTemplate) copyAt(i int, at time.Time, server string) (*pb.Segment, error) {
	stats, err := segment.DecodeStats(t.segment.ColumnStats)
	if err != nil {
		return nil, err
	}
	m := &segment.Metadata{NumDocs: stats.NumDocs, TimeColumn: stats.TimeColumn, HasTime: true, MinTime: at.UnixMicro(), MaxTime: at.UnixMicro()}
	for _, c := range stats.Columns {
		if c.ID == stats.TimeColumn {
			c.Min = column.IntValue(c.Type, m.MinTime)
			c.Max = c.Min
		}
		m.Columns = append(m.Columns, segment.ColumnMeta{ID: c.ID, Type: c.Type, Cardinality: c.Cardinality, HasRange: c.HasRange, Min: c.Min, Max: c.Max})
	}
	seg := proto.CloneOf(t.segment)
	seg.Name, seg.FileOf, seg.Uri = fmt.Sprintf("history__0__%d__%s", i, at.Format("20060102T150405.000Z")), seg.Name, "s3://"+bucketName+"/"+copyKey(i)
	seg.Sequence, seg.FirstRowNumber, seg.Load, seg.VisibleIndex = uint64(i), 1+uint64(i)*seg.Rows, 0, 0
	seg.MinTime, seg.MaxTime, seg.ColumnStats = m.MinTime, m.MaxTime, segment.EncodeStats(m, nil)
	seg.Replicas, seg.Serving = []string{server}, []string{server}
	return seg, nil
}

// segmentCluster is a cluster of real processes with one large table, history.
type segmentCluster struct {
	fleet
	segments, local int
	bucket          *copyBucket
	processes       map[string][]*roleProcess // by role
	conn            *pgx.Conn
}

// roleProcess is a process of a segmentCluster. cmd is nil until it has started.
type roleProcess struct {
	name, http, grpc, other string // other is the address for Raft or PostgreSQL
	cmd                     *exec.Cmd
}

// instanceID returns the ID with which a process registers, given the address that it derives from.
func instanceID(role, addr string) string { return role + "_" + strings.Replace(addr, ":", "_", 1) }

// populate creates the cluster's state, files and objects.
func (c *segmentCluster) populate(t *segmentTemplate, o SegmentsOptions) (err error) {
	if c.exe, err = ServerBinary(); err != nil {
		return err
	}
	if c.dir, err = os.MkdirTemp("", "alluvium-bench-"); err != nil {
		return err
	}
	if c.bucket, err = startCopyBucket(c.segments, t.file, t.format); err != nil {
		return err
	}
	servers := (c.segments + o.PerServer - 1) / o.PerServer
	ports, err := freePorts(3 * (o.Controllers + servers + 2))
	if err != nil {
		return err
	}
	c.processes = map[string][]*roleProcess{}
	for role, n := range map[string]int{"controller": o.Controllers, "server": servers, "broker": 1, "minion": 1} {
		for i := range n {
			c.processes[role] = append(c.processes[role], &roleProcess{name: fmt.Sprint(role, "-", i), http: ports[0], grpc: ports[1], other: ports[2]})
			ports = ports[3:]
		}
	}
	c.http, c.pg = c.processes["controller"][0].http, c.processes["broker"][0].other

	st, restoreErr := state.FromRecords(func(yield func(*pb.SnapshotRecord) bool) { err = c.emitState(t, yield) })
	if err := errors.Join(err, restoreErr); err != nil {
		return err
	}
	if _, err := raft.Seed(recovery.RaftDir(filepath.Join(c.dir, "controller-0", "controller")), st, nil); err != nil {
		return err
	}
	for _, p := range append(c.processes["controller"][:1:1], c.processes["server"]...) {
		dir := filepath.Join(c.dir, p.name)
		if err := errors.Join(os.MkdirAll(dir, 0o700), node.MarkDirectory(dir)); err != nil {
			return err
		}
	}
	return nil
}

// emitState yields the records of the cluster state, and creates the files of the local segments.
func (c *segmentCluster) emitState(t *segmentTemplate, yield func(*pb.SnapshotRecord) bool) error {
	table, servers := t.state.Table(t.segment.TableId), c.processes["server"]
	entity := func(e *pb.Change) *pb.SnapshotRecord {
		return &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: e}}
	}
	setting := func(key, value string) *pb.SnapshotRecord {
		return &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Setting{Setting: &pb.PutSetting{Key: key, Value: value}}}
	}
	records := []*pb.SnapshotRecord{
		{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
			Version: t.state.CommandVersion(), Index: t.state.Index, ClusterId: t.state.ClusterID, NextTableId: table.Id + 1,
		}}},
		entity(&pb.Change{Entity: &pb.Change_Table{Table: table}}),
		setting("alluvium.reassign.grace", "1h"),            // the servers start after the controllers
		setting("alluvium.tasks.OrphanDeletionTask", "off"), // this daily task would run at once
	}
	for _, p := range servers {
		in := &pb.Instance{Id: instanceID("Server", p.grpc), Role: pb.Role_ROLE_SERVER, Tags: []string{schema.DefaultTenant}}
		records = append(records, entity(&pb.Change{Entity: &pb.Change_Instance{Instance: in}}))
	}
	for _, r := range records {
		if !yield(r) {
			return nil
		}
	}
	const linksPerFile = 50_000 // below the limit of ext4
	var original string
	for i := range c.segments {
		p, at := servers[i%len(servers)], t.newest.Add(-time.Duration(i)*time.Second)
		if i >= c.local {
			at = t.oldest.Add(time.Duration(i-c.local) * time.Second)
		}
		seg, err := t.copyAt(i, at, instanceID("Server", p.grpc))
		if err != nil || !yield(entity(&pb.Change{Entity: &pb.Change_Segment{Segment: seg}})) {
			return err
		}
		if i >= c.local {
			continue
		}
		path := filepath.Join(c.dir, p.name, "server", "segments", fmt.Sprint(table.Id), seg.Name+".seg")
		if i < len(servers) || i%linksPerFile == 0 {
			original, err = path, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, t.file, 0o600))
		} else {
			err = os.Link(original, path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// start starts the processes of a role, and waits until they are ready.
func (c *segmentCluster) start(ctx context.Context, role string) (err error) {
	var controllers []string
	for _, p := range c.processes["controller"] {
		controllers = append(controllers, p.grpc)
	}
	for i, p := range c.processes[role] {
		flags := map[string][]string{
			"controller": {"--controller-addr", p.http, "--controller-grpc-addr", p.grpc, "--raft-addr", p.other},
			"server":     {"--server-http-addr", p.http, "--server-addr", p.grpc},
			"broker":     {"--broker-addr", p.http, "--pg-addr", p.other, "--spill-dir", filepath.Join(c.dir, p.name)},
			"minion":     {"--minion-addr", p.http},
		}[role]
		if role != "broker" {
			flags = append(flags, "--data-dir", filepath.Join(c.dir, p.name), "--deep-store", "s3://"+bucketName, "--s3-endpoint", c.bucket.server.URL)
		}
		joins := role == "controller" && i > 0
		if joins {
			flags = append(flags, "--join", controllers[0])
		} else if role != "controller" {
			flags = append(flags, "--controllers", strings.Join(controllers, ","))
		}
		if p.cmd, err = c.launch(p.name, nil, flags...); err != nil {
			return err
		}
		c.others = append(c.others, p.cmd)
		if joins {
			if err := c.await(ctx, func() error { return c.post(ctx, "/v1/controllers/"+instanceID("Controller", p.http), nil) }); err != nil {
				return err
			}
		}
	}
	for _, p := range c.processes[role] {
		if err := c.await(ctx, func() error { _, err := requestAsAdmin(ctx, "GET", p.http, "/health/readiness"); return err }); err != nil {
			log, _ := os.ReadFile(filepath.Join(c.dir, p.name+".log"))
			return fmt.Errorf("%s: %w\n%.2000s", p.name, err, log)
		}
	}
	return nil
}

// await polls check until it succeeds. The interval grows, so that polling adds about 5% to a long wait
// and little load.
func (c *segmentCluster) await(ctx context.Context, check func() error) error {
	for start := time.Now(); ; {
		err := check()
		if err == nil || time.Since(start) > time.Minute+time.Duration(c.segments)*5*time.Millisecond || !retry.Sleep(ctx, 5*time.Millisecond+time.Since(start)/20) {
			return err
		}
	}
}

// cpu returns the CPU time that the processes of the given roles have used.
func (c *segmentCluster) cpu(roles ...string) (sum time.Duration) {
	for _, role := range roles {
		for _, p := range c.processes[role] {
			sum += proc.CPUTime(p.cmd.Process.Pid)
		}
	}
	return sum
}

// liveHeap returns the live heap of each role in bytes: that of all servers together, and the mean of
// the controllers.
func (c *segmentCluster) liveHeap(ctx context.Context) (map[string]float64, error) {
	heap := map[string]float64{}
	for role, processes := range c.processes {
		for _, p := range processes {
			var text []byte
			var err error
			// The second collection empties the pools.
			for _, path := range []string{"/debug/pprof/heap?gc=1", "/debug/pprof/heap?gc=1", "/metrics"} {
				if text, err = requestAsAdmin(ctx, "GET", p.http, path); err != nil {
					return nil, err
				}
			}
			var live float64
			_, rest, _ := strings.Cut(string(text), "\ngo_memstats_heap_alloc_bytes ")
			if _, err := fmt.Sscan(rest, &live); err != nil {
				return nil, fmt.Errorf("heap size in the metrics of %s: %w", p.name, err)
			}
			heap[role] += live
		}
	}
	heap["controller"] /= float64(len(c.processes["controller"]))
	return heap, nil
}

func (c *segmentCluster) close() error {
	err := c.fleet.close()
	if c.bucket != nil {
		c.bucket.server.Close()
	}
	return err
}

// requestAsAdmin sends a request without a body to any process, and returns the response body.
func requestAsAdmin(ctx context.Context, method, addr, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	req.SetBasicAuth("admin", loadPassword)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %d %s", method, path, res.StatusCode, body)
	}
	return body, err
}
