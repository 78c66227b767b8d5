// Package startree connects star-tree indexes to SQL. A star-tree stores pre-aggregated values
// (metrics) for combinations of column values (dimensions). The package compiles the configured
// aggregates, derives the canonical keys that match them to queries, and derives a tree
// configuration from a query. It does not build, store or search trees.
package startree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Compiler implements segment.StarTreeCompiler. The zero value cannot be canceled.
type Compiler struct {
	ctx context.Context
	// memory is shared by all expressions of a build, because each keeps its buffers until the build ends.
	memory *resource.Account
	// states holds the memory of the build's current accumulator.
	states *resource.Reservation
	// keyBytes is the total length of the keys of a build's expressions, or nil outside a build.
	keyBytes *int
}

// maxKeyBytes limits Compiler.keyBytes. The footer of every segment stores the keys, and folded constants can make them far
// longer than the table's config.
const maxKeyBytes = 4 << 20

var errLongKeys = fmt.Errorf("the expressions of the table's star-trees and live views take more than %d MiB once their constants are computed", maxKeyBytes>>20)

// countKey adds the key of an expression to those of the build.
func (c Compiler) countKey(key string) error {
	if c.keyBytes == nil {
		return nil
	}
	if *c.keyBytes += len(key); *c.keyBytes > maxKeyBytes {
		return errLongKeys
	}
	return nil
}

// ForBuild implements build.StarTreeCompiler.
func (Compiler) ForBuild(ctx context.Context) (_ segment.StarTreeCompiler, release func()) {
	c := newCompiler(ctx)
	return c, c.release
}

func (c Compiler) release() {
	c.memory.Close()
	c.states.Account.Close()
}

func newCompiler(ctx context.Context) Compiler {
	return Compiler{ctx, fn.Background(ctx, fn.Postgres).Memory, &resource.Reservation{Account: resource.OpenScoped(ctx, 0)}, new(int)}
}

func (c Compiler) newContext(d fn.Dialect) *fn.Context {
	if c.ctx == nil {
		return fn.Background(context.Background(), d)
	}
	return &fn.Context{Context: c.ctx, Dialect: d, Memory: c.memory}
}

// CompileStarTreeMetric implements segment.StarTreeCompiler.
func (c Compiler) CompileStarTreeMetric(t *schema.Table, m *schema.StarTreeMetric) (segment.StarTreeMetric, error) {
	met, err := c.compile(t, m)
	if err == nil && m.Expression != "" {
		err = c.countKey(met.key)
	}
	if err != nil {
		return nil, err
	}
	return met, nil
}

// Check returns an error for each aggregate in the table's star-tree configs that is unknown, does
// not accept its column's type, or has no mergeable state, and for each invalid computed dimension.
// It fails if ctx is canceled, and takes its memory from the scope of ctx (see resource.Pool.WithScope).
func Check(ctx context.Context, t *schema.Table) error {
	if t.Config == nil {
		return nil
	}
	c := newCompiler(ctx)
	defer c.release()
	var errs []error
	for i := range t.Config.Indexing.StarTrees {
		for _, name := range t.Config.Indexing.StarTrees[i].Dimensions {
			if text, ok := schema.ParseExpressionDimension(name); ok {
				if _, err := c.CompileStarTreeDimension(t, text); err != nil {
					errs = append(errs, fmt.Errorf("tableIndexConfig.starTreeIndexConfigs[%d]: %s: %w", i, name, err))
				}
			}
		}
		metrics := t.Config.Indexing.StarTrees[i].Metrics
		for k := range metrics {
			if _, err := c.CompileStarTreeMetric(t, &metrics[k]); err != nil {
				errs = append(errs, fmt.Errorf("tableIndexConfig.starTreeIndexConfigs[%d]: %s: %w", i, metrics[k].String(), err))
			}
		}
		if *c.keyBytes > maxKeyBytes {
			return errLongKeys // instead of an error for each further expression
		}
	}
	return errors.Join(errs...)
}

// metric is a star-tree aggregate that has been resolved against the table's schema and compiled.
type metric struct {
	call *plan.AggCall
	cols []plan.LeafCol
	key  string
	// progs holds the compiled expression of each argument of the aggregate.
	progs []*eval.Program
	ctx   *fn.Context
	in    column.Batch
	args  []*column.Vector
	// states is Compiler.states.
	states *resource.Reservation
}

// compile plans m as a query over t, so that it gets the same casts and key as in user queries.
func (c Compiler) compile(t *schema.Table, m *schema.StarTreeMetric) (_ *metric, err error) {
	defer sqlerr.RecoverAbort(&err)
	ctx := c.newContext(fn.Postgres)
	text := "SELECT " + m.String() + " FROM t"
	leaf, err := compiler.LeafOf(ctx, t, text)
	if err != nil { // some aggregates, such as SUMMV, exist only in Pinot's dialect
		pinot := c.newContext(fn.Pinot)
		if l, other := compiler.PinotLeafOf(pinot, t, text); other == nil {
			ctx, leaf, err = pinot, l, nil
		}
	}
	if err != nil {
		return nil, err
	}
	if leaf == nil || !leaf.Aggregate || len(leaf.Aggs) != 1 || leaf.Filter != nil || len(leaf.GroupBy) > 0 {
		return nil, errNotOne
	}
	met := &metric{call: &leaf.Aggs[0], cols: leaf.Cols, ctx: ctx, states: cmp.Or(c.states, &resource.Reservation{})}
	return met, met.prepare()
}

var (
	errNotOne   = errors.New("the expression must be a single aggregate function call")
	errNoStates = errors.New("the aggregate depends on the order of the rows, so its partial results cannot be merged")
	errNested   = errors.New("the aggregate's partial results are multidimensional arrays, which a segment cannot store")
	errNoKey    = errors.New("a star-tree supports only columns, constants, and immutable casts and functions")
	errNoSQL    = errors.New("a star-tree cannot store this form of expression")
)

func (met *metric) prepare() error {
	if met.call.Spec.OrderSensitive() || met.call.Spec.SortsRows() || len(met.call.OrderBy) > 0 {
		return errNoStates
	}
	if slices.ContainsFunc(met.StateTypes(), func(t schema.Type) bool { return t.More > 0 }) {
		return errNested
	}
	key, ok := metricKey(met.call, met.cols)
	if !ok {
		return errNoKey
	}
	met.key, met.args = key, make([]*column.Vector, len(met.call.Args))
	for _, e := range met.call.Args {
		p, err := eval.Compile(e, nil)
		if err != nil {
			return err
		}
		met.progs = append(met.progs, p)
	}
	return nil
}

// Key implements segment.StarTreeMetric.
func (met *metric) Key() string { return met.key }

// Columns implements segment.StarTreeMetric.
func (met *metric) Columns() []uint32 {
	var out []uint32
	for i := range met.cols {
		out = append(out, met.cols[i].ID)
	}
	return out
}

// Args implements segment.StarTreeMetric.
func (met *metric) Args(n int, cols []*column.Vector) (_ []*column.Vector, err error) {
	defer sqlerr.RecoverAbort(&err)
	met.in.N, met.in.Cols = n, cols
	for i, p := range met.progs {
		if ref, ok := met.call.Args[i].(*plan.ColRef); ok {
			met.args[i] = cols[ref.Index]
			continue
		}
		v, err := p.Eval(met.ctx, &met.in, nil)
		if err != nil {
			return nil, err
		}
		met.args[i] = v.Detached()
	}
	return met.args, nil
}

// StateTypes implements segment.StarTreeMetric.
func (met *metric) StateTypes() []schema.Type { return met.call.Spec.StateTypes() }

// New implements segment.StarTreeMetric.
func (met *metric) New() segment.StarTreeAccumulator {
	_ = met.states.Set(0) // shrinking cannot fail
	return met.call.Spec.NewReproducible(func(bytes int64) error {
		if err := met.ctx.CheckMemory(bytes); err != nil {
			return err
		}
		return met.states.Set(max(2*bytes, met.states.Held())) // State makes a copy
	})
}
