package clusterstate

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// manyCommits returns n commits on two tables.
func manyCommits(n int) (list []*pb.Commit) {
	seqs := map[uint32]uint64{1: 100, 2: 0}
	for i := range n {
		id := uint32(1 + i%3/2)
		c := &pb.Commit{
			Number:     uint64(11 + i),
			TimeMicros: int64(5_000_000 + 250_001*i),
			Index:      uint64(40 + 2*i),
			Author:     "kafka:rates",
			Token:      fmt.Sprint("0:", i),
		}
		c.Streamed = i%5 > 0
		tc := &pb.TableCommit{TableId: id, FirstSeq: seqs[id], EndSeq: seqs[id] + uint64(i%4), SchemaVersion: uint32(1 + i/10),
			Blocks: []*pb.CommitBlock{{Rows: uint64(i % 4), Digest: fmt.Appendf(nil, "digest %d", i)}}}
		if i%7 == 6 {
			tc.Rollback = uint64(3 + i)
		}
		seqs[id] = tc.EndSeq
		c.Tables = append(c.Tables, tc)
		c.Hash = CommitHash(c)
		list = append(list, c)
	}
	return list
}

// TestPackCommits archives commits with PackCommits. It checks that the resulting pb.CommitRun
// describes them correctly, and that UnpackCommits restores them.
func TestPackCommits(t *testing.T) {
	list := manyCommits(50)
	r, records, err := PackCommits(list)
	if err != nil {
		t.Fatal(err)
	}
	got, err := UnpackCommits(r, records)
	if err != nil || len(got) != len(list) {
		t.Fatalf("%d commits: %v", len(got), err)
	}
	past, i := slices.Collect(PastCommits(r)), 0
	for _, tr := range r.Tables {
		for c := range PastRowsOf(tr) {
			want := list[c.Number-list[0].Number]
			if w := want.Tables[0]; w.TableId != tr.TableId || w.FirstSeq != c.FirstSeq || w.EndSeq != c.EndSeq {
				t.Errorf("the run has %+v for %v", c, want)
			}
			i++
		}
	}
	if i != len(list) || len(past) != len(list) {
		t.Fatalf("the run has %d commits of tables, and %d commits", i, len(past))
	}
	for i, c := range list {
		if !proto.Equal(got[i], c) {
			t.Errorf("commit %v is %v in the records", c, got[i])
		}
		if past[i] != (PastCommit{c.Number, c.TimeMicros, c.Index}) {
			t.Errorf("commit %v is %+v in the run", c, past[i])
		}
	}
	if len(r.Tokens) != 10 || r.Tokens[1].Token != "0:5" || r.Tokens[1].Number != 16 {
		t.Errorf("tokens: %v", r.Tokens)
	}
	others := manyCommits(51)
	_, other, err := PackCommits(others[1:])
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][]byte{"nothing": nil, "a part": records[:len(records)/2], "those of others": other} {
		if _, err := UnpackCommits(r, bad); !errors.Is(err, ErrCommitRecords) {
			t.Errorf("%s as records: %v", name, err)
		}
	}
}

// FuzzCommitRun decodes arbitrary bytes as archived commits.
func FuzzCommitRun(f *testing.F) {
	list := manyCommits(9)
	r, _, err := PackCommits(list)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(r.Times, r.Tables[0].Commits)
	f.Add([]byte{0x80}, []byte{1, 0x80, 0x80})
	f.Fuzz(func(t *testing.T, times, commits []byte) {
		n := 0
		for range PastCommits(&pb.CommitRun{Times: times}) {
			n++
		}
		for range PastRowsOf(&pb.TableRun{Commits: commits}) {
			n++
		}
		if n > len(times)+len(commits) {
			t.Errorf("%d commits in %d bytes", n, len(times)+len(commits))
		}
	})
}
