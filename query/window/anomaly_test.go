package window

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func scoresOf(t *testing.T, vals []float64, sample, shingle int) *column.Vector {
	t.Helper()
	n := uint32(len(vals))
	v := column.New(schema.Float64, len(vals))
	for _, x := range vals {
		v.Append(column.FloatValue(schema.Float64, x))
	}
	c := Call{Func: "anomaly_score", Type: schema.Float64, Args: []*column.Vector{v,
		column.NewConst(column.IntValue(schema.Int32, int64(sample)), len(vals)),
		column.NewConst(column.IntValue(schema.Int32, int64(shingle)), len(vals))}}
	out, err := c.Compute(&Rows{N: len(vals), Partitions: []uint32{0, n}, Peers: append(upTo(len(vals)), n)}, noLimits{})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestAnomalyScoreOfSine checks that 19 outliers in a sine wave score highest, deterministically.
func TestAnomalyScoreOfSine(t *testing.T) {
	vals := make([]float64, 6000)
	for i := range vals {
		rad := float64(i) / 100
		if vals[i] = math.Sin(rad)*10 + 10; rad > 2.4 && rad < 2.6 {
			vals[i] = -17
		}
	}
	scores := scoresOf(t, vals, 628, 1)
	peak, odd, normal := 0, 0.0, 0.0
	for i, s := range scores.Float64s {
		if s > scores.Float64s[peak] {
			peak = i
		}
		if vals[i] == -17 {
			odd += s / 19
		} else if i > 300 {
			normal = max(normal, s)
		}
	}
	if peak != 241 || odd < 1.2*normal {
		t.Errorf("the highest score is at %d; where the value is -17 it is %.2f, elsewhere up to %.2f", peak, odd, normal)
	}
	if again := scoresOf(t, vals, 628, 1); !slices.Equal(again.Float64s, scores.Float64s) {
		t.Error("scores are not deterministic")
	}
}

// TestAnomalyScoreOfPattern checks that shingles detect a normal value in an unusual position.
func TestAnomalyScoreOfPattern(t *testing.T) {
	vals := make([]float64, 3000)
	for i := range vals {
		vals[i] = float64(i % 4)
	}
	vals[2500] = 3 // breaks the cycle 0, 1, 2, 3 with a value in the normal range
	scores := scoresOf(t, vals, 256, 4).Float64s
	for i := 100; i < 3000; i++ {
		if (i < 2500 || i > 2503) && scores[i] >= scores[2500] {
			t.Fatalf("score %.2f at %d, %.2f at the anomaly", scores[i], i, scores[2500])
		}
	}
	if out := scoresOf(t, vals[:3], 256, 4); out.Nulls.Count() != 3 {
		t.Error("scores before there is a whole shingle")
	}
}

// TestCutTreeInvariants checks counts and bounding boxes after insertions and removals.
func TestCutTreeInvariants(t *testing.T) {
	tree := newCutTree(1, 40, 2)
	r := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		tree.offer([]float64{float64(r.IntN(9)), float64(r.IntN(9))})
		if points, _, _ := checkNode(t, tree, tree.root); points != len(tree.sample) {
			t.Fatalf("%d points in the tree, %d in the sample", points, len(tree.sample))
		}
	}
	if len(tree.nodes) > 2*40 {
		t.Errorf("%d nodes for 40 points", len(tree.nodes))
	}
}

func checkNode(t *testing.T, tree *cutTree, n int32) (points int, low, high []float64) {
	t.Helper()
	x := tree.nodes[n]
	low, high = tree.box(n)
	if x.left == noNode {
		if !slices.Equal(low, high) {
			t.Fatal("a leaf with a box")
		}
		return int(x.points), low, high
	}
	a, lowA, highA := checkNode(t, tree, x.left)
	b, lowB, highB := checkNode(t, tree, x.right)
	for d := range low {
		if low[d] != min(lowA[d], lowB[d]) || high[d] != max(highA[d], highB[d]) {
			t.Fatal("a node's bounding box does not match its points")
		}
	}
	if highA[x.dim] > x.cut || lowB[x.dim] <= x.cut || a+b != int(x.points) {
		t.Fatal("points on the wrong side of a cut, or miscounted")
	}
	return a + b, low, high
}
