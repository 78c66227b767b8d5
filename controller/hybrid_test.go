package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// hybrid turns the fixture's OFFLINE table into a hybrid table by adding a REALTIME table of the
// same name.
func (l *loader) hybrid() (offline, realtime *pb.Table) {
	l.t.Helper()
	if status, body := l.call(l.t, "POST", "/tables", testTable); status != 200 {
		l.t.Fatalf("creating the REALTIME table: %d %s", status, body)
	}
	list := l.State().TablesNamed("events")
	return list[1], list[0]
}

func TestHybridOverHTTP(t *testing.T) { testutil.VirtualTime(t, testHybridOverHTTP) }

func testHybridOverHTTP(t *testing.T) {
	l := newLoader(t)
	f := func(method, path, body string, status int, want ...string) {
		t.Helper()
		got, text := l.call(t, method, path, body)
		if got != status {
			t.Errorf("%s %s: %d %s", method, path, got, text)
		}
		for _, w := range want {
			if !strings.Contains(text, w) {
				t.Errorf("%s %s: %s\nlacks %s", method, path, text, w)
			}
		}
	}
	f("POST", "/tables", strings.Replace(testTable, `"timeColumnName":"ts"`, `"replication":"1"`, 1), 400, "required for hybrid table")
	f("POST", "/tables", strings.Replace(testTable, `"segmentsConfig"`, `"tenants":{"broker":"x"},"segmentsConfig"`, 1), 400, "must be the same")
	l.hybrid()
	f("GET", "/tables", "", 200, `{"tables":["events"]}`)
	f("GET", "/tables/events", "", 200, `"OFFLINE":{`, `"REALTIME":{`)
	f("GET", "/tables/events_OFFLINE", "", 200, `{"OFFLINE":{`)
	f("GET", "/tableConfigs/events", "", 200, `"realtime":{`, `"offline":{`)
	f("GET", "/segments/events", "", 200, `[{"REALTIME":[]},{"OFFLINE":[]}]`)
	f("GET", "/tables/events/size", "", 200, `"tableName":"events"`, `"realtimeSegments":{`, `"offlineSegments":{`)
	f("GET", "/tables/events/stats", "", 200, `"OFFLINE":{`, `"REALTIME":{`)
	f("GET", "/tables/events/idealstate", "", 200, `{"OFFLINE":{},"REALTIME":{}}`)
	f("GET", "/v1/tables/events/loads", "", 200, `"table":"events"`)
	f("PUT", "/tables/events/state?state=disable", "", 400, "is a hybrid table: specify")
	f("GET", "/tables/events/metadata", "", 200, `"tableName":"events"`)
	f("DELETE", "/segments/events", "", 400, "specify events_REALTIME or events_OFFLINE")
	f("DELETE", "/segments/events?type=offline", "", 200)
	f("GET", "/tables/events/timeBoundary", "", 200, `"timeColumn":"ts"`, `"timeValue":""`)
	f("POST", "/tables/events/timeBoundary", "", 503, "no rows with a time")

	// Schema changes and column renames apply to both the OFFLINE and the REALTIME table.
	f("PUT", "/schemas/events", strings.Replace(testSchema, `[{"name":"user"`, `[{"name":"city","dataType":"STRING"},{"name":"user"`, 1), 200)
	f("POST", "/v1/tables/events/columns/user/rename?to=who", "", 200)
	for _, tab := range l.State().TablesNamed("events") {
		s := string(tab.ConfigJson)
		if tab.SchemaVersion != 3 || !strings.Contains(s, `"who"`) || strings.Contains(s, `"user"`) || len(tab.Schema.Columns) != 4 {
			t.Errorf("%s does not match the other table of the hybrid pair: %v", lookup.TypedName(tab), tab)
		}
	}
	f("PUT", "/tables/events", strings.Replace(strings.Replace(testOfflineTable, `"user"`, `"who"`, 1),
		`"replication":"1"`, `"replication":"1","retentionTimeUnit":"DAYS","retentionTimeValue":"900"`, 1), 200)
	if s := string(l.State().TableOfType("events", "OFFLINE").ConfigJson); !strings.Contains(s, "900") {
		t.Errorf("the config of the OFFLINE table is %s", s)
	}

	f("DELETE", "/tables/events?type=offline", "", 200, "[events_OFFLINE] deleted")
	f("GET", "/tables/events", "", 200, `{"REALTIME":{`)
	f("POST", "/tables/events/timeBoundary", "", 404, "isn't a hybrid table")
	f("DELETE", "/tableConfigs/events", "", 200)
	both := fmt.Sprintf(`{"tableName":"events","schema":%s,"realtime":%s,"offline":%s}`, testSchema, testTable, testOfflineTable)
	f("POST", "/tableConfigs/validate", both, 200)
	f("POST", "/tableConfigs", both, 200)
	daily := strings.ReplaceAll(both, `"replication":"1"`, `"replication":"1","retentionTimeUnit":"DAYS","retentionTimeValue":"30"`)
	f("PUT", "/tableConfigs/events", strings.Replace(daily, `"INT"`, `"LONG"`, 1), 200, "offline.config.segmentsConfig.retentionTimeValue")
	for _, tab := range l.State().TablesNamed("events") {
		if !strings.Contains(string(tab.ConfigJson), `"30"`) || !strings.Contains(string(tab.Schema.Document), `"LONG"`) {
			t.Errorf("%s has still %s", lookup.TypedName(tab), tab.ConfigJson)
		}
	}
	f("DELETE", "/tables/events", "", 200, "[events_REALTIME, events_OFFLINE] deleted")
	if l.State().NumTables() != 0 {
		t.Error("one table of the hybrid pair remains")
	}
}

func TestHybridRulesNameRoutes(t *testing.T) { testutil.VirtualTime(t, testHybridRulesNameRoutes) }

func testHybridRulesNameRoutes(t *testing.T) {
	known := map[string]bool{}
	for _, rt := range startSingleNode(t, nil).routes() {
		known[rt.Method+" "+rt.Path] = true
	}
	for name := range httpapi.HybridRules {
		if !known[name] {
			t.Errorf("there is no %s", name)
		}
	}
}

func TestApplyHybrid(t *testing.T) { testutil.VirtualTime(t, testApplyHybrid) }

func testApplyHybrid(t *testing.T) {
	n := startSingleNode(t, nil)
	f := func(want string, query string, docs ...string) {
		t.Helper()
		if res := n.apply(t, query, 200, docs...); actionsOf(res) != want {
			t.Errorf("apply: %s, want %s", actionsOf(res), want)
		}
	}
	f("create events_OFFLINE", "", testSchema, testOfflineTable)
	wide := strings.Replace(testSchema, `"INT"`, `"LONG"`, 1)
	f("change events_OFFLINE, create events_REALTIME", "", wide, testTable, testOfflineTable)
	f("none events_REALTIME, none events_OFFLINE", "", testTable, testOfflineTable, wide)
	f("none events_REALTIME, change events_OFFLINE", "", testTable, strings.Replace(testOfflineTable, `["user"]`, `[]`, 1))
	f("none events_REALTIME, delete events_OFFLINE", "prune=true", wide, testTable)
}

// TestBoundaryFollowsLoads checks the time boundary of a hybrid table, at which queries switch from
// OFFLINE to REALTIME data. The boundary must track batch loads and the server's reports on
// consuming segments.
func TestBoundaryFollowsLoads(t *testing.T) { testutil.VirtualTime(t, testBoundaryFollowsLoads) }

func testBoundaryFollowsLoads(t *testing.T) {
	l := newLoader(t)
	const day = 86_400_000_000
	now := l.now.Load()
	load := func(key, mode, segment string, times ...int64) {
		t.Helper()
		x := l.begin(key, mode)
		l.stage(x.ID, segment, times...)
		l.serve("ONLINE", segment)
		l.commit(x.ID, 1, 200, nil)
	}
	at := func(want int64) {
		t.Helper()
		eventually(t, fmt.Sprint("the boundary is at ", want), func() bool {
			b := l.State().TableOfType("events", "OFFLINE").Boundary
			return b != nil && b.Time == want
		})
	}
	load("a", "append", "a", now-9*day, now-4*day)
	_, realtime := l.hybrid()
	at(now - 4*day)
	propose(t, l, realtime.Id, 0)
	report := func(oldest int64) {
		t.Helper()
		if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
			{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, Rows: 5, HasTime: true, MinTime: oldest}}}); err != nil {
			t.Fatal(err)
		}
	}
	x := l.begin("b", "append")
	l.stage(x.ID, "b", now-3*day, now-2*day)
	l.serve("ONLINE", "b")
	report(now - 8*day)
	if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Segments: []*pb.SegmentReport{{Name: "b", State: "ONLINE"}},
		Consumers: []*pb.ConsumerReport{{
			TableId: realtime.Id,
			Segment: consuming(l.testNode, realtime.Id, 0).Name,
			Rows:    5,
			HasTime: true,
			MinTime: now - 8*day,
		}}}); err != nil {
		t.Fatal(err)
	}
	l.commit(x.ID, 1, 200, nil)
	at(now - 3*day) // the boundary is one day before the newest OFFLINE row

	if status, body := l.call(t, "POST", "/tables/events/timeBoundary", ""); status != 200 || !strings.Contains(body, "2026-01-08 00:00:00") {
		t.Errorf("pinning the boundary: %d %s", status, body)
	}
	at(now - 2*day)
	if status, body := l.call(t, "POST", "/tables/events/timeBoundary?time=2026-01-09", ""); status != 409 {
		t.Errorf("boundary past the newest row: %d %s", status, body)
	}
	if status, body := l.call(t, "DELETE", "/tables/events/timeBoundary", ""); status != 200 {
		t.Errorf("unpinning the boundary: %d %s", status, body)
	}
	at(now - 3*day)

	// A request succeeds although the boundary has moved since the request looked up the table.
	automatic := l.State().Counterpart(realtime)
	if _, err := l.boundaries.Pin(t.Context(), automatic, new(now-4*day)); err != nil {
		t.Fatal(err)
	}
	pinned := l.State().Counterpart(realtime)
	if _, err := l.boundaries.Pin(t.Context(), automatic, nil); err != nil {
		t.Fatal(err)
	}
	at(now - 2*day)
	if err := l.boundaries.Unpin(t.Context(), pinned); err != nil {
		t.Fatal(err)
	}
	at(now - 3*day)
}

// The boundary of a large table is rarely rechecked, but must not hide rows that only the OFFLINE table has.
func TestLargeTableBoundaryHidesNoRows(t *testing.T) {
	testutil.VirtualTime(t, testLargeTableBoundaryHidesNoRows)
}

func testLargeTableBoundaryHidesNoRows(t *testing.T) {
	l := newLoader(t) // its clock stands still, so no periodic check is ever due
	const day = 86_400_000_000
	now := l.now.Load()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	load := func(name string, newest int64) {
		x := l.begin(name, "append")
		l.stage(x.ID, name, newest)
		l.serve("ONLINE", name)
		l.commit(x.ID, 1, 200, nil)
	}
	offline, realtime := l.hybrid()
	at := func(what string, want int64) {
		t.Helper()
		eventually(t, what, func() bool { return l.State().Table(offline.Id).Boundary.GetTime() == want })
	}
	propose(t, l, realtime.Id, 0)
	sealed := consuming(l.testNode, realtime.Id, 0).Name
	must(l.EndSegment(t.Context(), &pb.EndSegmentRequest{InstanceId: loadServer, Segment: sealed, EndOffset: offset(9), Rows: 9, Records: 9}))
	must(l.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
		InstanceId: loadServer, Segment: sealed, Crc: 1, Bytes: 1, HasTime: true, MinTime: now - 8*day, MaxTime: now - day,
	}))
	load("a", now-4*day)
	at("the boundary is set", now-5*day)

	filler := l.begin("filler", "append")
	for i := 0; state.ScanInterval(l.State().Stored(offline.Id).Segments) == 0; i++ {
		stage := &pb.StageSegment{Load: filler.ID, Segment: &pb.Segment{Name: fmt.Sprint("s", i), Uri: "u", Rows: 1}}
		must(l.Propose(t.Context(), &pb.Command{Body: &pb.Command_StageSegment{StageSegment: stage}}))
	}
	load("b", now-2*day)
	at("the boundary follows a load", now-3*day)

	must(l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
		{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name},
	}}))
	remove := &pb.DeleteSegments{TableId: realtime.Id, Segments: []string{sealed}}
	must(l.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: remove}}))
	at("the boundary passes the deleted REALTIME rows", now-2*day)
}

func TestWatermarkIsSetOnce(t *testing.T) { testutil.VirtualTime(t, testWatermarkIsSetOnce) }

func testWatermarkIsSetOnce(t *testing.T) {
	l := newLoader(t)
	const path = "/tasks/RealtimeToOfflineSegmentsTask/events_REALTIME/metadata"
	l.hybrid()
	l.checkRequests(t, []requestCase{
		{"GET", path, "", 200, "{}"},
		{"PUT", path, `{"watermarkMs":99000000000000}`, 400, "in the past"},
		{"PUT", path, `{}`, 400, "watermarkMs"},
		{"PUT", "/tasks/MergeRollupTask/events_REALTIME/metadata", `{"watermarkMs":5000}`, 400, "only for RealtimeToOfflineSegmentsTask"},
		{"PUT", path, `{"watermarkMs":5000}`, 200, "set to 5000"},
		{"PUT", path, `{"watermarkMs":5000}`, 200, "set to 5000"},
		{"PUT", path, `{"watermarkMs":4000}`, 409, "would duplicate or lose"},
		{"GET", path, "", 200, `{"id":"events_REALTIME","simpleFields":{"watermarkMs":"5000"}}`},
	})
}

// Before retention deletes REALTIME segments of a hybrid table, the time boundary must advance past
// them, so that queries read that time range from the OFFLINE table.
func TestRetentionLeavesNoHole(t *testing.T) { testutil.VirtualTime(t, testRetentionLeavesNoHole) }

func testRetentionLeavesNoHole(t *testing.T) {
	l := newLoader(t)
	offline, realtime := l.hybrid()
	const day = 86_400_000_000
	now := l.now.Load()
	x := l.begin("a", "append")
	l.stage(x.ID, "a", now-9*day, now-day)
	l.serve("ONLINE", "a")
	l.commit(x.ID, 1, 200, nil)
	propose(t, l, realtime.Id, 0)
	seg := consuming(l.testNode, realtime.Id, 0)
	if _, err := l.EndSegment(t.Context(), &pb.EndSegmentRequest{
		InstanceId: loadServer,
		Segment:    seg.Name,
		EndOffset:  offset(9),
		Rows:       9,
		Records:    9,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
		InstanceId: loadServer,
		Segment:    seg.Name,
		Crc:        1,
		Bytes:      1,
		HasTime:    true,
		MinTime:    now - 8*day,
		MaxTime:    now - 3*day,
	}); err != nil {
		t.Fatal(err)
	}
	// A pinned boundary cannot advance, so the segment stays unless it is behind the boundary.
	for at, expiring := range map[int64]int{now - 5*day: 0, now - 3*day: 1} {
		if _, err := l.boundaries.Pin(t.Context(), l.State().Table(offline.Id), &at); err != nil {
			t.Fatal(err)
		}
		if names, err := l.boundaries.CoverExpired(t.Context(), realtime, []string{seg.Name}); err != nil || len(names) != expiring {
			t.Errorf("pinned at %v, may go: %v, %v", time.UnixMicro(at).UTC(), names, err)
		}
	}
	offline = l.State().Table(offline.Id)
	if err := l.boundaries.Move(t.Context(), offline, &pb.TimeBoundary{Time: now - 5*day}); err != nil {
		t.Fatal(err)
	}
	names, err := l.boundaries.CoverExpired(t.Context(), realtime, []string{seg.Name})
	if err != nil || !slices.Equal(names, []string{seg.Name}) {
		t.Errorf("may go: %v, %v", names, err)
	}
	if b := l.State().Table(offline.Id).Boundary; b.GetTime() < now-3*day {
		t.Errorf("the boundary is at %v", time.UnixMicro(b.GetTime()).UTC())
	}
	if !slices.Contains(clusterstate.Serving(l.State().Segment("a")), loadServer) {
		t.Error("the files are not served")
	}
}

// A boundary within a segment whose times are rounded would count the rows after it twice.
func TestBoundaryAvoidsRoundedSegments(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t)
		const hour = 3_600_000_000
		now := l.now.Load()
		x := l.begin("a", "append")
		l.stage(x.ID, "plain", now-200*hour, now-60*hour)
		for name, hours := range map[string][2]int64{"first": {96, 73}, "second": {74, 70}} {
			seg := &pb.Segment{
				Name: name, Uri: l.deep.URI(name), Rows: 1, Replicas: []string{loadServer},
				Rounded: true, HasTime: true, MinTime: now - hours[0]*hour, MaxTime: now - hours[1]*hour,
			}
			stage := &pb.StageSegment{Load: x.ID, Segment: seg}
			if _, err := l.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_StageSegment{StageSegment: stage}}); err != nil {
				t.Fatal(err)
			}
		}
		l.serve("ONLINE", "plain", "first", "second")
		l.commit(x.ID, 3, 200, nil)
		offline, realtime := l.hybrid()
		propose(t, l, realtime.Id, 0)
		if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
			{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, Rows: 5, HasTime: true, MinTime: now - 200*hour}}}); err != nil {
			t.Fatal(err)
		}
		if err := l.boundaries.ReconcileTable(t.Context(), offline.Id); err != nil {
			t.Fatal(err)
		}
		if b := l.State().Table(offline.Id).Boundary; b.GetTime() != now-70*hour {
			t.Errorf("the boundary is %d hours ago, want 70", (now-b.GetTime())/hour)
		}
		for hours, allowed := range map[int64]bool{97: true, 96: false, 73: false, 70: true} {
			if _, err := l.boundaries.Pin(t.Context(), l.State().Table(offline.Id), new(now-hours*hour)); (err == nil) != allowed {
				t.Errorf("pinning the boundary %d hours ago: %v", hours, err)
			}
		}
	})
}

// Retention waits for RealtimeToOfflineSegmentsTask to move expired rows to the
// OFFLINE table before it deletes them.
func TestExpiredRowsAreMovedFirst(t *testing.T) {
	testutil.VirtualTime(t, testExpiredRowsAreMovedFirst)
}

func testExpiredRowsAreMovedFirst(t *testing.T) {
	l := newLoader(t)
	config := strings.Replace(testTable, `"replication":"1"`, `"replication":"1","retentionTimeUnit":"DAYS","retentionTimeValue":"10"`, 1)
	config = strings.Replace(config, `"tableIndexConfig"`, `"task":{"taskTypeConfigsMap":{"RealtimeToOfflineSegmentsTask":{}}},"tableIndexConfig"`, 1)
	if status, body := l.call(t, "POST", "/tables", config); status != 200 {
		t.Fatalf("creating the REALTIME table: %d %s", status, body)
	}
	realtime := l.State().TableOfType("events", "REALTIME")
	const day = 86_400_000_000
	now := l.now.Load()
	var names []string
	for i, newest := range []int64{now - 30*day, now - 15*day, now - 11*day} {
		propose(t, l, realtime.Id, uint32(i))
		seg := consuming(l.testNode, realtime.Id, uint32(i))
		if _, err := l.EndSegment(t.Context(), &pb.EndSegmentRequest{
			InstanceId: loadServer,
			Segment:    seg.Name,
			EndOffset:  offset(9),
			Rows:       9,
			Records:    9,
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := l.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
			InstanceId: loadServer,
			Segment:    seg.Name,
			Crc:        1,
			Bytes:      1,
			HasTime:    true,
			MinTime:    newest - day,
			MaxTime:    newest,
		}); err != nil {
			t.Fatal(err)
		}
		names = append(names, seg.Name)
	}
	f := func(want ...string) {
		t.Helper()
		got, err := l.boundaries.CoverExpired(t.Context(), l.State().Table(realtime.Id), names)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("may go: %v, %v, want %v", got, err, want)
		}
	}
	f()
	mark := fmt.Sprintf(`{"watermarkMs":%d}`, (now-14*day)/1000)
	if _, err := l.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_SetTaskWatermark{
		SetTaskWatermark: &pb.TaskWatermark{TableId: realtime.Id, Type: schema.TaskRealtimeToOffline, Value: mark},
	}}); err != nil {
		t.Fatal(err)
	}
	f(names[:2]...)
}

// RealtimeToOfflineSegmentsTask must make progress even if every segment contains late-arriving
// rows with old timestamps.
func TestLateRowsDoNotBlockOfflineMove(t *testing.T) {
	testutil.VirtualTime(t, testLateRowsDoNotBlockOfflineMove)
}

func testLateRowsDoNotBlockOfflineMove(t *testing.T) {
	l := newLoader(t)
	_, realtime := l.hybrid()
	const day = 86_400_000_000
	now := l.now.Load()
	propose(t, l, realtime.Id, 0)
	seg := consuming(l.testNode, realtime.Id, 0)
	if _, err := l.EndSegment(t.Context(), &pb.EndSegmentRequest{
		InstanceId: loadServer,
		Segment:    seg.Name,
		EndOffset:  offset(9),
		Rows:       9,
		Records:    9,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.PublishSegment(t.Context(), &pb.PublishSegmentRequest{
		InstanceId: loadServer,
		Segment:    seg.Name,
		Crc:        1,
		Bytes:      1,
		HasTime:    true,
		MinTime:    0,
		MaxTime:    now - day,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
		{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, State: "CONSUMING", Rows: 5, HasTime: true}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "rows from before the last segment are late", func() bool { return l.boundaries.SealedBefore(l.State(), realtime, now-4*day, now-2*day) })
	if l.boundaries.SealedBefore(l.State(), realtime, now-2*day, now) {
		t.Error("SealedBefore is true before the partition has reached that time")
	}

	// In a table with many busy partitions, some segment is always being built.
	end := &pb.EndSegmentRequest{InstanceId: loadServer, Segment: consuming(l.testNode, realtime.Id, 0).Name, EndOffset: offset(18), Rows: 9, Records: 9}
	if _, err := l.EndSegment(t.Context(), end); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
		{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, State: "CONSUMING"}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "older rows in an ended segment are late", func() bool { return l.boundaries.SealedBefore(l.State(), realtime, now-4*day, now-2*day) })
	if l.boundaries.SealedBefore(l.State(), realtime, now-2*day, now) {
		t.Error("SealedBefore does not wait for a segment that is being built")
	}
}

// An OFFLINE row with a future timestamp must not push the hybrid table's time boundary into the
// future, which would hide all REALTIME rows.
func TestFutureOfflineRowsDoNotHideRealtimeRows(t *testing.T) {
	testutil.VirtualTime(t, testFutureOfflineRowsDoNotHideRealtimeRows)
}

func testFutureOfflineRowsDoNotHideRealtimeRows(t *testing.T) {
	l := newLoader(t)
	const day = 86_400_000_000
	now := l.now.Load()
	x := l.begin("a", "append")
	l.stage(x.ID, "a", now-9*day, now+900*day)
	l.serve("ONLINE", "a")
	l.commit(x.ID, 1, 200, nil)
	offline, realtime := l.hybrid()
	propose(t, l, realtime.Id, 0)
	if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{
		{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, Rows: 5, HasTime: true, MinTime: now - 2*day}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the boundary lies before the stream", func() bool {
		st := l.State()
		if err := l.boundaries.UpdateBoundary(t.Context(), st, st.Table(offline.Id), realtime, l.liveness.Observe(t.Context())); err != nil {
			t.Log(err)
		}
		return l.State().Table(offline.Id).Boundary.GetTime() == now-2*day-1
	})
}

// Rows that RealtimeToOfflineSegmentsTask has missed exist only in the REALTIME table.
func TestLateRowsDoNotExpire(t *testing.T) { testutil.VirtualTime(t, testLateRowsDoNotExpire) }

func testLateRowsDoNotExpire(t *testing.T) {
	l := newLoader(t)
	offline, realtime := l.hybrid()
	const day = 86_400_000_000
	now := l.now.Load()
	for partition := range uint32(4) {
		propose(t, l, realtime.Id, partition)
	}
	st := l.State() // a private copy, so that no background job interferes
	apply := func(cmd *pb.Command) uint64 {
		t.Helper()
		cmd.TimeMicros = now
		next, res := st.Apply(st.Index+1, cmd)
		if st = next; res.Code != 0 {
			t.Fatal(res.Error)
		}
		return st.Index
	}
	seal := func(partition uint32, age int64) string {
		name, at := consuming(l.testNode, realtime.Id, partition).Name, now-age*day
		apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
			InstanceId: loadServer, Segment: name, EndOffset: offset(9), Rows: 9, Records: 9}}}})
		apply(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{
			InstanceId: loadServer, Segment: name, HasTime: true, MinTime: at, MaxTime: at}}})
		apply(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: name, Uri: "file:///" + name}}})
		return name
	}
	swap := func(kind string, begin *pb.BeginSwap, out ...*pb.Segment) {
		begin.Worker = "w"
		begin.Job = apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: begin.TableId}}}})
		load := apply(&pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: begin}})
		apply(&pb.Command{Body: &pb.Command_StageSwap{StageSwap: &pb.StageSwap{Load: load, Segments: out}}})
		apply(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: load, Segments: uint64(len(out))}}})
	}

	moved := seal(0, 20)
	seal(1, 20) // after the move was planned
	swap(schema.TaskRealtimeToOffline, &pb.BeginSwap{TableId: offline.Id, Reads: []string{moved}, Watermarks: []*pb.TaskWatermark{
		{TableId: realtime.Id, Type: schema.TaskRealtimeToOffline, Value: fmt.Sprintf(`{"watermarkMs":%d}`, (now-14*day)/1000)}}})
	late, punctual := seal(2, 20), seal(3, 14)
	merged := proto.CloneOf(st.Segment(late))
	merged.Name, merged.Uri, merged.LateRows = "merged", "file:///merged", false
	swap(schema.TaskMerge, &pb.BeginSwap{TableId: realtime.Id, Replaces: []string{late}}, merged)

	def, err := clusterstate.DecodeTable(realtime)
	if err != nil {
		t.Fatal(err)
	}
	config := *def.Config
	config.Retention, config.Tasks = 10*24*time.Hour, map[string]schema.TaskConfig{schema.TaskRealtimeToOffline: {}}
	def = schema.NewTable(def.ID, def.Version, def.Name, def.Type, def.Schema, &config)
	if names, kept := gc.Expired(st, def, time.UnixMicro(now), ""); !slices.Equal(names, []string{moved, punctual}) || len(kept) != 2 {
		t.Errorf("expired %v, kept %v", names, kept)
	}
}

// A table that is paused for its storage quota resumes only after retention has deleted segments, and retention waits
// for RealtimeToOfflineSegmentsTask. The task must therefore not wait for the table to resume.
func TestHaltedConsumersDoNotBlockOfflineMove(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		l := newLoader(t)
		_, realtime := l.hybrid()
		const day = 86_400_000_000
		now := l.now.Load()
		propose(t, l, realtime.Id, 0)
		name := consuming(l.testNode, realtime.Id, 0).Name
		if _, err := l.EndSegment(t.Context(), &pb.EndSegmentRequest{InstanceId: loadServer, Segment: name, EndOffset: offset(9), Rows: 9, Records: 9}); err != nil {
			t.Fatal(err)
		}
		publish := &pb.PublishSegmentRequest{InstanceId: loadServer, Segment: name, Crc: 1, Bytes: 1, HasTime: true, MinTime: now - 20*day, MaxTime: now - 5*day}
		if _, err := l.PublishSegment(t.Context(), publish); err != nil {
			t.Fatal(err)
		}
		backlog := int64(5)
		f := func(state string, daysAgo int64, want bool) {
			t.Helper()
			report := &pb.ConsumerReport{TableId: realtime.Id, Segment: consuming(l.testNode, realtime.Id, 0).Name, State: state, LagRecords: backlog}
			if _, err := l.Heartbeat(t.Context(), &pb.HeartbeatRequest{InstanceId: loadServer, Consumers: []*pb.ConsumerReport{report}}); err != nil {
				t.Fatal(err)
			}
			if got := l.boundaries.SealedBefore(l.State(), l.State().Table(realtime.Id), now-daysAgo*day, now-(daysAgo-2)*day); got != want {
				t.Errorf("%s, rows from before %d days ago: sealed is %t", state, daysAgo, got)
			}
		}
		pause := func(paused bool, code string) {
			t.Helper()
			cmd := &pb.Command{Body: &pb.Command_PauseTable{PauseTable: &pb.PauseTable{TableId: realtime.Id, Paused: paused, Code: code}}}
			if _, err := l.Propose(t.Context(), cmd); err != nil {
				t.Fatal(err)
			}
		}
		pause(true, state.PauseByHand)
		f("PAUSED", 10, false) // the backlog may be history in any order, and this pause does not wait for the move
		pause(false, "")
		pause(true, state.PauseByQuota)
		f("PAUSED", 10, true)
		f("PAUSED", 6, false) // the unread records may have such rows
		f("NO_PARTITION", 3, true)
		f("CATCHING_UP", 10, false)
		backlog = -1
		f("PAUSED", 6, false)
		backlog = 0
		f("PAUSED", 6, true) // an idle partition never seals a later row
	})
}

// quotaTest has a hybrid table with a quota of 1 KiB, a retention of 10 days, and the default buffer of two days.
// Partition 0 is busy, and partition 1 is idle.
type quotaTest struct {
	*loader
	table   uint32
	records int
}

const dayMicros = 86_400_000_000

func newQuotaTest(t *testing.T) *quotaTest {
	l := newLoader(t)
	config := strings.Replace(testTable, `"replication":"1"`, `"replication":"1","retentionTimeUnit":"DAYS","retentionTimeValue":"10"`, 1)
	config = strings.Replace(config, `"tableIndexConfig"`,
		`"quota":{"storage":"1K"},"task":{"taskTypeConfigsMap":{"RealtimeToOfflineSegmentsTask":{}}},"tableIndexConfig"`, 1)
	if status, body := l.call(t, "POST", "/tables", config); status != 200 {
		t.Fatalf("creating the REALTIME table: %d %s", status, body)
	}
	q := &quotaTest{loader: l, table: l.State().TableOfType("events", "REALTIME").Id}
	propose(t, l, q.table, 0, 1)
	return q
}

// seal seals a segment of the busy partition, whose rows have the given age.
func (q *quotaTest) seal(daysAgo, bytes int64) {
	q.t.Helper()
	q.records++
	ctx, name, at := q.t.Context(), consuming(q.testNode, q.table, 0).Name, q.now.Load()-daysAgo*dayMicros
	if _, err := q.EndSegment(ctx, &pb.EndSegmentRequest{InstanceId: loadServer, Segment: name, EndOffset: offset(q.records), Rows: 1, Records: 1}); err != nil {
		q.t.Fatal(err)
	}
	publish := &pb.PublishSegmentRequest{InstanceId: loadServer, Segment: name, Crc: 1, Bytes: uint64(bytes), HasTime: true, MinTime: at, MaxTime: at}
	if _, err := q.PublishSegment(ctx, publish); err != nil {
		q.t.Fatal(err)
	}
}

// enforce reports the states of both partitions, with backlogs of unknown size, and enforces the quota.
func (q *quotaTest) enforce(busy, idle string, wantPaused bool) {
	q.t.Helper()
	beat := &pb.HeartbeatRequest{InstanceId: loadServer}
	for i, state := range []string{busy, idle} {
		beat.Consumers = append(beat.Consumers, &pb.ConsumerReport{
			TableId: q.table, Partition: uint32(i), Segment: consuming(q.testNode, q.table, uint32(i)).Name, State: state, LagRecords: -1,
		})
	}
	if _, err := q.Heartbeat(q.t.Context(), beat); err != nil {
		q.t.Fatal(err)
	}
	if err := q.usage.EnforceQuotas(q.t.Context()); err != nil {
		q.t.Fatal(err)
	}
	if pause := q.State().Table(q.table).Pause; (pause != nil) != wantPaused {
		q.t.Fatalf("the partitions are %s and %s, and the pause is %v", busy, idle, pause)
	}
}

func (q *quotaTest) canMove(daysAgo int64, want bool) {
	q.t.Helper()
	before := q.now.Load() - daysAgo*dayMicros
	if got := q.boundaries.SealedBefore(q.State(), q.State().Table(q.table), before, before+2*dayMicros); got != want {
		q.t.Fatalf("rows from before %d days ago: sealed is %t", daysAgo, got)
	}
}

func TestIdlePartitionDoesNotProlongQuotaPause(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		q := newQuotaTest(t)
		q.seal(20, 3000)
		q.seal(0, 1)
		q.enforce("CONSUMING", "CONSUMING", true)
		q.enforce("PAUSED", "PAUSED", true)
		q.canMove(19, true)
		q.canMove(1, false) // records that arrived during the pause may have such rows
	})
}

func TestQuotaPauseYieldsToBacklogOfMove(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		q := newQuotaTest(t)
		q.seal(20, 1100)
		q.enforce("RETRYING", "RETRYING", true) // ingestion cannot help the move
		q.enforce("PAUSED", "PAUSED", false)
		q.canMove(19, false)
		q.enforce("PAUSED", "PAUSED", false) // the servers have not noticed yet
		q.enforce("CATCHING_UP", "CONSUMING", false)
		q.seal(15, 100)
		q.enforce("CATCHING_UP", "CONSUMING", true) // the busy partition has passed the buffer
		q.enforce("PAUSED", "PAUSED", true)
		q.canMove(19, true)
	})
}

func TestBacklogOfMoveDoesNotEscapeQuota(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		q := newQuotaTest(t)
		q.seal(20, 2000)
		q.enforce("CATCHING_UP", "CONSUMING", false)
		q.seal(20, 100)
		q.enforce("CATCHING_UP", "CONSUMING", true)
		q.enforce("PAUSED", "PAUSED", true)
		q.canMove(19, false)
	})
}
