package broker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// source implements catalog.Source on the broker's view of the cluster.
type source struct {
	b        *Broker
	servers  scatter.Servers
	observer observer
}

var _ catalog.Source = (*source)(nil)

// Version implements catalog.Source.
func (s *source) Version() uint64 { return s.b.view.State().TablesVersion }

// Tables implements catalog.Source.
func (s *source) Tables() []*schema.Table { return tablesOf(s.b.view.State()) }

// tablesOf lists the tables that SQL statements can refer to, in ID order. It omits tables whose
// creating transaction has not committed.
func tablesOf(st *clusterview.State) []*schema.Table {
	out := make([]*schema.Table, 0, len(st.Tables))
	// If the definition of one part of a hybrid table cannot be decoded, hide both parts, so that
	// queries do not return partial results.
	unreadable := map[string]bool{}
	for _, t := range st.Tables {
		if t.Def == nil {
			unreadable[t.Name] = true
		}
	}
	for _, t := range st.Tables {
		if !unreadable[t.Name] && t.Pending() == nil {
			out = append(out, t.Def.Visible())
		}
	}
	slices.SortFunc(out, func(a, b *schema.Table) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Objects implements catalog.Source.
func (s *source) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	return objectsOf(s.b.view.State()), nil
}

func objectsOf(st *clusterview.State) []*pb.SQLObject {
	return slices.SortedFunc(maps.Values(st.Objects), func(a, b *pb.SQLObject) int { return cmp.Compare(a.Id, b.Id) })
}

// Tags implements catalog.Source.
func (s *source) Tags() clusterview.Tags { return s.b.view.State().Tags }

// Database implements catalog.Source.
func (s *source) Database() string { return Database }

// Broker implements catalog.Source.
func (s *source) Broker() string { return s.b.cfg.Instance.Id }

// Users implements catalog.Source.
func (s *source) Users() []*pb.User { return slices.Collect(maps.Values(s.b.view.State().Users)) }

// Instances implements catalog.Source.
func (s *source) Instances() []catalog.Instance {
	var out []catalog.Instance
	for _, i := range s.b.view.State().Instances {
		out = append(out, catalog.Instance{
			ID: i.Id, Role: strings.ToLower(strings.TrimPrefix(i.Role.String(), "ROLE_")), Host: i.Host, Port: int(i.Port),
			GRPCPort: portOf(i.GrpcAddr), HTTPPort: portOf(i.HttpAddr), Tags: i.Tags, Version: i.Build,
			Started: micros(i.JoinedMicros), Processor: i.Processor, Kernels: i.Kernels,
		})
	}
	slices.SortFunc(out, func(a, b catalog.Instance) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// portOf returns the port of an address, 0 if there is none.
func portOf(addr string) int {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return 0
	}
	return n
}

func micros(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us).UTC()
}

// Commits implements catalog.Source.
func (s *source) Commits() commitlog.Log { return s.b.writer.Log() }

// Erasures implements catalog.Source.
func (s *source) Erasures(tag *clusterstate.Tag) []uint64 {
	return s.b.writer.Erasures(tag)
}

// Segments implements catalog.Source.
func (s *source) Segments(want catalog.TableFilter) func() []catalog.Segment {
	st := s.b.view.State()
	tables := selectTables(st, want)
	var t *clusterview.Table
	var rest []*pb.Segment // the segments of t that no page has had yet
	var offline offlineCoverage
	return func() (page []catalog.Segment) {
		for len(page) < catalog.SegmentsPerPage && len(rest)+len(tables) > 0 {
			if len(rest) == 0 {
				t, tables = tables[0], tables[1:]
				rest, offline = t.Sorted(), coverageOf(st, t)
				continue
			}
			c := segmentOf(t, rest[0])
			if offline.hasLateRows(rest[0]) {
				c.Warnings = append(c.Warnings, lateRowsWarning)
			}
			page, rest = append(page, c), rest[1:]
		}
		return page
	}
}

// Totals implements catalog.Source.
func (s *source) Totals(table uint32) catalog.Totals {
	t := s.b.view.State().Tables[table]
	if t == nil || t.Def == nil {
		return catalog.Totals{}
	}
	sum := t.Totals()
	out := catalog.Totals{Segments: int64(sum.Segments), Rows: int64(sum.Rows), LiveRows: int64(sum.LiveRows), Bytes: int64(sum.Bytes)}
	for _, g := range t.ConsumingSegments() {
		out.Consuming = append(out.Consuming, segmentOf(t, g))
	}
	return out
}

func sortedTables(st *clusterview.State) []*clusterview.Table {
	return selectTables(st, func(*schema.Table) bool { return true })
}

// selectTables returns the readable tables that want accepts, by name.
func selectTables(st *clusterview.State, want catalog.TableFilter) []*clusterview.Table {
	var out []*clusterview.Table
	for _, t := range st.Tables {
		if t.Def != nil && want(t.Def) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *clusterview.Table) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func segmentOf(t *clusterview.Table, g *pb.Segment) catalog.Segment {
	state := strings.TrimPrefix(g.Status.String(), "SEGMENT_")
	switch {
	case g.Staged:
		state = "STAGED"
	case !clusterstate.Visible(g):
		state = "RETIRED"
	}
	c := catalog.Segment{
		TableID: t.Def.ID, Table: t.Def.NameWithType(), Name: g.Name, Partition: int32(g.Partition), State: state, Rows: int64(g.Rows), Bytes: int64(g.Bytes),
		Start: g.StartOffsetText, End: g.EndOffsetText, Created: micros(g.CreatedMicros), URI: g.Uri,
		Encryption: g.Encryption, KMSKey: g.KmsKey, Deleted: int64(clusterstate.DeletedRowCount(g)),
	}
	if oldest, newest, ok := clusterstate.SegmentTimes(t.Def, g); ok {
		c.MinTime, c.MaxTime = micros(oldest), micros(newest)
	}
	now := time.Now().UnixMicro()
	if why := cmp.Or(clusterstate.ImplausibleTimes(t.Def, g), clusterstate.RetentionObstacle(t.Def, g, now)); why != "" {
		c.Warnings = append(c.Warnings, why)
	}
	if tier := clusterstate.TierOf(t.Def, g, now); tier != nil {
		c.Tier, c.Remote = tier.Name, clusterstate.IsRemote(t.Def, g, now)
	}
	c.Servers = g.Replicas
	return c
}

// Observe implements catalog.Source.
func (s *source) Observe(ctx context.Context, segments []catalog.Segment) catalog.Observation {
	return s.observer.get(ctx, segments)
}

// SupersededRows implements catalog.Source.
func (s *source) SupersededRows(ctx context.Context) map[uint32]uint64 {
	return s.observer.supersededRows(ctx)
}

// Routes implements catalog.Source.
func (s *source) Routes() []catalog.Route {
	var out []catalog.Route
	for _, p := range s.b.scatter.Peers() {
		out = append(out, catalog.Route{
			Server: p.Instance, State: p.Rank.String(), Since: p.Since, Running: p.Running, Requests: int64(p.Requests), Failed: int64(p.Failed),
			HedgesLost: int64(p.LostRaces), RelativeLatency: p.Slowdown, P50: p.P50, P99: p.P99, LastError: p.LastError, FailedAt: p.FailedAt,
		})
	}
	return out
}

// Jobs implements catalog.Source.
func (s *source) Jobs() []catalog.Job {
	var out []catalog.Job
	jobs := s.b.view.State().Jobs
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(jobs))) {
		j := jobs[n]
		out = append(out, catalog.Job{
			ID: j.Id, Kind: j.Kind, Subject: j.Subject, Table: j.TableId, Status: strings.TrimPrefix(j.Status.String(), "JOB_"), Owner: j.Owner,
			Done: int64(j.Done), Total: int64(j.Total), Error: j.Error, Created: micros(j.CreatedMicros), Changed: micros(j.ChangedMicros),
			Finished: micros(j.FinishedMicros), Parameters: string(j.Parameters), Progress: string(j.Progress),
		})
	}
	return out
}

// Gaps implements catalog.Source.
func (s *source) Gaps() []catalog.Gap {
	st := s.b.view.State()
	var out []catalog.Gap
	for _, g := range st.Gaps {
		name := ""
		if t := st.Tables[g.TableId]; t != nil {
			name = t.Name
		}
		out = append(out, catalog.Gap{Table: name, Partition: int32(g.Partition), From: g.FromText, To: g.ToText,
			Count: g.Missing, At: micros(g.TimeMicros), Reason: clusterstate.GapReason(g)})
	}
	return out
}

// Rules implements catalog.Source.
func (s *source) Rules() *resource.Rules { return s.b.view.State().Rules }

// Control implements catalog.Source.
func (s *source) Control() catalog.Control {
	st := s.b.view.State()
	out := catalog.Control{Settings: st.Settings, Paused: map[uint32]string{}, Boundaries: map[string]string{}, Replication: map[uint32]int{}}
	out.Refreshes = map[uint32]*pb.RefreshStatus{}
	for _, t := range sortedTables(st) {
		out.Refreshes[t.Def.ID] = t.RefreshStatus()
		out.Replication[t.Def.ID] = clusterstate.Replication(t.Def, st.Settings[clusterstate.SettingReplication], maps.Values(st.Instances))
		if b := t.Boundary(); b != nil {
			out.Boundaries[t.Name] = clusterstate.BoundaryText(t.Def, b)
		}
		if p := t.Pause(); p != nil {
			out.Paused[t.Def.ID] = clusterstate.Paused(t.Name, p)
		}
		for _, v := range slices.Sorted(maps.Keys(t.Versions)) {
			d := t.Versions[v]
			out.Versions = append(out.Versions, catalog.TableVersion{Table: t.Name, Version: d.Version, SchemaVersion: d.SchemaVersion,
				At: micros(d.TimeMicros), By: d.User, Change: d.Change})
		}
	}
	return out
}

// Queries implements catalog.Source.
func (s *source) Queries() []catalog.Query {
	var out []catalog.Query
	for _, q := range s.b.engine.Running() {
		out = append(out, catalog.Query{ID: q.ID, PID: q.PID, User: q.User, App: q.App, Client: q.Remote, Text: q.SQL, Started: q.Start})
	}
	return out
}

// Sessions implements catalog.Source.
func (s *source) Sessions(ctx context.Context, user string) []catalog.Session {
	var out []catalog.Session
	for _, a := range s.b.activities(ctx, user) {
		out = append(out, catalog.Session{PID: a.PID, User: a.User, App: a.App, Client: a.Remote, State: a.State, Text: a.Query,
			Opened: a.Opened, Started: a.Started, Changed: a.Change, TLS: a.TLS, Locks: a.Locks})
	}
	return out
}

// Settings implements catalog.Source.
func (s *source) Settings() []catalog.Setting {
	var out []catalog.Setting
	for _, x := range settings.Defaults() {
		out = append(out, catalog.Setting{Name: x.Name, Default: x.Default, Type: x.Type, Description: x.Doc, Context: x.Context, Enum: x.Enum,
			Unit: x.Unit, Min: x.Least, Max: x.Most, Base: x.Base})
	}
	return out
}

// systemTableTimeout bounds the wait for a server's rows of a system table.
const systemTableTimeout = 5 * time.Second

// queryServers fetches a system table from all servers and calls row serially for each row. It
// returns errors by server ID. Servers known to be unresponsive fail without a request.
func (s *source) queryServers(ctx context.Context, table string, row func(instance string, b *column.Batch, i int)) map[string]error {
	all := map[string][]string{}
	for id, inst := range s.b.view.State().Instances {
		if inst.Role == pb.Role_ROLE_SERVER {
			all[id] = nil
		}
	}
	return s.queryEach(ctx, table, all, row)
}

// segmentsPerRequest is how many segments a request for a system table names. Each can have 1,000
// rejected records and need a read from the deep store, so this bounds the response's size and time.
const segmentsPerRequest = 64

// querySegments is like queryServers, for a system table that describes the contents of segments. It
// asks the servers that serversOf returns for each segment, and fails if any of them fails.
func (s *source) querySegments(ctx context.Context, table string, page []*pb.Segment, serversOf func(*pb.Segment) []string,
	row func(instance string, b *column.Batch, i int)) error {
	names := map[string][]string{}
	for _, g := range page {
		for _, id := range serversOf(g) {
			names[id] = append(names[id], g.Name)
		}
	}
	return errors.Join(slices.Collect(maps.Values(s.queryEach(ctx, table, names, row)))...)
}

// currentSegments looks up segments of an earlier state again, because they may have moved to other servers.
// It omits those of dropped tables. It fails if one has been removed, because its replacement is not listed.
func (s *source) currentSegments(listed []*pb.Segment) (out []*pb.Segment, err error) {
	st := s.b.view.State()
	for _, g := range listed {
		if now := st.Segment(g.TableId, g.Name); now != nil {
			out = append(out, now)
		} else if st.Tables[g.TableId] != nil {
			return nil, sqlerr.New(sqlerr.SerializationFailure, "a segment was removed while the system table was being read").WithHint("Retry the query.")
		}
	}
	return out, nil
}

// visibleSegments returns the visible segments of tables.
func visibleSegments(tables ...*clusterview.Table) (out []*pb.Segment) {
	for _, t := range tables {
		out = append(out, t.Sorted()...)
	}
	return slices.DeleteFunc(out, func(g *pb.Segment) bool { return !clusterstate.Visible(g) })
}

// queryEach sends one request to each server in segments, with the segment names that it lists.
func (s *source) queryEach(ctx context.Context, table string, segments map[string][]string, row func(instance string, b *column.Batch, i int)) map[string]error {
	st, seen := s.b.view.State(), s.Observe(ctx, nil)
	deadline, hasDeadline := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, systemTableTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	failed := map[string]error{}
	fail := func(id string, err error) {
		mu.Lock()
		defer mu.Unlock()
		failed[id] = err
	}
	for id, names := range segments {
		if seen[id].State == clusterstate.InstanceSilent {
			fail(id, sqlerr.New(sqlerr.ConnectionFailure, "server %s is unresponsive", id))
			continue
		}
		safego.Go(&wg, func() error {
			b, err := s.queryServer(ctx, st, id, table, names)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for i := range b.N {
				row(id, b, i)
			}
			return nil
		}, func(err error) {
			if err != nil {
				code := sqlerr.ConnectionFailure
				if reported, ok := errors.AsType[*sqlerr.Error](err); ok {
					code = reported.Code
				} else if hasDeadline && time.Until(deadline) <= 0 { // gRPC can notice the statement's timeout before ctx does
					code = sqlerr.QueryCanceled
				}
				fail(id, sqlerr.New(code, "server %s: %w", id, err))
			}
		})
	}
	wg.Wait()
	return failed
}

func (s *source) queryServer(ctx context.Context, st *clusterview.State, id, table string, segments []string) (*column.Batch, error) {
	srv, err := s.servers.Server(st, id)
	if err != nil {
		return nil, err
	}
	return srv.SystemTable(ctx, table, segments...)
}

func text(b *column.Batch, col, i int) string { return string(b.Cols[col].Bytes(i)) }

// Consumers implements catalog.Source. Partitions on unreachable servers are listed with an unknown
// state.
func (s *source) Consumers(ctx context.Context) ([]catalog.Consumer, error) {
	var out []catalog.Consumer
	failed := s.queryServers(ctx, clusterstate.SystemConsumers, func(inst string, b *column.Batch, i int) {
		n := func(col int) int64 { return b.Cols[col].Int64s[i] }
		since, heard := micros(n(10)), micros(n(11))
		out = append(out, catalog.Consumer{
			Since: since,
			Table: text(b, 0, i), Partition: int32(n(1)), Instance: inst, Segment: text(b, 2, i), State: text(b, 3, i),
			Offset: text(b, 4, i), Latest: text(b, 5, i), LagRows: n(6), LagMillis: n(7), Rows: n(8), Error: text(b, 9, i), LastResponse: heard,
		})
	})
	out = append(out, unreachableConsumers(s.b.view.State(), failed)...)
	slices.SortFunc(out, func(a, b catalog.Consumer) int {
		return cmp.Or(strings.Compare(a.Table, b.Table), cmp.Compare(a.Partition, b.Partition))
	})
	return out, nil
}

// unreachableConsumers returns the consuming segments of the failed servers.
func unreachableConsumers(st *clusterview.State, failed map[string]error) []catalog.Consumer {
	var out []catalog.Consumer
	if len(failed) == 0 {
		return nil
	}
	for _, t := range sortedTables(st) {
		for _, g := range t.ConsumingSegments() {
			for _, id := range g.Replicas {
				if err := failed[id]; err != nil {
					out = append(out, catalog.Consumer{Table: t.Name, Partition: int32(g.Partition), Instance: id, Segment: g.Name,
						State: clusterstate.InstanceUnknown, LagRows: -1, LagMillis: -1, Rows: -1, Error: err.Error()})
				}
			}
		}
	}
	return out
}

// IngestionMismatches implements catalog.Source. It reports a column as never filled only if no
// server has seen a value for it.
func (s *source) IngestionMismatches(ctx context.Context) ([]catalog.IngestionMismatch, error) {
	type key struct{ table, kind, name string }
	found := map[key]catalog.IngestionMismatch{}
	failed := s.queryServers(ctx, clusterstate.SystemIngestionFields, func(_ string, b *column.Batch, i int) {
		k, since := key{text(b, 0, i), text(b, 1, i), text(b, 2, i)}, micros(b.Cols[4].Int64s[i])
		m, known := found[k]
		if !known || since.Before(m.Since) {
			m.Since = since
		}
		m.Table, m.Kind, m.Name, m.Rows = k.table, k.kind, k.name, m.Rows+b.Cols[3].Int64s[i]
		found[k] = m
	})
	var out []catalog.IngestionMismatch
	for k, m := range found {
		if _, filled := found[key{k.table, clusterstate.FieldColumnFilled, k.name}]; k.kind == clusterstate.FieldUnmatched || !filled {
			out = append(out, m)
		}
	}
	slices.SortFunc(out, func(a, b catalog.IngestionMismatch) int {
		return cmp.Or(strings.Compare(a.Table, b.Table), strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
	})
	return out, replicaErrors(s.b.view.State(), failed)
}

// StreamReads implements catalog.Source. It fails if a server with segments is unreachable, because
// totals would be too low.
func (s *source) StreamReads(ctx context.Context) ([]catalog.StreamRead, error) {
	var out []catalog.StreamRead
	failed := s.queryServers(ctx, clusterstate.SystemStreamReads, func(inst string, b *column.Batch, i int) {
		n := func(col int) int64 { return b.Cols[col].Int64s[i] }
		out = append(out, catalog.StreamRead{
			Instance: inst, Stream: text(b, 0, i), Billing: text(b, 1, i), Consumer: text(b, 2, i), Since: micros(n(3)),
			PushedShards: n(4), PolledShards: n(5), Calls: n(6), Throttled: n(7), PushedBytes: n(8), PolledBytes: n(9),
			ShardHours: b.Cols[10].Float64s[i], Dollars: b.Cols[11].Float64s[i], Note: text(b, 12, i),
		})
	})
	slices.SortFunc(out, func(a, b catalog.StreamRead) int {
		return cmp.Or(strings.Compare(a.Stream, b.Stream), strings.Compare(a.Instance, b.Instance))
	})
	return out, replicaErrors(s.b.view.State(), failed)
}

// RemoteReads implements catalog.Source. Unreachable servers are omitted.
func (s *source) RemoteReads(ctx context.Context) []catalog.RemoteReads {
	var out []catalog.RemoteReads
	s.queryServers(ctx, clusterstate.SystemRemoteReads, func(inst string, b *column.Batch, i int) {
		n := func(col int) int64 { return b.Cols[col].Int64s[i] }
		out = append(out, catalog.RemoteReads{
			Table: text(b, 0, i), Instance: inst, Segments: n(1), Bytes: n(2), InMemory: n(3), OnDisk: n(4),
			Requests: n(5), Failures: n(6), Fetched: n(7), FromDisk: n(8), FromMemory: n(9), Error: text(b, 10, i),
		})
	})
	slices.SortFunc(out, func(a, b catalog.RemoteReads) int {
		return cmp.Or(strings.Compare(a.Table, b.Table), strings.Compare(a.Instance, b.Instance))
	})
	return out
}

// replicaErrors joins the errors of the failed servers that hold segments.
func replicaErrors(st *clusterview.State, failed map[string]error) error {
	if len(failed) == 0 {
		return nil
	}
	var errs []error
	for _, t := range sortedTables(st) {
		for _, g := range t.Segments {
			for _, id := range g.Replicas {
				if err := failed[id]; err != nil {
					errs = append(errs, err)
					delete(failed, id)
				}
			}
		}
	}
	return errors.Join(errs...)
}
