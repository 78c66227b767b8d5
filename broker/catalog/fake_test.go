package catalog

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// fakeSource is a cluster with a few tables.
type fakeSource struct {
	superseded map[uint32]uint64
	tables     []*schema.Table
	objects    []*pb.SQLObject
	version    uint64
	silent     bool // simulates a cluster without a lead controller, so no heartbeats are known
	// late is a table that appears only after Missing is called for it.
	late *schema.Table

	segments []Segment
	listed   atomic.Int64 // number of segments that Segments has returned
}

var now = time.Date(2024, 6, 15, 12, 30, 45, 0, time.UTC)

func field(id uint32, name string, t schema.Type) schema.Field {
	return schema.Field{ID: id, Name: name, Type: t}
}

func newFakeSource() *fakeSource {
	events := &schema.Schema{Name: "events", PrimaryKey: []string{"id"}, Fields: []schema.Field{
		field(1, "id", schema.Int64), field(2, "ts", schema.Timestamp), field(3, "product", schema.Text),
		field(4, "amount", schema.Type{ID: schema.TypeNumeric, Precision: 18, Scale: 2}),
		field(5, "qty", schema.Int32), field(6, "tags", schema.Text.AsList()),
		field(7, "note", schema.Type{ID: schema.TypeVarchar, Length: 20}),
	}}
	events.Fields[2].Comment = "what was sold"
	events.Fields[4].NotNull = true
	mixed := &schema.Schema{Name: "WebLog", Fields: []schema.Field{
		field(1, "userId", schema.Int32), field(2, "at", schema.TimestampTZ), field(3, "body", schema.JSON),
	}}
	mixed.Fields[1].Computed, mixed.Checks = "now()", []schema.Check{{Name: "known", Expression: `"userId" > 0`}}
	stream := &schema.StreamConfig{Kind: "kafka", Topic: "events"}
	servers := []string{"Server_127.0.0.1_8098"}
	segments := []Segment{
		{TableID: 1, Table: "events_REALTIME", Name: "events__0__0", State: "DURABLE", Rows: 1000, Bytes: 123456, MinTime: now.Add(-time.Hour),
			MaxTime: now, Start: "0", End: "1000", Created: now, URI: "file:///x", Servers: servers},
		{TableID: 1, Table: "events_REALTIME", Name: "events__0__1", State: "CONSUMING", Rows: 10, Bytes: 5000, Start: "1000", Created: now, Servers: servers},
	}
	return &fakeSource{version: 1, segments: segments, tables: []*schema.Table{
		{ID: 1, Version: 3, Name: "events", Type: schema.Realtime, Schema: events,
			Config: &schema.TableConfig{TimeColumn: "ts", Stream: stream, Retention: 48 * time.Hour, Upsert: &schema.UpsertConfig{}}},
		{ID: 2, Version: 1, Name: "WebLog", Type: schema.Offline, Schema: mixed, Config: &schema.TableConfig{}},
	}}
}

func (f *fakeSource) Version() uint64         { return f.version }
func (f *fakeSource) Tables() []*schema.Table { return f.tables }
func (f *fakeSource) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	return f.objects, nil
}
func (f *fakeSource) Database() string { return "alluvium" }
func (f *fakeSource) Users() []*pb.User {
	return []*pb.User{{Name: "admin", Admin: true}, {Name: "reader", MemberOf: []*pb.Membership{{Role: access.Analyst}}}}
}
func (f *fakeSource) Instances() []Instance {
	return []Instance{{
		ID:        "Server_127.0.0.1_8098",
		Processor: "Z80",
		Kernels:   "plain",
		Role:      "server",
		Host:      "127.0.0.1",
		Port:      8098,
		GRPCPort:  8098,
		HTTPPort:  8097,
		Tags:      []string{"DefaultTenant_REALTIME"},
		Started:   now,
	}}
}
func (f *fakeSource) Segments(want TableFilter) func() []Segment {
	rest := slices.DeleteFunc(slices.Clone(f.segments), func(s Segment) bool {
		return !slices.ContainsFunc(f.tables, func(t *schema.Table) bool { return t.ID == s.TableID && want(t) })
	})
	return func() (page []Segment) {
		n := min(len(rest), SegmentsPerPage)
		page, rest = rest[:n], rest[n:]
		f.listed.Add(int64(n))
		return page
	}
}
func (f *fakeSource) Totals(table uint32) (sum Totals) {
	for _, s := range f.segments {
		switch {
		case s.TableID != table || !s.Visible():
		case s.State == "CONSUMING":
			sum.Consuming = append(sum.Consuming, s)
		default:
			sum.Segments, sum.Rows, sum.LiveRows, sum.Bytes = sum.Segments+1, sum.Rows+s.Rows, sum.LiveRows+s.Rows-s.Deleted, sum.Bytes+s.Bytes
		}
	}
	return sum
}
func (f *fakeSource) Observe(context.Context, []Segment) Observation {
	if f.silent {
		return nil
	}
	return Observation{"Server_127.0.0.1_8098": {State: "ALIVE", Seen: now, Segments: map[string]SegmentReport{
		"events__0__0": {State: "ONLINE"}, "events__0__1": {State: "ERROR", Rows: 12, Bytes: 5000, Error: "disk full"},
	}}}
}
func (f *fakeSource) SupersededRows(context.Context) map[uint32]uint64 { return f.superseded }
func (f *fakeSource) Missing(_ context.Context, name string) error {
	if f.late != nil && f.late.Name == name {
		f.tables, f.version = append(f.tables, f.late), f.version+1
	}
	if name == "theirs" {
		return sqlerr.New(sqlerr.ObjectNotInState, "%w", sqlerr.ErrTenant)
	}
	return nil
}
func (f *fakeSource) QuotaStatuses() []resource.QuotaStatus { return nil }
func (f *fakeSource) Audit(context.Context, *pb.AuditRequest) ([]*pb.AuditBlock, error) {
	return nil, nil
}
func (f *fakeSource) Broker() string { return "Broker_127.0.0.1_8099" }
func (f *fakeSource) Routes() []Route {
	return []Route{{Server: "Server_127.0.0.1_8098", State: "SLOW", Since: now, Requests: 9, RelativeLatency: 4.5, P50: time.Second, LastError: "reset"}}
}
func (f *fakeSource) Jobs() []Job {
	return []Job{{
		ID:       "rebalance-7",
		Kind:     "rebalance",
		Subject:  "events",
		Status:   "RUNNING",
		Done:     1,
		Total:    3,
		Created:  now,
		Changed:  now,
		Progress: `{"a":1}`,
	}}
}
func (f *fakeSource) Tags() clusterview.Tags              { return clusterview.Tags{} }
func (f *fakeSource) Commits() commitlog.Log              { return commitlog.Log{State: &clusterview.State{}} }
func (f *fakeSource) Erasures(*clusterstate.Tag) []uint64 { return nil }
func (f *fakeSource) Lineage(TableFilter) []LineageEntry  { return nil }
func (f *fakeSource) Keys(TableFilter) []Key              { return nil }

func (f *fakeSource) Gaps() []Gap {
	return []Gap{{Table: "events_REALTIME", Partition: 1, From: "5", To: "9", Count: -1, At: now, Reason: "retention"}}
}
func (f *fakeSource) Rules() *resource.Rules {
	return resource.ParseRules(map[string]string{resource.BlockPrefix + "big": "text=*from big*", resource.LanePrefix + "bi": "user=bi; slots=2"})
}
func (f *fakeSource) Control() Control {
	return Control{Versions: []TableVersion{{Table: "events", Version: 2, SchemaVersion: 1, At: now, By: "ann", Change: "config"}},
		Paused: map[uint32]string{1: "repairs"}, Settings: map[string]string{"a": "1"}}
}
func (f *fakeSource) Queries() []Query {
	return []Query{{ID: "q1", PID: 1001, User: "admin", App: "psql", Client: "127.0.0.1:5000", Text: "select 1", Started: now}}
}
func (f *fakeSource) Sessions(context.Context, string) []Session {
	encrypted := TLSStatusOf(&tls.ConnectionState{
		Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256, PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: "admin"}}},
	})
	return []Session{
		{PID: 1001, User: "admin", App: "psql", Client: "127.0.0.1:5000", Text: "select 1", State: "active", Opened: now, Started: now, Changed: now,
			TLS: encrypted},
		{PID: 1002, User: "reader", Client: "127.0.0.1:5001", State: "idle", Opened: now, Changed: now},
	}
}
func (f *fakeSource) Settings() []Setting {
	return []Setting{
		{Name: "timezone", Default: "UTC", Type: "string", Description: "Zone of timestamptz.", Context: "user"},
		{Name: "server_version", Default: "15.0", Type: "string", Context: "internal"},
		{Name: "float_sum", Default: "fast", Type: "enum", Enum: []string{"exact", "fast"}, Context: "user"},
	}
}
func (f *fakeSource) Consumers(context.Context) ([]Consumer, error) {
	return []Consumer{{Table: "events_REALTIME", Instance: "Server_127.0.0.1_8098", Segment: "events__0__1", State: "CONSUMING",
		Offset: "1010", Latest: "1010", LagMillis: -1, Rows: 10}}, nil
}
func (f *fakeSource) JSONPaths(context.Context, TableFilter) func() ([]JSONPath, error) {
	return func() ([]JSONPath, error) { return nil, nil }
}

func (f *fakeSource) IngestionMismatches(context.Context) ([]IngestionMismatch, error) {
	return nil, nil
}

func (f *fakeSource) StreamReads(context.Context) ([]StreamRead, error) { return nil, nil }
func (f *fakeSource) RemoteReads(context.Context) []RemoteReads {
	return []RemoteReads{{Table: "events_REALTIME", Instance: "Server_a", Segments: 2, Requests: 7, Fetched: 900}}
}

func (f *fakeSource) IngestionErrors(context.Context, TableFilter) func() ([]IngestionError, error) {
	rest := []IngestionError{{Table: "events_REALTIME", Offset: "77", At: now, Reason: "bad JSON", Record: []byte("{")}}
	return func() (page []IngestionError, _ error) {
		page, rest = rest, nil
		return page, nil
	}
}

// fakeSession is a minimal session over a catalog.
type fakeSession struct {
	fn.Session // nil: the tests call only the methods below
	c          *Catalog
}

func (fakeSession) KnownSince(uint32) (uint64, int64)         { return 0, 0 }
func (fakeSession) ErasuresSinceTag(string) ([]uint64, error) { return nil, nil }

var _ Viewer = fakeSession{}

func (fakeSession) Privileges() *access.EffectivePrivileges    { return nil }
func (fakeSession) ExportSnapshot(*fn.Context) (string, error) { return "", nil }
func (fakeSession) AuthorizeAuditRead() error                  { return nil }
func (fakeSession) CanViewUsageOf(string) bool                 { return false }
func (fakeSession) Cursors() []fn.Cursor                       { return nil }
func (fakeSession) Statements() []fn.PreparedStatement         { return nil }
func (fakeSession) ListeningChannels() []string                { return nil }

func (s fakeSession) Database() string     { return "alluvium" }
func (s fakeSession) SearchPath() []string { return []string{"public"} }
func (s fakeSession) Setting(name string) (string, bool) {
	v, ok := map[string]string{"search_path": "public", "timezone": "Europe/Paris", "server_version_num": "150000", "default_table_access_method": "heap"}[name]
	return v, ok
}
func (s fakeSession) SetSetting(string, string, bool) error { return nil }
func (s fakeSession) BackendPID() int32                     { return 1001 }
func (s fakeSession) EndBackend(int32, bool) bool           { return false }
func (s fakeSession) LookupRegclass(name string) (uint32, bool) {
	return s.c.LookupRegclass(s.SearchPath(), name)
}
func (s fakeSession) RegclassName(oid uint32) (string, bool) {
	return s.c.RegclassName(s.SearchPath(), oid)
}
func (s fakeSession) LookupRegtype(name string) (uint32, bool) {
	return s.c.LookupRegtype(s.SearchPath(), name)
}
func (s fakeSession) LookupRegproc(name string) (uint32, bool)   { return s.c.LookupRegproc(name) }
func (s fakeSession) RegprocName(oid uint32) (string, bool)      { return s.c.RegprocName(oid) }
func (s fakeSession) RegnamespaceName(oid uint32) (string, bool) { return s.c.RegnamespaceName(oid) }
func (s fakeSession) LookupRegnamespace(name string) (uint32, bool) {
	return s.c.LookupRegnamespace(name)
}
func (s fakeSession) TableVisible(oid uint32) bool {
	return s.c.TableVisible(s.SearchPath(), oid)
}
func (s fakeSession) RoleName(oid uint32) (string, bool)    { return s.c.RoleName(oid) }
func (s fakeSession) LookupRole(name string) (uint32, bool) { return s.c.LookupRole(name) }
func (s fakeSession) HasRole(_, _, _ string) bool           { return true }
func (s fakeSession) RowSecurity(uint32) bool               { return false }
func (s fakeSession) Attribute(string) (string, bool)       { return "", false }
func (s fakeSession) SessionUser() string                   { return "admin" }
func (s fakeSession) Allowed(q fn.PrivilegeCheck) (allowed, known bool) {
	return s.c.Allowed(s.c.Access().OfRole(q.User), q)
}
func (s fakeSession) RegtypeName(oid uint32) (string, bool) {
	return s.c.RegtypeName(s.SearchPath(), oid)
}
func (s fakeSession) IndexDef(oid uint32, n int) (string, bool) { return s.c.IndexDef(oid, n) }
func (s fakeSession) ViewDef(oid uint32) (string, bool)         { return s.c.ViewDef(oid) }
func (s fakeSession) ConstraintDef(oid uint32) (string, bool)   { return s.c.ConstraintDef(oid) }
func (s fakeSession) FunctionText(oid uint32, part fn.FunctionPart) (string, bool) {
	return s.c.FunctionText(oid, part)
}
func (s fakeSession) Description(oid uint32, sub int32) (string, bool) {
	return s.c.Description(oid, sub)
}
func (s fakeSession) IsUpdatable(oid uint32) bool    { return s.c.IsUpdatable(oid) }
func (s fakeSession) RelationBytes(oid uint32) int64 { return s.c.RelationBytes(oid) }
func (s fakeSession) DatabaseBytes() int64           { return s.c.DatabaseBytes(nil) }

// query runs a statement over the catalog and returns its rows as strings, with | between the
// values.
func query(c *Catalog, text string) ([]string, error) {
	ctx := &fn.Context{Context: context.Background(), NowMicros: now.UnixMicro(), User: "admin", Session: fakeSession{c: c}}
	stmts, err := sql.Parse(text, false)
	if err != nil {
		return nil, err
	}
	q, err := compiler.Prepare(ctx, &stmts[0], plan.Options{Catalog: c, SearchPath: []string{"public"}})
	if err != nil {
		return nil, fmt.Errorf("prepare: %w", err)
	}
	root, err := q.Bind(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("bind: %w", err)
	}
	rows, err := rel.Run(ctx, root, rel.Env{})
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []string
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return out, err
		}
		for i := range b.N {
			cells := make([]string, len(b.Cols))
			for k, v := range b.Cols {
				cells[k] = string(textio.FormatText(nil, ctx, v, i))
			}
			out = append(out, strings.Join(cells, "|"))
		}
	}
}

func mustQuery(t *testing.T, c *Catalog, text string) []string {
	t.Helper()
	rows, err := query(c, text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return rows
}

func (f *fakeSource) DroppedTables(context.Context, []string) ([]*pb.DroppedTableInfo, error) {
	return nil, nil
}

func (f *fakeSource) Usage(context.Context) ([]*pb.UsageRow, error) { return nil, nil }

func (fakeSession) DescribeCommit(*fn.Context, uint64) (author, message string, err error) {
	return "", "", nil
}
