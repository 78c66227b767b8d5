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

// Nearest is a K-nearest-neighbor search in leaf column Col, per segment.
type Nearest struct {
	Col      int
	Vector   []float32
	Distance schema.Distance
	K        int
	// Dimensions is the configured vector length, or 0 if unknown.
	Dimensions int
}

// defaultNeighbors is the default K of VECTOR_SIMILARITY.
const defaultNeighbors = 10

// distanceFuncs maps each distance function to its metric and to the sort direction that puts the
// nearest row first.
var distanceFuncs = map[string]struct {
	distance schema.Distance
	desc     bool
}{
	"l2_distance":        {schema.DistanceL2, false},
	"euclidean_distance": {schema.DistanceL2, false},
	"cosine_distance":    {schema.DistanceCosine, false},
	"inner_product":      {schema.DistanceInnerProduct, true},
}

// nearestFirst matches a leaf with ORDER BY distance(column, constant) LIMIT k.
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
	return n, n.setOperands(call.Args[0], call.Args[1]) || n.setOperands(call.Args[1], call.Args[0])
}

// setOperands sets Col and Vector, and reports whether the operands are a column and a constant
// vector.
func (n *Nearest) setOperands(col, vector Expr) bool {
	ref, isRef := col.(*ColRef)
	k, isConst := vector.(*Const)
	if !isRef || !isConst || k.Value.Null || k.Value.List == nil || schema.CheckVectorIndex(k.Value.Type) != nil || k.Value.List.HasNulls() {
		return false
	}
	list := k.Value.List.Flatten()
	n.Col, n.Vector = ref.Index, list.Float32s[:list.N]
	return true
}

// IsSimilarity reports whether e is a call of VECTOR_SIMILARITY.
func IsSimilarity(e Expr) bool {
	call, ok := e.(*Call)
	return ok && call.Fn.Name == vectorfn.VectorSimilarity
}

// Similarity returns the search that a VECTOR_SIMILARITY call in a leaf's filter describes.
func Similarity(e Expr) (n Nearest, err error) {
	args := e.(*Call).Args
	if len(args) != 5 || !n.setOperands(args[0], args[1]) {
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

// VectorIndex returns the vector index configuration of a leaf column. ok is false if the column
// has no vector index, and for a leaf that was decoded from a fragment, which lacks the table
// configuration.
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

// CompleteSimilarities adds the configured metric and dimensions to each VECTOR_SIMILARITY call in
// the filter, so that segments with and without the index agree. The default metric is L2, as in
// Pinot.
func (l *Leaf) CompleteSimilarities() {
	if l.Filter == nil || !Contains(l.Filter, IsSimilarity) {
		return
	}
	l.Filter = Rewrite(l.Filter, func(e Expr) Expr {
		if !IsSimilarity(e) {
			return e
		}
		given := e.(*Call).Args
		// Strip Pinot's default value from the column, so that a row without a vector never
		// matches.
		ref, ok := BareColumn(given[0])
		if !ok || len(given) > 3 {
			return e
		}
		c, ok := l.VectorIndex(ref.Index)
		if !ok {
			c.Distance = schema.DistanceL2
		}
		args := []Expr{ref, given[1], &Const{Value: column.IntValue(schema.Int64, defaultNeighbors)},
			&Const{Value: column.IntValue(schema.Int32, int64(c.Distance))}, &Const{Value: column.IntValue(schema.Int32, int64(c.Dimensions))}}
		copy(args[2:], given[2:])
		f, err := ResolveExact(vectorfn.VectorSimilarity, ExprTypes(args), fn.Postgres)
		if err != nil {
			return e
		}
		return &Call{Fn: f, Args: args, Typ: schema.Bool}
	})
}

// Vectors describes how a leaf uses vector indexes.
type Vectors struct {
	// Off disables vector indexes.
	Off bool
	// Breadth is the number of candidates that an approximate search considers (the
	// vector_ef_search setting), or 0 if it is not set.
	Breadth int
	// First is the approximate nearest-neighbor search that may serve the leaf's ORDER BY distance
	// LIMIT k, or nil.
	First *Nearest
}

// VectorsOf returns how a leaf uses vector indexes under the session settings. As in Pinot, ORDER
// BY is exact in Pinot's dialect unless vector_ef_search is set.
func VectorsOf(leaf *Leaf, dialect fn.Dialect, settings map[string]string) (v Vectors) {
	if v.Off = settings["vector_index"] == "off"; v.Off {
		return v
	}
	if text := settings["vector_ef_search"]; text != "" {
		v.Breadth, _ = strconv.Atoi(text) // cannot fail: the session has validated the setting
	}
	if n, ok := leaf.nearestFirst(); ok && (dialect != fn.Pinot || v.Breadth > 0) {
		first := n
		v.First = &first
	}
	return v
}
