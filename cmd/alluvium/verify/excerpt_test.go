package verify

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/attestation"
)

func entityRecord(c *pb.Change) *pb.SnapshotRecord {
	return &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}
}

// archiveRun stores commits in the deep store and adds their summary to the state.
func (f *forger) archiveRun(commits []*pb.Commit) {
	run, data, err := clusterstate.PackCommits(commits)
	check(err)
	run.Object = fmt.Sprint(runKey, run.First)
	check(os.MkdirAll(filepath.Join(f.dir, filepath.Dir(runKey)), 0o700))
	check(os.WriteFile(filepath.Join(f.dir, run.Object), data, 0o600))
	f.records = append(f.records, entityRecord(&pb.Change{Entity: &pb.Change_CommitRun{CommitRun: run}}))
}

// sign stores a checkpoint and returns its file.
func (c *cluster) sign(checkpoint *attestation.Checkpoint) []byte {
	signer := must(attestation.ParsePrivateKey(must(os.ReadFile(c.keyFile))))
	data := must(json.Marshal(must(attestation.Sign(c.t.Context(), signer, checkpoint))))
	path := filepath.Join(c.deep, attestation.CheckpointKey(checkpoint.Cluster, checkpoint.Commit))
	check(errors.Join(os.RemoveAll(path), os.WriteFile(path, data, 0o600)))
	return data
}

// TestExcerpt verifies receipts in a log that mostly consists of unrelated commits.
func TestExcerpt(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	unrelated := strings.Repeat("PUT INTO other VALUES (1)\n", 8)
	c.run(`CREATE TABLE p (k int PRIMARY KEY, v int) WITH SYSTEM VERSIONING
		CREATE TABLE other (k int PRIMARY KEY) WITH SYSTEM VERSIONING
		PUT INTO p VALUES (1, 10)
		PUT INTO p VALUES (1, 20)
		CREATE VIEW total AS SELECT sum(v) FROM p
		CREATE TAG 'unrelated'
		` + unrelated + `CREATE TAG 'close'
		ROLLBACK TABLE p TO VERSION 1
		` + unrelated)
	at := must(c.query("SELECT committed_at FROM system.commits WHERE commit = 6"))
	receipt := c.receipt(`SELECT * FROM total FOR TAG 'close' a, HISTORY(p) b, HISTORY(total) c, DIFF(p, VERSION 7, VERSION 18) d,
		p FOR SYSTEM_TIME AS OF '` + at + `' e, (SELECT _sys_from, _sys_to FROM p FOR SYSTEM_TIME FROM '` + at + `' TO 'infinity') f`)
	needsAll := c.receipt("SELECT * FROM p FOR SYSTEM_TIME FROM '" + at + "' TO VERSION 8")
	c.run(unrelated)
	authentic := newForger(t, c.stop(), c.deep)
	for run := range slices.Chunk(entities(authentic, (*pb.Change).GetCommit)[:16], 4) {
		authentic.archiveRun(run)
	}
	authentic.records = slices.DeleteFunc(authentic.records, func(r *pb.SnapshotRecord) bool {
		n := r.GetEntity().GetCommit().GetNumber()
		return 0 < n && n <= 16
	})
	authentic.opt.Receipt = needsAll
	report, err := authentic.verify()
	if err != nil || report.Checked != report.Commits {
		t.Fatalf("query that needs the whole log: got %+v, %v", report, err)
	}
	authentic.opt.Receipt = receipt

	// A restored cluster computes the totals of its first checkpoint from the summaries.
	copied := t.TempDir()
	copyDir(copied, c.deep)
	restored, res := c.restore(t, copied)
	restored.run("PUT INTO p VALUES (2, 5)")
	opt := restored.stop()
	opt.Cluster = res.Cluster
	if r, err := Run(t.Context(), opt); err != nil || r.Checkpoint.Cluster != res.Cluster {
		t.Errorf("after a restore: got %+v, %v", r, err)
	}

	// A rollback writes no rows, so only the totals reveal that it is missing.
	for name, omit := range map[string]func(*pb.CommitRun){
		"rollback": func(r *pb.CommitRun) { r.Tables = nil },
		"tag":      func(r *pb.CommitRun) { r.Definitions = nil },
	} {
		f := authentic.attempt()
		omit(entities(f, (*pb.Change).GetCommitRun)[3])
		f.store(must(state.FromRecords(slices.Values(f.records))))
		v := &verifier{Options: f.opt, report: Report{Receipt: must(openReceipt(f.opt))}}
		if err := errors.Join(v.readState(t.Context()), v.checkExcerpt(t.Context())); !strings.Contains(fmt.Sprint(err), "totals") {
			t.Errorf("omitted %s: got %v", name, err)
		}
	}

	f, latest := authentic.attempt(), report.Checkpoint
	f.opt.Checkpoint = c.sign(&attestation.Checkpoint{Cluster: latest.Cluster, Commit: latest.Commit, Root: make([]byte, len(latest.Root))})
	saved := c.sign(latest)
	if _, err := f.verify(); !errors.As(err, new(*ForgeryError)) {
		t.Errorf("saved checkpoint of another history: got %v", err)
	}

	// The latest checkpoint is authentic, but an older one contradicts it.
	c.sign(&attestation.Checkpoint{Cluster: latest.Cluster, Commit: latest.Commit - 1})
	if _, err := authentic.verify(); !errors.As(err, new(*ForgeryError)) {
		t.Errorf("older checkpoint of another history: got %v", err)
	}

	// With a saved checkpoint, neither that one nor the unrelated runs are read.
	check(errors.Join(os.Remove(filepath.Join(c.deep, runKey+"5")), os.Remove(filepath.Join(c.deep, runKey+"9"))))
	var evidence bytes.Buffer
	f.opt.Export, f.opt.Checkpoint = &evidence, saved
	if r, err := f.verify(); err != nil || r.Checked != 7 {
		t.Fatalf("without unrelated commits: got %+v, %v", r, err)
	}
	for _, tc := range []struct{ from, to, want string }{
		{"", "", "verified 7 commits and 2 rows"},
		{`"rollback":"1"`, `"rollback":"2"`, "does not match the root"},
		{`{"commit":{"number":"14"`, `{"ignored":{"number":"14"`, "a commit is missing"},
		{`{"definition":`, `{"ignored":`, "a definition is missing"},
	} {
		if out, err := runPython(t, tc.from, tc.to, c.publicKey, evidence.Bytes(), receipt); !strings.Contains(string(out), tc.want) {
			t.Errorf("got %s (%v), want %s", out, err, tc.want)
		}
	}
}
