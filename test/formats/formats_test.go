package formats

import (
	"bytes"
	"os"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/cmd/alluvium/verify"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
	"github.com/alluviumdb/alluvium/test/codecs"
)

func TestMain(m *testing.M) {
	codecs.Init()
	m.Run()
}

func TestFrozenClusters(t *testing.T) {
	for _, name := range []string{"plain", "encrypted"} {
		frozen.Write(t, name, func(t *testing.T, f frozen.Fixture) {
			writeCluster(t, name, f)
			if name == "plain" {
				writeCommitRun(t, f)
			}
		})
		run := func(title string, test func(*testing.T, *cluster)) {
			t.Run(name+"/"+title, func(t *testing.T) {
				frozen.Read(t, name, func(t *testing.T, f frozen.Fixture) {
					c := newCluster(t, name, f)
					f.ReadJSON(t, "streams.json", &c.records)
					for topic, records := range c.records {
						c.stream(topic).Add(0, records...)
					}
					test(t, c)
				})
			})
		}
		run("start", testStart)
		run("restore", testRestore)
		run("verify", testVerify)
	}
	t.Run("segments", testSegments)
	t.Run("files", func(t *testing.T) { frozen.Read(t, "plain", testFiles) })
	t.Run("commits", func(t *testing.T) { frozen.Read(t, "plain", testCommitRun) })
}

// testStart starts the node on its data directory. The streams have lost their records, because the server
// would otherwise make up for a journal that it cannot read.
func testStart(_ *testing.T, c *cluster) {
	for topic, records := range c.records {
		c.stream(topic).Trim(0, len(records))
	}
	c.run(c.script.check)
}

func testRestore(t *testing.T, c *cluster) {
	frozen.Must(t, os.RemoveAll(c.config.DataDir))
	res, err := node.Restore(t.Context(), c.config, recovery.RestoreOptions{})
	frozen.Must(t, err)
	if res.MissingRows() > 0 || len(res.LostCheckpoints) > 0 || res.CheckpointsError != nil {
		t.Fatalf("the restore lacks %d rows and the checkpoints %v (%v)", res.MissingRows(), res.LostCheckpoints, res.CheckpointsError)
	}
	c.run(c.script.check)
}

// testVerify verifies all temporal tables, and then the receipt.
func testVerify(t *testing.T, c *cluster) {
	store, ring, closeStore, err := node.OpenDeepStore(t.Context(), c.config)
	frozen.Must(t, err)
	defer closeStore()
	opt := verify.Options{Store: store, Keyring: ring, Keys: attestation.PublicKeys{}}
	frozen.Must(t, opt.Keys.Add(c.fixture.ReadFile(t, "public.der")))
	for _, opt.Receipt = range [][]byte{nil, c.fixture.ReadFile(t, "receipt.json")} {
		report, err := verify.Run(t.Context(), opt)
		frozen.Must(t, err)
		if report.Checkpoint == nil || len(report.Tables) == 0 || report.Tables[0].Verified == 0 || opt.Receipt != nil && report.Result == nil {
			t.Errorf("the verification is incomplete: %+v", report)
		}
	}
}

func exportedCommits(t *testing.T, f frozen.Fixture) []*pb.Commit {
	st, err := state.Import(bytes.NewReader(f.ReadFile(t, "export.json")))
	frozen.Must(t, err)
	return slices.Collect(st.CommitLog().All())
}

// writeCommitRun adds an object like those under commits/. The cluster itself would need over 20,000 commits.
func writeCommitRun(t *testing.T, f frozen.Fixture) {
	run, records, err := clusterstate.PackCommits(exportedCommits(t, f))
	frozen.Must(t, err)
	summary, err := proto.Marshal(run)
	frozen.Must(t, err)
	f.WriteFile(t, "commits.summary", summary)
	f.WriteFile(t, "commits.records", records)
}

func testCommitRun(t *testing.T, f frozen.Fixture) {
	run := &pb.CommitRun{}
	frozen.Must(t, proto.Unmarshal(f.ReadFile(t, "commits.summary"), run))
	got, err := clusterstate.UnpackCommits(run, f.ReadFile(t, "commits.records"))
	frozen.Must(t, err)
	if want := exportedCommits(t, f); !slices.EqualFunc(got, want, func(a, b *pb.Commit) bool { return proto.Equal(a, b) }) {
		t.Errorf("the archived commits are %v, want %v", got, want)
	}
}
