package clusterview

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestCommits compares row visibility at each commit with a model, while commits are archived and
// the table is cloned at random.
func TestCommits(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		st := newState().apply(&pb.WatchEvent{Index: 1, Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Id: 7}}}}})
		written, seen := uint64(0), [][]uint64{nil} // visible rows at each commit
		owner := []uint64{}
		var whole []*pb.Commit // commits that have not been archived yet
		runs := []*pb.Change{}
		table := &pb.Table{Id: 7}
		for n := uint64(1); n <= 40; n++ {
			if seed%3 == 0 && n%12 == 0 {
				table = &pb.Table{Id: table.Id - 1, Ancestors: append(table.Ancestors, &pb.Ancestor{TableId: table.Id, Last: n - 1})}
				st = st.apply(&pb.WatchEvent{Index: 10*n - 1, Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: table}}}})
			}
			tc := &pb.TableCommit{TableId: table.Id, FirstSeq: written}
			now := slices.Clone(seen[n-1])
			switch rng.IntN(5) {
			case 0:
				tc.Rollback = 1 + rng.Uint64N(n)
				if tc.Rollback == n {
					tc.Rollback = 0
					break
				}
				now = slices.Clone(seen[tc.Rollback])
			case 1:
				tc.TableId = 8 // a commit to another table
			}
			if tc.TableId == table.Id {
				for range rng.IntN(4) {
					now, owner = append(now, written), append(owner, n)
					written++
				}
			}
			tc.EndSeq = written
			seen = append(seen, now)
			c := &pb.Commit{Number: n, Index: 10 * n, TimeMicros: int64(100 * n), Tables: []*pb.TableCommit{tc}}
			for _, a := range table.Ancestors {
				c.Tables = append(c.Tables, &pb.TableCommit{TableId: a.TableId, FirstSeq: 1000 + n, EndSeq: 1001 + n, Rollback: 1})
			}
			whole = append(whole, c)
			st = st.apply(&pb.WatchEvent{Index: 10 * n, Changes: []*pb.Change{
				{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: table.Id, Id: clusterstate.WritePartition, Written: written}}},
				{Entity: &pb.Change_Commit{Commit: c}},
			}})
			if seed%2 == 0 || len(whole) < 5 || rng.IntN(5) > 0 {
				continue
			}
			old := 1 + rng.IntN(len(whole)-1)
			r, _, err := clusterstate.PackCommits(whole[:old])
			if err != nil {
				t.Fatal(err)
			}
			whole = whole[old:]
			runs = append(runs, &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: r}})
			st = st.apply(&pb.WatchEvent{Index: 10*n + 1, Changes: runs[len(runs)-1:]})
		}
		if seed%4 == 3 {
			// Simulate a view that starts watching late, and so receives the old commits only in
			// their archived form.
			for _, c := range whole {
				runs = append(runs, &pb.Change{Entity: &pb.Change_Commit{Commit: c}})
			}
			runs = slices.Insert(runs, int(seed/4%2)*len(runs), &pb.Change{Entity: &pb.Change_Table{Table: table}},
				&pb.Change{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: table.Id, Id: clusterstate.WritePartition, Written: written}}})
			st = newState()
			for _, c := range runs {
				st = st.apply(&pb.WatchEvent{Index: 500, Changes: []*pb.Change{c}})
			}
		}
		tab := st.Tables[table.Id]
		for n := range seen {
			var got []uint64
			for _, r := range tab.Bucket(0).VisibleAt(uint64(n)) {
				for x := r.From; x < r.To; x++ {
					got = append(got, x)
				}
			}
			if !slices.Equal(got, seen[n]) {
				t.Fatalf("seed %d: at commit %d the rows %v count, want %v", seed, n, got, seen[n])
			}
		}
		for row, n := range owner {
			if got, micros := tab.Bucket(0).CommitOf(uint64(row)); got != n || micros != int64(100*n) {
				t.Fatalf("seed %d: row %d is of commit %d at %d, want %d", seed, row, got, micros, n)
			}
		}
		if n, _ := tab.Bucket(0).CommitOf(written); n != 0 {
			t.Errorf("a row that does not exist is of commit %d", n)
		}
		for micros, want := range map[int64]uint64{0: 0, 99: 0, 100: 1, 101: 1, 199: 1, 200: 2, 4000: 40, 1 << 60: 40} {
			if got := st.CommitAt(micros); got != want {
				t.Errorf("the commit at %d is %d, want %d", micros, got, want)
			}
		}
		if st.CommitAsOf(25) != 2 || st.CommitAsOf(30) != 3 || st.Head() != 40 || st.CommitMicros(3) != 300 ||
			st.Commit(40).GetNumber() != 40 || st.CommitMicros(41) != 0 {
			t.Error("commits are not found by entry or number")
		}
	}
}

// TestCommitsBeforeTable checks that commits may arrive before their table.
func TestCommitsBeforeTable(t *testing.T) {
	st := newState().apply(&pb.WatchEvent{Index: 5, Changes: []*pb.Change{
		{Entity: &pb.Change_Commit{Commit: &pb.Commit{Number: 1, Tables: []*pb.TableCommit{{TableId: 7, EndSeq: 4}}}}},
	}})
	if st.HasPartialTables() || len(st.Tables) > 0 {
		t.Error("a commit for an unknown table created the table")
	}
	st = st.apply(&pb.WatchEvent{Index: 6, Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Id: 7}}}}})
	if n, _ := st.Tables[7].Bucket(0).CommitOf(3); n != 1 {
		t.Errorf("the table does not know its commit: %d", n)
	}
}

// TestLongRuns looks up every commit and row in runs of archived commits that are long enough to
// have many index entries.
func TestLongRuns(t *testing.T) {
	changes := []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Id: 7}}}}
	var commits []*pb.Commit
	written := map[uint32]uint64{}
	for n := uint64(1); n <= 1000; n++ {
		id := 7 + uint32(n%5/4)
		rows := &pb.TableCommit{TableId: id, FirstSeq: written[id], EndSeq: written[id] + n%3}
		written[id] = rows.EndSeq
		commits = append(commits, &pb.Commit{Number: n, Index: 2 * n, TimeMicros: int64(n * n), Tables: []*pb.TableCommit{rows}})
	}
	for part := range slices.Chunk(commits, 384) {
		r, _, err := clusterstate.PackCommits(part)
		if err != nil {
			t.Fatal(err)
		}
		changes = append(changes, &pb.Change{Entity: &pb.Change_CommitRun{CommitRun: r}})
	}
	st := newState().apply(&pb.WatchEvent{Index: 2000, Changes: changes})
	tab, last := st.Tables[7], uint64(0)
	var spans []CommitSpan
	for _, c := range commits {
		n, rows := c.Number, c.Tables[0]
		if rows.TableId == 7 {
			last = n
		}
		if st.CommitMicros(n) != c.TimeMicros || st.CommitAt(c.TimeMicros) != n || st.CommitAsOf(c.Index-1) != n-1 || tab.LastCommit(n) != last {
			t.Fatalf("commit %d was not found", n)
		}
		if last != n || rows.FirstSeq == rows.EndSeq {
			continue
		}
		spans = append(spans, CommitSpan{n, c.TimeMicros, SeqRange{rows.FirstSeq, rows.EndSeq}})
		if got, micros := tab.Bucket(0).CommitOf(rows.EndSeq - 1); got != n || micros != c.TimeMicros || tab.Bucket(0).RowsAt(n-1) != rows.FirstSeq {
			t.Fatalf("the rows of commit %d belong to commit %d at %d", n, got, micros)
		}
	}
	if !slices.Equal(slices.Collect(tab.Bucket(0).CommitRows(0)), spans) || tab.Bucket(0).CommitCount() != 800 {
		t.Error("the list of the table's commits is wrong")
	}
}

// A query over the history calls VisibleAt for each rollback, and an owner can TRUNCATE a table any number of times.
func TestVisibleAtSkipsOtherRollbacks(t *testing.T) {
	const commits = 2000
	table := &pb.Table{Id: 7, Layouts: []*pb.BucketLayout{{Buckets: 2}, {Id: 1, Buckets: 1}}}
	changes := []*pb.Change{{Entity: &pb.Change_Table{Table: table}}}
	for n := uint64(1); n <= commits; n++ { // each commit truncates the table and writes a row
		tc := &pb.TableCommit{TableId: 7, FirstSeq: n - 1, EndSeq: n, Rollback: clusterstate.RollbackToEmpty}
		changes = append(changes, &pb.Change{Entity: &pb.Change_Commit{Commit: &pb.Commit{Number: n, Index: n, Tables: []*pb.TableCommit{tc}}}})
	}
	bucket := newState().apply(&pb.WatchEvent{Index: commits, Changes: changes}).Tables[7].Bucket(0)
	before := testutil.AllocatedBytes()
	for n := uint64(1); n < commits; n++ {
		if got := bucket.VisibleAt(n); !slices.Equal(got, []SeqRange{{n - 1, n}}) {
			t.Fatalf("commit %d: got %v", n, got)
		}
	}
	if got := (testutil.AllocatedBytes() - before) / commits; got > commits {
		t.Errorf("a call allocates %d bytes", got)
	}
}
