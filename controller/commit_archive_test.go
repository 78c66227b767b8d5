package controller

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// If archiving old commit records to the deep store is interrupted, the retry uses the same object
// key and leaves no orphaned object.
func TestOldCommitsInTheDeepStore(t *testing.T) {
	testutil.VirtualTime(t, testOldCommitsInTheDeepStore)
}

func testOldCommitsInTheDeepStore(t *testing.T) {
	deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	stopped, stop := context.WithCancel(t.Context())
	defer stop()
	n := startSingleNode(t, func(c *Config) {
		c.DeepStore = objstore.WithHooks(deep, objstore.Hooks{After: func(c objstore.Call) {
			if len(c.Key) > 8 && c.Key[:8] == "commits/" {
				stop()
			}
		}})
	})
	register(t, n, serverInstance("s1", 1))
	tab := temporalTable(t, n)
	const commits = 11
	for i := range commits {
		w := &pb.TableWrites{TableId: tab.Id, Blocks: []*pb.WriteBlock{{
			Id:            fmt.Sprint("b", i),
			Rows:          1,
			SchemaVersion: tab.SchemaVersion,
			Digest:        []byte{byte(i)},
			Data:          []byte("rows"),
		}}}
		if _, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{
			CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}},
		}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.gc.ArchiveCommits(stopped, 4); err == nil {
		t.Error("archiving succeeded after cancellation")
	}
	if run := n.State().CommitLog().RunAt(1); run != nil {
		t.Fatal("the interrupted attempt left a run in the state")
	}
	if err := n.gc.ArchiveCommits(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	objects := 0
	if err := deep.List(t.Context(), "commits/", func(objstore.Info) error { objects++; return nil }); err != nil || objects != 1 {
		t.Errorf("%d objects: %v", objects, err)
	}
	run := n.State().CommitLog().RunAt(1)
	res, err := n.ReadCommits(t.Context(), &pb.CommitRecordsRequest{ProtocolVersion: api.ProtocolVersion, First: 1})
	if err != nil {
		t.Fatal(err)
	}
	if list, err := clusterstate.UnpackCommits(run, res.Data); err != nil || len(list) != 4 || list[3].Number != 4 {
		t.Errorf("%d commits: %v", len(list), err)
	}
	if _, err := n.ReadCommits(t.Context(), &pb.CommitRecordsRequest{ProtocolVersion: api.ProtocolVersion, First: 2}); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("records of a run that is not known: %v", err)
	}
}

// temporalTable creates a temporal table that accepts rows.
func temporalTable(t *testing.T, n *testNode) *pb.Table {
	t.Helper()
	return writableTable(t, n, `,"temporalConfig":{"mode":"FORWARD","keyColumns":["id"],"validFrom":"vf"}`)
}

// writableTable creates a table that accepts rows. extraConfig is appended to the members of its config.
func writableTable(t *testing.T, n *testNode, extraConfig string) *pb.Table {
	t.Helper()
	if _, err := n.EnsureTable(t.Context(), []byte(`{"schemaName":"r","dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"vf","dataType":"DATE"}]}`),
		[]byte(`{"tableName":"r","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},"tenants":{},"metadata":{},"tableIndexConfig":{}`+
			extraConfig+"}")); err != nil {
		t.Fatal(err)
	}
	tab := n.State().TableByName("r")
	if _, err := n.ProposePartitions(t.Context(), &pb.ProposePartitionsRequest{TableId: tab.Id,
		Partitions: []*pb.Partition{{
			Id:              clusterstate.WritePartition,
			Name:            "writes",
			StartOffset:     clusterstate.WriteOffset(0),
			StartOffsetText: "0",
		}}}); err != nil {
		t.Fatal(err)
	}
	return tab
}

// ERASE selects the segments to rewrite by row sequence number, not by creation time.
func TestEraseSelectsBySequenceNumber(t *testing.T) { testutil.VirtualTime(t, testEraseByNumbers) }

func testEraseByNumbers(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("s1", 1))
	tab := temporalTable(t, n)
	job := &pb.Job{TableId: tab.Id, Number: n.State().Index, CreatedMicros: 1, Parameters: []byte(`{"where":"id = 1","written":5}`)}
	if _, waits, err := n.gc.SegmentsToRewrite(t.Context(), n.State(), job, nil); err != nil || waits == "" {
		t.Errorf("ERASE does not wait for a newer segment that holds older rows: %v", err)
	}
	job.Parameters = []byte(`{"where":"id = 1","written":0}`)
	if _, waits, err := n.gc.SegmentsToRewrite(t.Context(), n.State(), job, nil); err != nil || waits != "" {
		t.Errorf("nothing was written, and ERASE waits until %s: %v", waits, err)
	}
}

// A segment can end before it has all committed rows. The rest goes to a segment that is newer than the purge.
func TestPurgeCoversNewerSegmentWithOlderRows(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab := writableTable(t, n, "")
		job := &pb.Job{TableId: tab.Id, Number: n.State().Index, CreatedMicros: 1, Parameters: []byte(`{"where":"id = 1","written":5}`)}
		if _, waits, err := n.gc.SegmentsToRewrite(t.Context(), n.State(), job, nil); err != nil || waits == "" {
			t.Errorf("the purge does not wait for the segment: %v", err)
		}
	})
}

// commitRow commits one row to a temporal table.
func commitRow(t *testing.T, n *testNode, tab *pb.Table, info *pb.CommitInfo) error {
	block := &pb.WriteBlock{Id: fmt.Sprint("b", n.State().Index), Rows: 1, SchemaVersion: tab.SchemaVersion, Digest: []byte{1}, Data: []byte("rows")}
	writes := &pb.CommitWrites{Info: info, Tables: []*pb.TableWrites{{TableId: tab.Id, Blocks: []*pb.WriteBlock{block}}}}
	_, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: writes}})
	return err
}

func TestLargeCommitsAreArchivedEarly(t *testing.T) {
	setMemory(t, 1<<20) // enough for 12 commits
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab := temporalTable(t, n)
		for range 30 {
			if err := commitRow(t, n, tab, &pb.CommitInfo{Message: strings.Repeat("m", 4000)}); err != nil {
				t.Fatal(err)
			}
		}
		err := n.gc.ArchiveCommits(t.Context(), DefaultWholeCommits)
		if left := len(slices.Collect(n.State().CommitLog().All())); err != nil || left < 5 || left > 12 {
			t.Errorf("%d commits are not archived: %v", left, err)
		}
	})
}

func TestPermanentHistoryIsLimited(t *testing.T) {
	setMemory(t, 4<<20)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab, text := temporalTable(t, n), strings.Repeat("x", 4000)
		commit := func(i int) error {
			return commitRow(t, n, tab, &pb.CommitInfo{Author: analyst, Token: fmt.Sprint(i, text)})
		}
		define := func(i int) error {
			put := &pb.PutObject{Object: &pb.SQLObject{Kind: clusterstate.KindFunction, Name: fmt.Sprint("f", i), Definition: []byte(text)}}
			transaction := &pb.Batch{Commands: []*pb.Command{{User: analyst, Body: &pb.Command_PutObject{PutObject: put}}}}
			_, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_Batch{Batch: transaction}})
			return err
		}
		rounds := 0
		for rounds < 100 && errors.Join(define(rounds), commit(rounds), n.gc.ArchiveCommits(t.Context(), 4)) == nil {
			rounds++
		}
		if rounds < 22 || rounds > 25 {
			t.Fatalf("the log was full after %d rounds of 16 KiB, want 384 KiB", rounds)
		}
		for what, err := range map[string]error{"token": commit(100), "function": define(100), "table": createAsAnalyst(t, n, "t", 1)} {
			if !strings.Contains(fmt.Sprint(err), "only administrators") {
				t.Errorf("a new %s: got %v, want the limit", what, err)
			}
		}
		if err := errors.Join(commit(0), commitRow(t, n, tab, &pb.CommitInfo{Author: analyst})); err != nil {
			t.Errorf("a retry and a commit without a token: %v", err)
		}
		if err := commitRow(t, n, tab, &pb.CommitInfo{Author: "other", Token: text}); err != nil {
			t.Errorf("another user's token: %v", err)
		}
		var snapshot bytes.Buffer
		if _, err := n.State().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
		if read, err := state.Read(&snapshot); err != nil || read.CommitLog().PermanentBytes() != n.State().CommitLog().PermanentBytes() ||
			read.CommitLog().PermanentBytesOf(analyst) != n.State().CommitLog().PermanentBytesOf(analyst) {
			t.Errorf("a snapshot does not restore the size: %v", err)
		}
	})
}

func TestOwnerPaysForTheDefinitionsOfATable(t *testing.T) {
	setMemory(t, 1<<20)
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab := temporalTable(t, n)
		err := errors.Join(createAsAnalyst(t, n, "t", 1), commitRow(t, n, tab, &pb.CommitInfo{Author: "other"}))
		if err != nil || n.State().CommitLog().PermanentBytesOf(analyst) == 0 {
			t.Errorf("the owner was not charged when another user's commit recorded the table: %v", err)
		}
		id := n.State().TableByName("t").Id
		_, err = n.Propose(t.Context(), &pb.Command{User: analyst, Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: "t"}}})
		if err := errors.Join(err, commitRow(t, n, tab, &pb.CommitInfo{Author: analyst, Token: strings.Repeat("x", 50_000)})); err != nil {
			t.Fatal(err)
		}
		_, err = n.Propose(t.Context(), &pb.Command{User: analyst, Body: &pb.Command_UndropTable{UndropTable: &pb.UndropTable{TableId: id}}})
		if !strings.Contains(fmt.Sprint(err), "only administrators") {
			t.Errorf("UNDROP TABLE: got %v, want the limit", err)
		}
	})
}

// outageSigner fails while down is true.
type outageSigner struct {
	attestation.Signer
	down atomic.Bool
}

func (s *outageSigner) Sign(ctx context.Context, digest []byte) (signature, publicKey []byte, err error) {
	if s.down.Load() {
		return nil, nil, errors.New("the KMS does not respond")
	}
	return s.Signer.Sign(ctx, digest)
}

// While a checkpoint cannot be signed, the retries do not read the archived commits again.
func TestSignerOutageReadsCommitsOnce(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		deep, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		signer := &outageSigner{Signer: attestation.LocalSigner{Key: key}}
		signer.down.Store(true)
		var requests atomic.Int32
		n := startSingleNode(t, func(c *Config) {
			c.Signer, c.DeepStore = signer, objstore.WithHooks(deep, objstore.Hooks{After: func(c objstore.Call) {
				if strings.HasPrefix(c.Key, "commits/") {
					requests.Add(1)
				}
			}})
		})
		register(t, n, serverInstance("s1", 1))
		tab := temporalTable(t, n)
		commit := func(i int) {
			block := &pb.WriteBlock{Id: fmt.Sprint("b", i), Rows: 1, SchemaVersion: tab.SchemaVersion, Digest: []byte{byte(i)}, Data: []byte("rows")}
			w := &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: tab.Id, Blocks: []*pb.WriteBlock{block}}}}
			if _, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: w}}); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 11 {
			commit(i)
		}
		if err := n.gc.ArchiveCommits(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		before := requests.Load()
		commit(11)
		time.Sleep(time.Minute)
		if more := requests.Load() - before; more > 0 {
			t.Errorf("the retries made %d requests for archived commits", more)
		}
		signer.down.Store(false)
		eventually(t, "the latest commit is signed", func() bool {
			_, err := deep.Head(t.Context(), attestation.CheckpointKey(n.State().ClusterID, n.State().CommitLog().Head()))
			return err == nil
		})
	})
}
