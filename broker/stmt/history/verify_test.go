package history

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestVerificationNamesTheCommit checks that missing, changed and duplicate rows are attributed to
// the right commit.
func TestVerificationNamesTheCommit(t *testing.T) {
	rows := func(seqs ...int64) *column.Batch {
		b := &column.Batch{N: len(seqs), Cols: []*column.Vector{column.New(schema.Int64, 0), column.New(schema.Int64, 0)}}
		for _, seq := range seqs {
			b.Cols[0].Append(column.IntValue(schema.Int64, seq*10))
			b.Cols[1].Append(column.IntValue(schema.Int64, seq))
		}
		return b
	}
	var removal *pb.Removal
	f := func(found *column.Batch, want ...string) {
		t.Helper()
		v := verification{removal: removal, removedEnd: removal.GetEnd()}
		// Create three commits, each with two blocks of two rows.
		for i := range int64(3) {
			c := &pb.TableCommit{FirstSeq: uint64(4 * i), EndSeq: uint64(4*i + 4)}
			for _, first := range []int64{4 * i, 4*i + 2} {
				b := rows(first, first+1)
				c.Blocks = append(c.Blocks, &pb.CommitBlock{Rows: 2, Digest: rowblock.Digest(&column.Batch{N: 2, Cols: b.Cols[:1]})})
			}
			v.todo = append(v.todo, checkedCommit{number: uint64(i + 1), TableCommit: c, intact: true})
		}
		for from := 0; from < found.N; {
			from += v.take(found, from)
		}
		v.advanceTo(math.MaxUint64)
		var got []string
		for _, x := range v.results {
			got = append(got, x.state)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	f(rows(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11), verified, verified, verified)
	f(rows(0, 1, 2, 3, 8, 9, 10, 11), verified, digestMismatch, verified)
	f(rows(0, 1, 2, 3, 4, 6, 7, 8, 9, 10, 11), verified, digestMismatch, verified)
	f(rows(0, 1, 2, 3, 4, 5, 5, 6, 7, 8, 9, 10, 11), verified, digestMismatch, verified)
	f(rows(0, 1), digestMismatch, digestMismatch, digestMismatch)
	other := rows(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
	other.Cols[0].Int64s[7]++
	f(other, verified, digestMismatch, verified)
	f(rows(), digestMismatch, digestMismatch, digestMismatch)
	// Record that rows with sequence numbers below 5 were deliberately removed, so that their
	// absence is not a mismatch. checkSurvivingRows separately verifies that the right rows remain.
	removal = &pb.Removal{Rows: 2, End: 5}
	f(rows(0, 1, 4, 5, 6, 7, 8, 9, 10, 11), verified, verified, verified)
	f(rows(0, 1, 5, 6, 7, 8, 9), verified, verified, digestMismatch)
	f(rows(0, 1, 6, 7, 8, 9, 10, 11), verified, digestMismatch, verified)
}

func TestCommitGetsTheWorstStateOfItsBuckets(t *testing.T) {
	out := combineResults([]commitResult{
		{1, 2, 0, verified, false}, {3, 4, 1, partlyRemoved, false}, {4, 1, 0, digestMismatch, false},
		{2, 5, 0, verified, false}, {3, 3, 2, partlyRemoved, false}, {4, 2, 1, partlyRemoved, false},
		{1, 1, 0, verified, false}, {3, 1, 0, verified, false}, {4, 1, 0, verified, false},
	})
	var got []string
	for i := range out.N {
		got = append(got, fmt.Sprintf("%d %d %s", out.Cols[0].Int64s[i], out.Cols[1].Int64s[i], out.Cols[2].Bytes(i)))
	}
	if want := []string{"1 3 ok", "2 5 ok", "3 8 ok, excluding 3 removed rows", "4 4 " + digestMismatch}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestCommitThatChangesColumns verifies a row that was written under the second of three schema versions
// of its commit. Version n has n columns.
func TestCommitThatChangesColumns(t *testing.T) {
	row := func(values ...int64) *column.Batch {
		b := &column.Batch{N: 1}
		for _, x := range values {
			b.Cols = append(b.Cols, column.NewConst(column.IntValue(schema.Int64, x), 1).Flatten())
		}
		return b
	}
	commit := &pb.TableCommit{EndSeq: 1, SchemaVersion: 3, Blocks: []*pb.CommitBlock{{Rows: 1, SchemaVersion: 2, Digest: rowblock.Digest(row(10, 20))}}}
	for want, stored := range map[string][]int64{verified: {10, 20, 0}, digestMismatch: {10, 21, 0}} {
		v := verification{todo: []checkedCommit{{number: 1, TableCommit: commit, intact: true}}}
		err := v.run(func(v *verification) error {
			const seq = 0
			v.take(row(append(slices.Clone(stored[:v.todo[0].SchemaVersion]), seq)...), 0)
			v.advanceTo(math.MaxUint64)
			return nil
		}, true)
		if err != nil || v.results[0].state != want {
			t.Errorf("stored %v: got %v (error %v), want %q", stored, v.results, err, want)
		}
	}
}
