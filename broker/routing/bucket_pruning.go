package routing

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxPruningKeys limits how many key values of one predicate or join are hashed for bucket pruning.
// A longer list would probably hit every bucket and prune nothing.
const maxPruningKeys = 512

// maxPruningBytes limits the total size of the keys that are hashed for one filter. Each combination and
// each branch of an OR repeats the values of the other columns.
const maxPruningBytes = 16 << 20

// BucketKey describes how a table assigns rows to buckets (hash partitions): the number of buckets
// and the columns that are hashed.
type BucketKey struct {
	Buckets schema.Bucket
	fields  []*schema.Field
}

// BucketKeyOf returns the columns by which t is hashed into buckets. It returns nil if t is nil or
// is not divided into several buckets by a key.
func BucketKeyOf(t *clusterview.Table) *BucketKey {
	if !hashesKeys(t) || t.Def.Buckets() == 1 {
		return nil
	}
	k := &BucketKey{Buckets: t.Def.Buckets()}
	for _, name := range t.Def.BucketKey() {
		k.fields = append(k.fields, &t.Def.Schema.Fields[t.Def.Schema.Index(name)])
	}
	return k
}

// hashCompatible reports whether values of two types that are equal in SQL select the same bucket.
func hashCompatible(a, b schema.Type) bool {
	return plan.SameOrder(a, b) || !a.List && !b.List && (a.IsInteger() && b.IsInteger() || a.ID == schema.TypeChar && b.ID == schema.TypeChar)
}

// Matches reports whether equal keys of two tables select the same bucket. Neither may be nil.
func (k *BucketKey) Matches(o *BucketKey) bool {
	return k.Buckets == o.Buckets && slices.EqualFunc(k.fields, o.fields, func(a, b *schema.Field) bool { return hashCompatible(a.Type, b.Type) })
}

// is reports whether c, which may be nil, is column i of the bucket key.
func (k *BucketKey) is(i int, c *plan.LeafCol) bool {
	return c != nil && c.ID == k.fields[i].ID && hashCompatible(c.Type, k.fields[i].Type)
}

// Positions finds the columns of the bucket key in a list of n expressions, such as join keys, and
// returns the position of each. col(i) returns the table column that expression i refers to, or
// nil. Positions returns nil if a key column is missing or k is nil.
func (k *BucketKey) Positions(n int, col func(i int) *plan.LeafCol) (out []int) {
	if k == nil {
		return nil
	}
	for i := range k.fields {
		at := 0
		for at < n && !k.is(i, col(at)) {
			at++
		}
		if at == n {
			return nil
		}
		out = append(out, at)
	}
	return out
}

// columnOf returns the table column if e is a column reference, optionally cast between integer
// types. It returns nil for any other expression.
func columnOf(leaf *plan.Leaf, e plan.Expr) *plan.LeafCol {
	if c, ok := e.(*plan.Cast); ok && c.Typ.IsInteger() && c.Arg.Type().IsInteger() {
		e = c.Arg
	}
	if c, ok := e.(*plan.ColRef); ok {
		return &leaf.Cols[c.Index]
	}
	return nil
}

// JoinPositions returns the positions of the bucket key's columns among the keys of a join, or nil
// if the join is not on the bucket key. If the result is not nil, each build row can affect only
// the rows of one bucket.
func (k *BucketKey) JoinPositions(leaf *plan.Leaf, j *plan.LeafJoin) []int {
	if j.NullAware {
		// With NOT IN, a NULL anywhere on the build side affects the rows of every bucket.
		return nil
	}
	return k.Positions(len(j.Keys), func(i int) *plan.LeafCol { return columnOf(leaf, j.Keys[i]) })
}

// BuildBuckets returns, for each row on the build side of join j, the only bucket in which that row
// can find a match. It returns nil unless the join is on the bucket key. k may be nil.
func (k *BucketKey) BuildBuckets(leaf *plan.Leaf, j *plan.LeafJoin) []schema.Bucket {
	rows, positions := j.Table.Rows(), k.JoinPositions(leaf, j)
	if positions == nil {
		return nil
	}
	keys := &column.Batch{N: rows.N}
	for i, at := range positions {
		v := rows.Cols[j.BuildKeys[at]]
		if !hashCompatible(k.fields[i].Type, v.Type) {
			return nil
		}
		keys.Cols = append(keys.Cols, v)
	}
	return rowblock.BucketsOf(keys, k.Buckets)
}

// prune returns the buckets in which no row can pass the leaf's filter and joins. k may be nil.
func (k *BucketKey) prune(leaf *plan.Leaf) (pruned BucketSet) {
	if k == nil {
		return pruned
	}
	budget := maxPruningBytes
	pruned = k.excludedBy(leaf, leaf.Filter, make([][]column.Value, len(k.fields)), &budget)
	for i := range leaf.Joins {
		j := &leaf.Joins[i]
		if j.Table == nil || j.Table.Rows().N > maxPruningKeys || j.Kind != plan.JoinInner && j.Kind != plan.JoinSemi {
			continue
		}
		if buckets := k.BuildBuckets(leaf, j); buckets != nil {
			pruned = pruned.Union(k.allExcept(buckets))
		}
	}
	return pruned
}

func (k *BucketKey) allExcept(buckets []schema.Bucket) BucketSet {
	var all, listed BucketSet
	for b := range k.Buckets {
		all.Add(b)
	}
	for _, b := range buckets {
		listed.Add(b)
	}
	return all.Without(listed)
}

// excludedBy returns the buckets (hash partitions) in which no row can satisfy cond. values[i]
// lists the values that the enclosing predicates allow for column i of the bucket key, and is nil
// if they allow any value.
func (k *BucketKey) excludedBy(leaf *plan.Leaf, cond plan.Expr, values [][]column.Value, budget *int) (out BucketSet) {
	conds, values := plan.Conjuncts(cond), slices.Clone(values)
	for _, c := range conds {
		arg, list := equalityList(c)
		for i, f := range k.fields {
			if len(list) > 0 && k.is(i, columnOf(leaf, arg)) && hashCompatible(f.Type, list[0].Type) && (values[i] == nil || len(list) < len(values[i])) {
				values[i] = list
			}
		}
	}
	if keys := crossProduct(values, budget); keys != nil {
		out = k.allExcept(rowblock.BucketsOf(keys, k.Buckets))
	}
	for _, c := range conds {
		if or, ok := c.(*plan.Or); ok {
			byAll := k.allExcept(nil).Without(out)
			for i := 0; i < len(or.Args) && !byAll.Empty(); i++ {
				byAll = byAll.Intersect(k.excludedBy(leaf, or.Args[i], values, budget))
			}
			out = out.Union(byAll)
		}
	}
	return out
}

// equalityList splits "arg = constant" or "arg IN (constants)". list is nil for other predicates.
func equalityList(cond plan.Expr) (arg plan.Expr, list []column.Value) {
	switch c := cond.(type) {
	case *plan.In:
		if c.Negated || c.List.N > maxPruningKeys {
			return nil, nil
		}
		for i := range c.List.N {
			list = append(list, c.List.Value(i))
		}
		return c.Arg, list
	case *plan.Call:
		if c.Fn.Name != "=" || len(c.Args) != 2 {
			return nil, nil
		}
		for i, e := range c.Args {
			if k, ok := e.(*plan.Const); ok {
				return c.Args[1-i], []column.Value{k.Value}
			}
		}
	}
	return nil, nil
}

// crossProduct returns all combinations of the columns' values, or nil if there are none or too many.
// It subtracts their size in bytes from *budget, and also returns nil if that is exhausted.
func crossProduct(values [][]column.Value, budget *int) *column.Batch {
	out := &column.Batch{N: 1}
	for _, list := range values {
		if out.N *= len(list); out.N == 0 || out.N > maxPruningKeys {
			return nil
		}
	}
	repeat := 1
	for _, list := range values {
		v := column.New(list[0].Type, out.N)
		for i := range out.N {
			x := list[i/repeat%len(list)]
			if *budget -= 8 + fn.ValueBytes(x); *budget < 0 {
				return nil
			}
			v.Append(x)
		}
		out.Cols, repeat = append(out.Cols, v), repeat*len(list)
	}
	return out
}
