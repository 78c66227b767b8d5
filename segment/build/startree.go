package build

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/startree"
)

// StarTreeCompiler supplies the compiler for the expressions of a build's star-trees.
type StarTreeCompiler interface {
	// ForBuild is called once, when the build begins its star-trees. The compiler and its expressions
	// fail once ctx is done, and take their memory from its scope until the build calls release.
	ForBuild(ctx context.Context) (_ segment.StarTreeCompiler, release func())
}

// treeDimension holds the final dictionary ids of a star-tree dimension.
type treeDimension struct {
	field *schema.Field
	ids   []uint32
	nulls column.Bitmap
	card  int
}

// starTrees collects the input for the star-trees of a segment. Dimension ids are retained as
// columns are written. Metric columns are reloaded later, one metric at a time.
type starTrees struct {
	configs  []schema.StarTreeConfig
	compiler segment.StarTreeCompiler
	auto     bool
	wanted   map[uint32]bool // column ids of the configured dimensions
	retained map[uint32]*treeDimension
	raw      map[uint32]bool // dimensions that could not be dictionary-encoded (see sortDictionary)
	computed []string        // keys of the computed dimensions that have been written; see segment.ComputedColumnID
	// memory covers the vectors of the current dimension or metric, which Footprint cannot predict. It has no
	// limit of its own, so a failed reservation has canceled the trees.
	memory resource.Reservation
	// retainedBytes is the size of the IDs of all dimensions. They are retained before the trees have a scope, so they
	// have a limit of their own, which is 0 if there is none.
	retainedBytes, maxRetainedBytes int64
}

// retainsTooMuch reports whether dimensions have been dropped, so that no tree can be built.
func (t *starTrees) retainsTooMuch() bool {
	return t.maxRetainedBytes > 0 && t.retainedBytes > t.maxRetainedBytes
}

// reserve adds n bytes to the memory of the current dimension or metric.
func (t *starTrees) reserve(n int64) error { return t.memory.Set(t.memory.Held() + n) }

// releaseMemory ends the current dimension or metric.
func (t *starTrees) releaseMemory() { _ = t.memory.Set(0) } // shrinking cannot fail

// starTreePlan returns a collector for the table's configured star-trees, or nil if it has none.
func starTreePlan(cfg Config) (*starTrees, error) {
	if cfg.Table.Config == nil || cfg.OmitStarTrees {
		return nil, nil
	}
	ix := &cfg.Table.Config.Indexing
	if len(ix.StarTrees) == 0 && !ix.DefaultStarTree {
		return nil, nil
	}
	if cfg.StarTrees == nil {
		return nil, segment.Unsupportedf("cannot build star-trees because no aggregation compiler is configured")
	}
	t := &starTrees{configs: ix.StarTrees, auto: ix.DefaultStarTree, wanted: map[uint32]bool{}, retained: map[uint32]*treeDimension{}, raw: map[uint32]bool{}}
	t.maxRetainedBytes = maxColumnBytes(cfg.Memory) / 2
	for i := range t.configs {
		for _, n := range t.configs[i].Dimensions {
			if id, ok := dimensionID(cfg.Table.Schema, n); ok {
				t.wanted[id] = true
			}
		}
	}
	return t, nil
}

// dimensionID resolves a dimension name to a schema column or to a hidden timestamp index column.
func dimensionID(s *schema.Schema, name string) (uint32, bool) {
	if i := s.Index(name); i >= 0 {
		return s.Fields[i].ID, true
	}
	column, g, ok := schema.ParseTruncated(name)
	i := s.Index(column)
	if !ok || i < 0 {
		return 0, false
	}
	return segment.TruncatedColumnID(s.Fields[i].ID, g)
}

// isStarTreeDimension reports whether a column is a star-tree dimension, which requires a dictionary.
func isStarTreeDimension(ix *schema.IndexingConfig, name string) bool {
	return slices.ContainsFunc(ix.StarTrees, func(t schema.StarTreeConfig) bool { return slices.Contains(t.Dimensions, name) })
}

// autoCardinality is the maximum cardinality of a dimension of the default tree.
const autoCardinality = 10_000

// retain saves the ids of an encoded column if it may be a tree dimension.
func (t *starTrees) retain(f *schema.Field, d *data) {
	if t == nil {
		return
	}
	auto := t.auto && f.Role != schema.Metric && schema.CanSplitStarTree(f.Type) && d.dict != nil && d.dict.N <= autoCardinality
	if !t.wanted[f.ID] && !auto {
		return
	}
	if d.dict == nil && !d.allNull {
		t.raw[f.ID] = schema.CanSplitStarTree(f.Type)
		return
	}
	k := &treeDimension{field: f, nulls: d.nullBits()}
	if d.allNull {
		k.nulls = column.NewBitmap(d.n)
		k.nulls.SetAll(d.n)
	} else {
		k.ids, k.card = d.ids, d.dict.N
	}
	if t.retainedBytes += int64(4*len(k.ids) + 8*len(k.nulls)); !t.retainsTooMuch() {
		t.retained[f.ID] = k
	}
}

// defaultTree implements enableDefaultStarTree: count(*) and the sum of each numeric metric over
// all low-cardinality dimensions, split in order of descending cardinality.
func (t *starTrees) defaultTree(s *schema.Schema) (schema.StarTreeConfig, bool) {
	var dims []*treeDimension
	for i := range s.Fields {
		if k := t.retained[s.Fields[i].ID]; k != nil && k.field.Role != schema.Metric && k.card <= autoCardinality {
			dims = append(dims, k)
		}
	}
	slices.SortStableFunc(dims, func(a, b *treeDimension) int { return cmp.Compare(b.card, a.card) })
	var c schema.StarTreeConfig
	for _, k := range dims[:min(len(dims), schema.MaxStarTreeDimensions)] {
		c.Dimensions = append(c.Dimensions, k.field.Name)
	}
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Role == schema.Metric && f.Type.IsNumeric() && !f.Type.List {
			c.Metrics = append(c.Metrics, schema.StarTreeMetric{Function: "SUM", Column: f.Name})
		}
	}
	return c, len(dims) > 0
}

// treeAllowancePerRow is the time for all star-trees of a row that Config.TreeBudgets does not count.
const treeAllowancePerRow = 50 * time.Microsecond

func treeBudgetKey(t *schema.Table) timebudget.Key {
	return timebudget.Key{Table: t.ID, Version: t.Layout()}
}

// starTrees builds and writes all trees. It can fail with timebudget.ErrExhausted or
// resource.ErrScopeEvicted.
func (b *builder) starTrees() error {
	if b.trees == nil || b.rows == 0 {
		return nil
	}
	outer := b.ctx
	defer func() { b.ctx = outer }()
	return b.cfg.TreeBudgets.Run(outer, treeBudgetKey(b.cfg.Table), time.Duration(b.rows)*treeAllowancePerRow, func(ctx context.Context) error {
		if b.ctx = ctx; b.cfg.Memory != nil {
			scope, cancel := b.cfg.Memory.WithScope(ctx, "")
			defer cancel()
			b.ctx = scope
		}
		// An expression that fails is left out. If it was only canceled, the file would differ from other replicas'.
		err := b.writeStarTrees()
		return cmp.Or(context.Cause(b.ctx), err)
	})
}

func (b *builder) writeStarTrees() error {
	compiler, release := b.cfg.StarTrees.ForBuild(b.ctx)
	defer release()
	b.trees.compiler, b.trees.memory.Account = compiler, resource.OpenScoped(b.ctx, 0)
	defer b.trees.memory.Account.Close()
	configs := slices.Clone(b.trees.configs)
	if b.trees.auto {
		if c, ok := b.trees.defaultTree(b.cfg.Table.Schema); ok {
			configs = append(configs, c)
		}
	}
	for i := range configs {
		if err := b.ctx.Err(); err != nil {
			return err
		}
		t, err := b.starTree(&configs[i])
		if err != nil {
			return fmt.Errorf("star-tree %d: %w", i, err)
		}
		if t != nil {
			b.footer.StarTrees = append(b.footer.StarTrees, *t)
		}
	}
	return nil
}

// starTree builds one star-tree. It returns nil if the dimensions have too many distinct values or
// if a dimension has no dictionary or cannot be computed.
func (b *builder) starTree(c *schema.StarTreeConfig) (*format.StarTree, error) {
	var dims []startree.Dimension
	var kept []*treeDimension
	for _, n := range c.Dimensions {
		id, _ := dimensionID(b.cfg.Table.Schema, n)
		if text, ok := schema.ParseExpressionDimension(n); ok {
			var err error
			if id, err = b.computedDimension(text); id == 0 || err != nil {
				return nil, err
			}
		}
		if b.trees.retainsTooMuch() {
			return nil, resource.ErrScopeEvicted
		}
		if b.trees.raw[id] {
			return nil, nil
		}
		k := b.trees.retained[id]
		if k == nil {
			return nil, segment.Unsupportedf("cannot use column %q as a star-tree dimension", n)
		}
		kept = append(kept, k)
		dims = append(dims, startree.Dimension{IDs: k.ids, Nulls: k.nulls, Cardinality: k.card, NoStar: slices.Contains(c.SkipStar, n)})
	}
	maxLeaf := cmp.Or(c.MaxLeaf, schema.DefaultMaxLeaf)
	held := resource.Reservation{Account: resource.OpenScoped(b.ctx, 0)}
	defer held.Account.Close()
	shape, err := startree.New(dims, b.rows, maxLeaf, func(bytes int64) error { return held.Set(b.trees.retainedBytes + bytes) })
	if shape == nil {
		return nil, err
	}
	t := &format.StarTree{Meta: segment.StarTreeMeta{
		MaxLeaf: uint32(maxLeaf), Base: uint32(shape.Base), Records: uint32(shape.Records()), Nodes: uint32(shape.Nodes()),
	}}
	if t.Nodes, err = b.file.buffer(pendingBuffer{role: format.RoleNodes, bytes: shape.AppendNodes(nil)}); err != nil {
		return nil, err
	}
	for i, k := range kept {
		col, err := b.treeDimension(shape, i, k)
		if err != nil {
			return nil, err
		}
		t.Meta.NoStar = append(t.Meta.NoStar, dims[i].NoStar)
		t.Dimensions = append(t.Dimensions, col)
	}
	return t, b.treeMetrics(t, shape, c)
}

// computedDimension writes the values of an expression as a hidden column, unless another tree has
// done so, and returns the column's id. It returns 0 if the segment's schema is older than the
// expression's column, or if the expression fails for a row. Queries then scan the rows.
func (b *builder) computedDimension(text string) (uint32, error) {
	x, err := b.trees.compiler.CompileStarTreeDimension(b.cfg.Table, text)
	if err != nil {
		return 0, b.ctx.Err()
	}
	if n := slices.Index(b.trees.computed, x.Key); n >= 0 {
		return segment.ComputedColumnID(n), nil
	}
	defer b.trees.releaseMemory()
	in, err := b.values(x.Column)
	if err != nil {
		return 0, err
	}
	d := &data{typ: x.Type, n: b.rows, values: column.New(x.Type, b.rows)}
	for from := 0; from < b.rows; from += segment.BlockRows {
		v, err := x.Eval(in.Slice(from, min(from+segment.BlockRows, b.rows)))
		if err != nil || b.ctx.Err() != nil {
			return 0, b.ctx.Err()
		}
		if err := b.trees.reserve(encodingBytes(v)); err != nil {
			return 0, err
		}
		v = v.Flatten()
		d.addNulls(v, from)
		if err := appendRows(d.values, v); err != nil {
			return 0, err
		}
	}
	d.normalise()
	f := &schema.Field{ID: segment.ComputedColumnID(len(b.trees.computed)), Name: x.Key, Type: x.Type}
	b.trees.computed, b.trees.wanted[f.ID] = append(b.trees.computed, x.Key), true
	return f.ID, b.add(d, &plan{field: f, dict: true})
}

// treeDimension writes the column that holds dimension i's dictionary id for each star-tree record.
func (b *builder) treeDimension(shape *startree.Shape, i int, k *treeDimension) (format.Column, error) {
	ids, nulls := shape.IDs(i)
	e := &encodedColumn{entry: format.Column{Meta: &segment.ColumnMeta{
		ID: k.field.ID, Name: k.field.Name, Type: k.field.Type, Encoding: segment.EncodingDict, Cardinality: uint32(k.card),
	}}}
	if nulls != nil {
		m := roaring.New()
		m.AddMany(nulls.Positions(0, nil))
		m.RunOptimize()
		raw, err := encoding.AppendBitmap(nil, m)
		if err != nil {
			return format.Column{}, err
		}
		e.entry.Meta.Nulls = uint32(m.GetCardinality())
		e.buffer(format.RoleNulls, raw)
	}
	e.buffer(format.RoleForward, encoding.AppendPacked(nil, ids, encoding.Width(k.card)))
	return b.writeBuffers(e)
}

// treeMetrics aggregates and writes count(*) and the configured metrics, in key order.
func (b *builder) treeMetrics(t *format.StarTree, shape *startree.Shape, c *schema.StarTreeConfig) error {
	metrics := map[string]segment.StarTreeMetric{}
	for _, m := range append([]schema.StarTreeMetric{{Function: "COUNT"}}, c.Metrics...) {
		x, err := b.trees.compiler.CompileStarTreeMetric(b.cfg.Table, &m)
		if err != nil && m.Expression != "" {
			continue // the config is valid, so the segment's schema is older than a column of the expression
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.String(), err)
		}
		metrics[x.Key()] = x
	}
	for _, key := range sortedKeys(metrics) {
		b.trees.releaseMemory()
		states, err := b.foldMetric(shape, metrics[key])
		if err != nil {
			return err
		}
		if states == nil {
			continue
		}
		var cols []format.Column
		for _, v := range states {
			col, err := b.treeState(v)
			if err != nil {
				return err
			}
			cols = append(cols, col)
		}
		t.Metrics = append(t.Metrics, cols)
		t.Meta.Metrics = append(t.Meta.Metrics, segment.StarTreeMetricMeta{Key: key, States: len(cols)})
	}
	return nil
}

func sortedKeys(m map[string]segment.StarTreeMetric) []string {
	var out []string
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

// foldMetric computes the partial aggregation state of a metric for each star-tree record. It
// returns nil if evaluation fails, for example on overflow. Queries then scan the rows and fail
// only if they select the offending row.
func (b *builder) foldMetric(shape *startree.Shape, m segment.StarTreeMetric) ([]*column.Vector, error) {
	var cols []*column.Vector
	for _, id := range m.Columns() {
		v, err := b.values(id)
		if err != nil {
			return nil, err
		}
		cols = append(cols, v)
	}
	part := make([]*column.Vector, len(cols))
	states, err := shape.Fold(m, func(from, to int) ([]*column.Vector, error) {
		if err := b.ctx.Err(); err != nil {
			return nil, err
		}
		for i, v := range cols {
			part[i] = v.Slice(from, to)
		}
		return part, nil
	})
	if err != nil || slices.ContainsFunc(states, (*column.Vector).Wide) {
		return nil, b.ctx.Err()
	}
	return states, nil
}

// values loads all rows of a column in their new order.
func (b *builder) values(id uint32) (*column.Vector, error) {
	i := slices.IndexFunc(b.plans, func(p plan) bool { return p.field.ID == id })
	if i < 0 {
		return nil, segment.Unsupportedf("a star-tree aggregates column %d, which is not in the schema", id)
	}
	f := b.plans[i].field
	d, err := b.src.load(f)
	if err != nil {
		return nil, err
	}
	if d == nil || d.allNull {
		return column.NewConst(column.NullValue(f.Type), b.rows), nil
	}
	if b.perm != nil {
		d.reorder(b.perm)
	}
	if err := b.trees.reserve(d.plainBytes()); err != nil {
		return nil, err
	}
	d.materialise()
	v := *d.values
	v.Nulls = d.nullBits()
	return &v, nil
}

// treeState writes one column of a metric's intermediate aggregate states.
func (b *builder) treeState(v *column.Vector) (format.Column, error) {
	if err := b.trees.reserve(encodingBytes(v)); err != nil {
		return format.Column{}, err
	}
	d := &data{typ: v.Type, n: v.N, values: column.New(v.Type, v.N)}
	d.addNulls(v, 0)
	if err := appendRows(d.values, v); err != nil {
		return format.Column{}, err
	}
	d.normalise()
	f := schema.Field{Type: v.Type, Role: schema.Metric}
	dict := v.Kind() == schema.KindBool // booleans have no other encoding
	e, err := encode(d, &plan{field: &f, dict: dict, noDict: !dict, codec: encoding.CodecLZ4})
	if err != nil {
		return format.Column{}, err
	}
	return b.writeBuffers(e)
}
