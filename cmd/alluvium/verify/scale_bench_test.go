package verify

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// BenchmarkUnrelatedHistory measures the CPU time of CREATE TAG and of verifying a receipt, before and after
// a million unrelated commits and 10,000 tags.
func BenchmarkUnrelatedHistory(b *testing.B) {
	for _, size := range []struct{ commits, tags int }{{0, 0}, {1_000_000, 10_000}} {
		b.Run(fmt.Sprint(size.commits, " commits"), func(b *testing.B) { benchmarkHistory(b, size.commits, size.tags) })
	}
}

func benchmarkHistory(b *testing.B, commits, tags int) {
	measure := func(name string, batch int, f func()) {
		b.Run(name, func(b *testing.B) {
			runtime.GC()
			start := testutil.CPUTime()
			for b.Loop() {
				for range batch {
					f()
				}
			}
			b.ReportMetric((testutil.CPUTime()-start).Seconds()*1000/float64(b.N*batch), "cpu-ms/call")
		})
	}
	c := startCluster(b)
	c.run("CREATE TABLE p (k int PRIMARY KEY, v int) WITH SYSTEM VERSIONING\nPUT INTO p VALUES (1, 1), (2, 2)\nCREATE TAG 'close' ON p")
	opt := c.stop()
	newForger(b, opt, c.deep).addUnrelatedHistory(c, commits, tags)
	copied := b.TempDir()
	check(node.MarkDirectory(copied))
	for _, dir := range []string{"state", "commits"} { // without checkpoints, the restore does not read the whole log
		check(os.MkdirAll(filepath.Join(c.deep, dir), 0o700))
		copyDir(filepath.Join(copied, dir), filepath.Join(c.deep, dir))
	}

	restored, _ := c.restore(b, copied)
	restored.await("SELECT sum(v) FROM p", "3")
	opt.Receipt = restored.receipt("SELECT sum(v) FROM p FOR TAG 'close'")
	b.Logf("a receipt for commit 2 has %d bytes", len(must(restored.query("RECEIPT AT VERSION 2 FOR SELECT sum(v) FROM p"))))
	testutil.Eventually(b, func() error { // the first checkpoint reads the whole log
		r := must(openReceipt(opt))
		_, err := os.Stat(filepath.Join(copied, attestation.CheckpointKey(r.Cluster, r.Head)))
		return err
	})
	created := 0
	measure("CREATE TAG", 100, func() {
		created++
		restored.run(fmt.Sprintf("CREATE TAG 'new %d' ON p", created))
	})
	restored.shutDown()

	measure("verify", 1, func() { must(Run(b.Context(), opt)) })
	keys := must(attestation.ListCheckpoints(b.Context(), opt.Store, "", 0))
	opt.Checkpoint = must(os.ReadFile(filepath.Join(c.deep, keys[len(keys)-1])))
	measure("verify from checkpoint", 1, func() { must(Run(b.Context(), opt)) })
}

// addUnrelatedHistory writes the deep store that a stream of four commits per second to another table leaves.
func (f *forger) addUnrelatedHistory(c *cluster, count, tags int) {
	const otherTable, commitsPerRun, commitsPerCheckpoint = 1000, 4096, 40
	header, commits := f.records[0].GetHeader(), entities(f, (*pb.Change).GetCommit)
	f.records = slices.DeleteFunc(f.records, func(r *pb.SnapshotRecord) bool { return r.GetEntity().GetCommit() != nil })
	tree := must(clusterstate.NewCommitTree(nil, func(n uint64) *pb.Commit { return commits[n-1] }, nil))
	signed := must(Run(f.t.Context(), f.opt)).Checkpoint
	header.NextTableId, signed.Prefixes = otherTable+1, nil
	for i := range count + tags {
		header.Index++
		last := commits[len(commits)-1]
		next := &pb.Commit{Number: last.Number + 1, TimeMicros: last.TimeMicros + 1, Index: header.Index, Author: "admin"}
		if i%(count/tags+1) == 0 {
			body := must(json.Marshal(map[string]clusterstate.Tag{"tag": {Commit: last.Number, Table: otherTable}}))
			o := &pb.SQLObject{Id: header.NextTableId, Version: 1, Kind: clusterstate.KindTag, Name: fmt.Sprint("old ", i), Definition: body}
			header.NextTableId++
			f.records = append(f.records, entityRecord(&pb.Change{Entity: &pb.Change_Object{Object: o}}))
			next.Definitions = []*pb.Definition{{Commit: next.Number, Id: o.Id, Kind: o.Kind, Name: o.Name, Body: body}}
			signed.Definitions = clusterstate.DigestDefinitions(signed.Definitions, next.Definitions...)
		} else {
			seq, digest := signed.Entries[otherTable], sha256.Sum256(last.Hash)
			blocks := []*pb.CommitBlock{{Rows: 1, SchemaVersion: 1, Digest: digest[:]}}
			next.Tables = []*pb.TableCommit{{TableId: otherTable, FirstSeq: seq, EndSeq: seq + 1, SchemaVersion: 1, Blocks: blocks}}
			signed.Entries[otherTable]++
		}
		next.Hash = clusterstate.CommitHash(next)
		commits, signed.Prefixes = append(commits, next), append(signed.Prefixes, next.Hash[:attestation.PrefixBytes]...)
		if (i+1)%commitsPerCheckpoint == 0 {
			signed.Previous, signed.Commit = signed.Commit, next.Number
			signed.Root, signed.Consistency = must(tree.Root(signed.Commit)), must(tree.ProveConsistency(signed.Previous, signed.Commit))
			c.sign(signed)
			signed.Prefixes = nil
		}
	}
	for ; len(commits) >= controller.DefaultWholeCommits+commitsPerRun; commits = commits[commitsPerRun:] {
		f.archiveRun(commits[:commitsPerRun])
	}
	for _, c := range commits {
		f.records = append(f.records, entityRecord(&pb.Change{Entity: &pb.Change_Commit{Commit: c}}))
	}
	f.store(must(state.FromRecords(slices.Values(f.records))))
}
