package controller

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/archive"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestExpire(t *testing.T) { testutil.VirtualTime(t, testExpire) }

func testExpire(t *testing.T) {
	now := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	n := startSingleNode(t, func(c *Config) { c.Now = func() time.Time { return now } })
	table := []byte(`{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts",
 "retentionTimeUnit":"DAYS","retentionTimeValue":"2"},"tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
 "stream.kafka.topic.name":"e","stream.kafka.broker.list":"x:1"}}}`)
	if _, err := n.EnsureTable(t.Context(), []byte(testSchema), table); err != nil {
		t.Fatal(err)
	}
	tab := n.State().TableByName("events")
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	seconds := now.Sub(time.UnixMicro(now.Unix() * 1000)) // age of rows whose epoch seconds were misread as milliseconds
	for i, age := range []time.Duration{3 * 24 * time.Hour, time.Hour, seconds} {
		seg := consuming(n, tab.Id, 0)
		if _, err := n.EndSegment(t.Context(), &pb.EndSegmentRequest{
			InstanceId: "Server_a_1",
			Segment:    seg.Name,
			EndOffset:  offset(i + 1),
			Rows:       1,
			Records:    1,
		}); err != nil {
			t.Fatal(err)
		}
		newest := now.Add(-age).UnixMicro()
		pub := &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, Crc: 1, HasTime: true, MinTime: newest, MaxTime: newest}
		if _, err := n.PublishSegment(t.Context(), pub); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.gc.Expire(t.Context()); err != nil {
		t.Fatal(err)
	}
	var left []uint64
	for s := range n.State().TableSegments(tab.Id) {
		if clusterstate.Visible(s) {
			left = append(left, s.Sequence)
		}
	}
	if !slices.Equal(left, []uint64{1, 2, 3}) {
		t.Errorf("segments left: %v", left)
	}
	if h, ready := n.Health(); !ready || !strings.Contains(h["retention"], "1 segments are retained") || !strings.Contains(h["retention"], "1970-01-2") {
		t.Errorf("health %v", h)
	}
	set := &pb.PutSetting{Key: settings.ImplausibleTime, Value: settings.ImplausibleDelete}
	if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: set}}); err != nil {
		t.Fatal(err)
	}
	if err := n.gc.Expire(t.Context()); err != nil {
		t.Fatal(err)
	}
	visible := 0
	for s := range n.State().TableSegments(tab.Id) {
		if clusterstate.Visible(s) {
			visible++
		}
	}
	if h, _ := n.Health(); visible != 2 || h["retention"] != "" {
		t.Errorf("%d segments remain under the delete policy, health %v", visible, h)
	}
}

// Segments expire by the time of their arrival if the table has no time column, or had none then.
func TestExpireByArrival(t *testing.T) { testutil.VirtualTime(t, testExpireByArrival) }

func testExpireByArrival(t *testing.T) {
	n := startSingleNode(t, func(*Config) {})
	config := func(segments string) string {
		return `{"tableName":"events","tableType":"REALTIME","segmentsConfig":{` + segments + `"retentionTimeUnit":"DAYS","retentionTimeValue":"2"},
			"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"e","stream.kafka.broker.list":"x:1"}}}`
	}
	if _, err := n.EnsureTable(t.Context(), []byte(testSchema), []byte(config(""))); err != nil {
		t.Fatal(err)
	}
	tab := n.State().TableByName("events")
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	seg := consuming(n, tab.Id, 0)
	end := &pb.EndSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, EndOffset: offset(1), Rows: 1, Records: 1}
	if _, err := n.EndSegment(t.Context(), end); err != nil {
		t.Fatal(err)
	}
	if _, err := n.PublishSegment(t.Context(), &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, Crc: 1}); err != nil {
		t.Fatal(err)
	}
	check := func(version uint32, wantColumn string) {
		t.Helper()
		def, err := clusterstate.DecodeTableAt(n.State().Table(tab.Id), version)
		if err != nil || def.Config.TimeColumn != wantColumn {
			t.Fatalf("schema version %d: got %+v, %v; want the time column %q", version, def, err, wantColumn)
		}
		arrived := time.UnixMicro(n.State().Segment(seg.Name).EndedMicros)
		for days, want := range map[int]int{1: 0, 3: 1} {
			if names, kept := gc.Expired(n.State(), def, arrived.AddDate(0, 0, days), settings.ImplausibleKeep); len(names) != want || len(kept) > 0 {
				t.Errorf("after %d days: expired %v, reported %q", days, names, kept)
			}
		}
	}
	check(tab.SchemaVersion, "")

	if status, text := n.call(t, "PUT", "/tables/events", config(`"timeColumnName":"ts",`)); status != 200 {
		t.Fatal(status, text)
	}
	check(tab.SchemaVersion, "") // a replay of the segment must not reject records that have no time
	check(tab.SchemaVersion+1, "ts")
	offline := `{"tableName":"events","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts"}}`
	if status, text := n.call(t, "POST", "/tables", offline); !strings.Contains(text, "created without a time column") {
		t.Error(status, text)
	}
}

// A row with a future timestamp prevents its segment from expiring. Retention must report that, and
// must not delete the segment under any setting.
func TestFutureRowsAreReported(t *testing.T) { testutil.VirtualTime(t, testFutureRowsAreReported) }

func testFutureRowsAreReported(t *testing.T) {
	now := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	n := startSingleNode(t, func(c *Config) { c.Now = func() time.Time { return now } })
	table := []byte(`{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts",
 "retentionTimeUnit":"DAYS","retentionTimeValue":"2"},"tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
 "stream.kafka.topic.name":"e","stream.kafka.broker.list":"x:1"}}}`)
	if _, err := n.EnsureTable(t.Context(), []byte(testSchema), table); err != nil {
		t.Fatal(err)
	}
	tab := n.State().TableByName("events")
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	// Each pair is a segment's time range in days from now. Only the first two segments must be
	// reported.
	for i, days := range [][2]int{{-3, 30}, {0, 9000}, {0, 30}, {-3, 0}} {
		seg := consuming(n, tab.Id, 0)
		if _, err := n.EndSegment(t.Context(), &pb.EndSegmentRequest{
			InstanceId: "Server_a_1",
			Segment:    seg.Name,
			EndOffset:  offset(i + 1),
			Rows:       1,
			Records:    1,
		}); err != nil {
			t.Fatal(err)
		}
		pub := &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: seg.Name, Crc: 1, HasTime: true,
			MinTime: now.AddDate(0, 0, days[0]).UnixMicro(), MaxTime: now.AddDate(0, 0, days[1]).UnixMicro()}
		if _, err := n.PublishSegment(t.Context(), pub); err != nil {
			t.Fatal(err)
		}
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		t.Fatal(err)
	}
	for _, setting := range []string{settings.ImplausibleKeep, settings.ImplausibleArrival, settings.ImplausibleDelete} {
		if names, kept := gc.Expired(n.State(), def, now, setting); len(names) > 0 || len(kept) != 2 || !strings.Contains(kept[0], "future date 2026-02-09") {
			t.Errorf("%s: expired %v, reported %q", setting, names, kept)
		}
	}
}

// The leader deletes a dropped segment's file once no state in the restore window refers to it, even
// if the segment's server has left the cluster.
func TestFileOutlivesRestoreWindow(t *testing.T) {
	testutil.VirtualTime(t, testFileOutlivesRestoreWindow)
}

func testFileOutlivesRestoreWindow(t *testing.T) {
	const window = 2 * time.Minute
	ctx, deep := t.Context(), newObservedStore(t)
	n := startSingleNode(t, func(c *Config) { c.DeepStore = deep })
	apply := func(commands ...*pb.Command) {
		t.Helper()
		for _, cmd := range commands {
			if _, err := n.cluster.Propose(ctx, cmd); err != nil {
				t.Fatal(err)
			}
		}
	}
	setWindow := func(d time.Duration) {
		apply(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: d.String()}}})
	}
	setWindow(window)
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	name := consuming(n, tab.Id, 0).Name
	key := "segments/events/" + name + "-00000000.seg"
	if err := deep.Put(ctx, key, strings.NewReader("rows"), 4); err != nil {
		t.Fatal(err)
	}
	end := &pb.EndSegmentRequest{InstanceId: "Server_a_1", Segment: name, EndOffset: offset(1), Rows: 1, Records: 1}
	apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: end}}},
		&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: name}}},
		&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: name, Uri: deep.URI(key)}}})
	time.Sleep(2 * archive.ScrubPeriod)
	beforeMistake := recovery.RestoreConfig{RestoreOptions: recovery.RestoreOptions{To: time.Now(), DryRun: true}, DeepStore: deep}
	time.Sleep(time.Second)
	apply(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: tab.Id, Segments: []string{name}}}})

	time.Sleep(window - 2*time.Second)
	if res, err := recovery.Restore(ctx, beforeMistake); err != nil || res.Tables[0].Rows != 1 {
		t.Fatalf("within the window: got %+v, %v", res, err)
	}
	if orphans := n.gc.Orphans(n.State(), []string{key}); len(orphans) > 0 {
		t.Errorf("a retained file counts as an orphan")
	}
	time.Sleep(window / 4)
	if _, err := deep.Head(ctx, key); !errors.Is(err, objstore.ErrNotFound) || n.State().FileRetained(key) {
		t.Errorf("the file remains after the window: %v", err)
	}
	for seg := range n.State().Deleted() {
		t.Errorf("%s is still to be deleted", seg.Name)
	}
	// A longer window does not reach back to what has been deleted.
	setWindow(time.Hour)
	n.awaitArchived(t)
	if _, err := recovery.Restore(ctx, beforeMistake); !errors.As(err, new(*archive.TimeError)) {
		t.Errorf("after the window: got %v", err)
	}
}

func TestPurge(t *testing.T) { testutil.VirtualTime(t, testPurge) }

func testPurge(t *testing.T) {
	n := startSingleNode(t, nil)
	ctx := t.Context()
	tab := n.createTable(t)
	register(t, n, serverInstance("Server_a_1", 1))
	propose(t, n, tab.Id, 0)
	name := consuming(n, tab.Id, 0).Name
	end := &pb.EndSegmentRequest{InstanceId: "Server_a_1", Segment: name, EndOffset: offset(1), Rows: 1, Records: 1}
	if _, err := n.EndSegment(ctx, end); err != nil {
		t.Fatal(err)
	}
	if _, err := n.PublishSegment(ctx, &pb.PublishSegmentRequest{InstanceId: "Server_a_1", Segment: name}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.DurableSegment(ctx, &pb.DurableSegmentRequest{Segment: name, Uri: "u"}); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Propose(ctx, &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "events", Permanent: true}}}); err != nil {
		t.Fatal(err)
	}
	left := func() (out int) {
		for range n.State().Deleted() {
			out++
		}
		return out
	}
	before, err := n.gc.PruneDeleted(ctx, nil)
	if err != nil || left() != 1 {
		t.Fatalf("%d left after the first pass, %v", left(), err)
	}
	beat(t, n, "Server_a_1") // the server has not applied the deletion yet
	if before, err = n.gc.PruneDeleted(ctx, before); err != nil || left() != 1 {
		t.Fatalf("%d left before the server has seen it, %v", left(), err)
	}
	n.Heartbeat(ctx, &pb.HeartbeatRequest{InstanceId: "Server_a_1", AppliedIndex: before.Index})
	if _, err = n.gc.PruneDeleted(ctx, before); err != nil || left() != 0 {
		t.Errorf("%d left, %v", left(), err)
	}
}

// Segments of an upsert partition must be deleted oldest first.
func TestOldestFirst(t *testing.T) {
	def, err := (&tables.Manager{Cluster: &proposer.Proposer{}}).Parse([]byte(
		`{"tableName":"events","tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts"},"upsertConfig":{"mode":"FULL"},
 "routing":{"instanceSelectorType":"strictReplicaGroup"},"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"e","stream.kafka.broker.list":"x:1"}}}`),
		[]byte(strings.Replace(testSchema, "{", `{"primaryKeyColumns":["ts"],`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	st := state.New()
	apply := func(cmd *pb.Command) {
		t.Helper()
		next, res := st.Apply(st.Index+1, cmd)
		if st = next; res.Err() != nil {
			t.Fatal(res.Err())
		}
	}
	apply(tables.CreateCommand(def))
	tab := st.TableOfType("events", "REALTIME")
	apply(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request: &pb.ProposePartitionsRequest{TableId: tab.Id, Partitions: []*pb.Partition{{}}}, Placements: []*pb.Placement{{Replicas: []string{"a"}}}}}})
	var names []string
	for i := range 3 {
		for seg := range st.TableSegments(tab.Id) {
			if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
				names = append(names, seg.Name)
			}
		}
		apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{
			Request: &pb.EndSegmentRequest{
				InstanceId: "a",
				Segment:    names[i],
				EndOffset:  []byte{byte(i + 1)},
				Rows:       1,
				Records:    1,
			},
		}}})
	}
	for _, f := range []struct {
		names []string
		want  error
	}{{names[:1], nil}, {names[:2], nil}, {names, nil}, {names[1:2], api.ErrConflict}, {[]string{names[0], names[2]}, api.ErrConflict}} {
		if err := gc.CheckOldestFirst(st, tab, f.names); !errors.Is(err, f.want) {
			t.Errorf("%v may go: %v, want %v", f.names, err, f.want)
		}
	}
}

// createExpiringTable creates a REALTIME table with a retention of one hour and no time column, and returns its
// one sealed segment.
func (n *testNode) createExpiringTable(t *testing.T, name string) *pb.Segment {
	t.Helper()
	rename := strings.NewReplacer(`"events"`, strconv.Quote(name), `"timeColumnName":"ts"`, `"retentionTimeUnit":"HOURS","retentionTimeValue":"1"`)
	if _, err := n.EnsureTable(t.Context(), []byte(rename.Replace(testSchema)), []byte(rename.Replace(testTable))); err != nil {
		t.Fatal(err)
	}
	id := n.State().TableByName(name).Id
	propose(t, n, id, 0)
	segment := n.addDurableSegment(t, id, "segments/"+name+".seg")
	return n.State().Segment(segment)
}

// startWithFastClock starts a controller with a server. The returned function advances the controller's clock.
func startWithFastClock(t *testing.T) (n *testNode, advance func(time.Duration)) {
	var ahead atomic.Int64
	n = startSingleNode(t, func(c *Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		c.Lease = 24 * time.Hour
	})
	register(t, n, serverInstance("Server_a_1", 1))
	return n, func(d time.Duration) { ahead.Add(int64(d)) }
}

func TestExpireContinuesAfterError(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n, advance := startWithFastClock(t)
		n.createExpiringTable(t, "first")
		later := n.createExpiringTable(t, "later")
		unreadable := &pb.Table{Name: "first", Type: "OFFLINE", ConfigJson: []byte(`{`), Schema: n.State().TableByName("first").Schema}
		if _, err := n.cluster.Propose(t.Context(), &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: unreadable}}}); err != nil {
			t.Fatal(err)
		}
		advance(2 * time.Hour)
		if err := n.gc.Expire(t.Context()); err == nil || clusterstate.Visible(n.State().Segment(later.Name)) {
			t.Errorf("got %v, and the segment of the later table is %v", err, n.State().Segment(later.Name))
		}
	})
}
