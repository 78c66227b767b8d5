package plan

import (
	"math"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/vectorfn"
)

// Nearest asks for the K rows of a segment whose vectors in a column of the leaf are nearest to Vector.
type Nearest struct {
	Col      int
	Vector   []float32
	Distance schema.Distance
	K        int
	// Dimensions are those that the table's config gives the column, 0 for none or not known.
	Dimensions int
}

// defaultSimilar is the number of rows of a VECTOR_SIMILARITY that names none.
const defaultSimilar = 10

// distanceFuncs are the functions by which rows can be ordered from the nearest on, and whether that is
// descending.
var distanceFuncs = map[string]struct {
	distance schema.Distance
	desc     bool
}{
	"l2_distance":        {schema.DistanceL2, false},
	"euclidean_distance": {schema.DistanceL2, false},
	"cosine_distance":    {schema.DistanceCosine, false},
	"inner_product":      {schema.DistanceInnerProduct, true},
}

// nearestFirst recognises a leaf that wants its first rows by their distance from a constant vector.
func (l *Leaf) nearestFirst() (n Nearest, ok bool) {
	if l.Aggregate || len(l.OrderBy) == 0 || l.Limit <= 0 || l.Limit > math.MaxInt32 || len(l.Joins) > 0 || l.After != nil {
		return n, false
	}
	call, ok := l.OrderBy[0].Expr.(*Call)
	if !ok || len(call.Args) < 2 {
		return n, false
	}
	f, ok := distanceFuncs[call.Fn.Name]
	if !ok || f.desc != l.OrderBy[0].Desc {
		return n, false
	}
	n = Nearest{Distance: f.distance, K: int(l.Limit)}
	return n, n.between(call.Args[0], call.Args[1]) || n.between(call.Args[1], call.Args[0])
}

// between takes a column and a constant vector, if they are that.
func (n *Nearest) between(col, vector Expr) bool {
	ref, isRef := col.(*ColRef)
	k, isConst := vector.(*Const)
	if !isRef || !isConst || k.Value.Null || k.Value.List == nil || schema.CheckVectorIndex(k.Value.Type) != nil || k.Value.List.HasNulls() {
		return false
	}
	list := k.Value.List.Flatten()
	n.Col, n.Vector = ref.Index, list.Float32s[:list.N]
	return true
}

// IsSimilarity tells whether an expression is a call of VECTOR_SIMILARITY.
func IsSimilarity(e Expr) bool {
	call, ok := e.(*Call)
	return ok && call.Fn.Name == vectorfn.VectorSimilarity
}

// Similarity returns what a call of VECTOR_SIMILARITY in the filter of a leaf asks for.
func Similarity(e Expr) (n Nearest, err error) {
	args := e.(*Call).Args
	if len(args) != 5 || !n.between(args[0], args[1]) {
		return n, vectorfn.MisplacedSimilarity()
	}
	var numbers [3]int
	for i := range numbers {
		k, ok := args[2+i].(*Const)
		if !ok || k.Value.Null {
			return n, vectorfn.MisplacedSimilarity()
		}
		numbers[i] = int(min(k.Value.I, math.MaxInt32))
	}
	n.K, n.Distance, n.Dimensions = numbers[0], schema.Distance(numbers[1]), numbers[2]
	switch {
	case n.K < 1:
		return n, sqlerr.New(sqlerr.InvalidParameter, "the number of neighbors in VECTOR_SIMILARITY must be at least 1, not %d", n.K)
	case n.Dimensions > 0 && n.Dimensions != len(n.Vector):
		return n, vectorfn.DimensionsDiffer(n.Dimensions, len(n.Vector))
	}
	return n, nil
}

// VectorIndex returns the config of the vector index of one of the leaf's columns. Servers know none.
func (l *Leaf) VectorIndex(col int) (c schema.VectorIndexConfig, ok bool) {
	id := l.Cols[col].ID
	for _, t := range []*schema.Table{l.Table, l.Offline} {
		if ok || t == nil || t.Config == nil || l.Cols[col].Join != 0 {
			continue
		}
		if at := t.Schema.IndexID(id); at >= 0 {
			c, ok = t.Config.Indexing.Vector[t.Schema.Fields[at].Name]
		}
	}
	return c, ok
}

// completeSimilarities tells the calls of VECTOR_SIMILARITY in the filter what the config says of their
// columns, so that segments with and without the index go by the same distance. It is L2 for a column that has
// none, as in Pinot.
func (l *Leaf) completeSimilarities() {
	if l.Filter == nil || !contains(l.Filter, IsSimilarity) {
		return
	}
	l.Filter = rewrite(l.Filter, func(e Expr) Expr {
		if !IsSimilarity(e) {
			return e
		}
		given := e.(*Call).Args
		ref, ok := bareColumn(given[0]) // the default of a missing vector is near nothing
		if !ok || len(given) > 3 {
			return e
		}
		c, ok := l.VectorIndex(ref.Index)
		if !ok {
			c.Distance = schema.DistanceL2
		}
		args := []Expr{ref, given[1], &Const{Value: column.IntValue(schema.Int64, defaultSimilar)},
			&Const{Value: column.IntValue(schema.Int32, int64(c.Distance))}, &Const{Value: column.IntValue(schema.Int32, int64(c.Dimensions))}}
		copy(args[2:], given[2:])
		f, err := resolveExact(vectorfn.VectorSimilarity, exprTypes(args), fn.Postgres)
		if err != nil {
			return e
		}
		return &Call{Fn: f, Args: args, Typ: schema.Bool}
	})
}

// Vectors says how a leaf uses vector indexes.
type Vectors struct {
	// Off forbids them.
	Off bool
	// Breadth is that of segment.VectorSearch.
	Breadth int
	// First is not nil when only the rows nearest to a vector are wanted, and some of them may be missed.
	First *Nearest
}

// VectorsOf returns how a leaf uses vector indexes under the settings of its session. Pinot answers ORDER BY
// exactly, and so does its dialect unless a breadth is asked for.
func VectorsOf(leaf *Leaf, dialect fn.Dialect, settings map[string]string) (v Vectors) {
	if v.Off = settings["vector_index"] == "off"; v.Off {
		return v
	}
	if text := settings["vector_ef_search"]; text != "" {
		v.Breadth, _ = strconv.Atoi(text) // the session has checked it
	}
	if n, ok := leaf.nearestFirst(); ok && (dialect != fn.Pinot || v.Breadth > 0) {
		first := n
		v.First = &first
	}
	return v
}
