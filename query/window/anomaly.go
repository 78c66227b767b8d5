package window

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// forestTrees is the number of trees whose scores are averaged.
	forestTrees = 50
	// forestSample is the default sample size per tree.
	forestSample = 256
	maxSample    = 1 << 16
	maxShingle   = 64
	// forestRows is the number of rows passed to the trees at a time.
	forestRows = 2048
)

// resolveAnomalyScore resolves anomaly_score(value [, sample [, shingle]]).
func resolveAnomalyScore(args []schema.Type) ([]schema.Type, schema.Type, bool) {
	if len(args) == 0 || len(args) > 3 || args[0].ID != schema.TypeUnknown && !args[0].IsNumeric() {
		return nil, schema.Type{}, false
	}
	counts := []schema.Type{schema.Int32, schema.Int32}[:len(args)-1]
	return append([]schema.Type{schema.Float64}, counts...), schema.Float64, assignable(args[1:], counts)
}

// anomalyScore scores each row against a sample of earlier rows with a random cut forest. NULL and
// non-finite values get a NULL score and are not sampled. Scores are deterministic because each
// tree is seeded with its index.
func anomalyScore(r *run) (*column.Vector, error) {
	out := r.newResult()
	var failed error
	r.eachPartition(func(from, to uint32) {
		if failed == nil {
			failed = r.scorePartition(out, int(from), int(to))
		}
	})
	return out, failed
}

func (r *run) scorePartition(out *column.Vector, from, to int) error {
	sample, err := r.forestSize(1, from, forestSample, 2, maxSample, "sample size")
	if err != nil {
		return err
	}
	shingle, err := r.forestSize(2, from, 1, 1, maxShingle, "shingle size")
	if err != nil {
		return err
	}
	if err := r.limits.CheckMemory(int64(forestTrees*min(sample, to-from)) * int64(2*(32+16*shingle)+4)); err != nil {
		return err
	}
	trees := make([]*cutTree, forestTrees)
	for i := range trees {
		trees[i] = newCutTree(uint64(i), sample, shingle)
	}
	s := shingles{size: shingle}
	for ; from < to; from += forestRows {
		if err := r.limits.Check(); err != nil {
			return err
		}
		s.points(r.Args[0], from, min(from+forestRows, to))
		sums := make([][]float64, len(trees))
		err := parallelFor(len(trees), func(i int) (err error) {
			sums[i], err = trees[i].learn(s.vals, shingle, r.limits)
			return err
		})
		if err != nil {
			return err
		}
		k := 0
		for i, row := range s.rows {
			if !s.whole[i] {
				out.SetNull(row)
				continue
			}
			total := 0.0
			for _, scores := range sums {
				total += scores[k]
			}
			out.Float64s[row] = total / forestTrees
			k++
		}
	}
	return nil
}

// forestSize reads the optional size argument at index arg and checks that it is in [least, most].
// It returns otherwise if the argument is missing or NULL.
func (r *run) forestSize(arg, row, otherwise, least, most int, name string) (int, error) {
	if len(r.Args) <= arg || r.Args[arg].IsNull(row) {
		return otherwise, nil
	}
	n := int(r.Args[arg].Int32s[row])
	if n < least || n > most {
		return 0, sqlerr.New(sqlerr.InvalidParameter, "the %s of anomaly_score must be between %d and %d", name, least, most)
	}
	return n, nil
}

// learn scores each dims-dimensional point in vals and then offers it to the sample.
func (t *cutTree) learn(vals []float64, dims int, limits Limits) ([]float64, error) {
	const pointsPerCheck = 64 // values of very different magnitudes make a tree thousands of levels deep
	out := make([]float64, 0, len(vals)/dims)
	for ; len(vals) > 0; vals = vals[dims:] {
		if len(out)%pointsPerCheck == 0 {
			if err := limits.Check(); err != nil {
				return nil, err
			}
		}
		p := vals[:dims:dims]
		out = append(out, t.score(p))
		t.offer(p)
	}
	return out, nil
}

// shingles combines each run of size consecutive values into one multidimensional point (a
// shingle), so that the forest can detect unusual sequences.
type shingles struct {
	size int
	last []float64 // the last size-1 values
	rows []int
	// whole[i] is true if rows[i] produced a point in vals: its value is finite and size-1 values
	// precede it.
	whole []bool
	vals  []float64 // coordinates of all points, concatenated
}

// points builds the shingles for rows [from, to).
func (s *shingles) points(v *column.Vector, from, to int) {
	s.rows, s.whole, s.vals = s.rows[:0], s.whole[:0], s.vals[:0]
	for i := from; i < to; i++ {
		s.rows = append(s.rows, i)
		x := v.Float64s[i]
		if v.IsNull(i) || math.IsNaN(x) || math.IsInf(x, 0) {
			s.whole = append(s.whole, false)
			continue
		}
		s.last = append(s.last, x)
		if len(s.last) < s.size {
			s.whole = append(s.whole, false)
			continue
		}
		s.whole = append(s.whole, true)
		s.vals = append(s.vals, s.last[len(s.last)-s.size:]...)
		s.last = append(s.last[:0], s.last[len(s.last)-s.size+1:]...)
	}
}
