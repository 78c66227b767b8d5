// Package build writes immutable segment files from consuming segments, other segments or row
// batches. It chooses encodings and builds indexes, and is independent of streams, queries and the
// cluster.
//
// Builds are deterministic: the same rows in the same order with the same Config produce the same
// bytes, regardless of their source.
package build

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// Config configures a segment build.
type Config struct {
	// Table gives the columns (schema fields, by column id) and how they are
	// stored (IndexingConfig, with the sort column). Columns that the source
	// lacks become all NULL; columns that the schema lacks are dropped.
	Table *schema.Table
	// Meta supplies the segment's name, table, stream position, record counts, rejected records and
	// timestamps. Fields that the build computes (NumDocs, RowSum, the time range, Columns,
	// TimeColumn, SchemaVersion, Consuming) are ignored. If Meta is nil, Segment uses the source's
	// metadata.
	Meta *segment.Metadata
	// StarTrees compiles the aggregations of the table's star-trees; it is
	// needed only for tables that have some.
	StarTrees StarTreeCompiler
	// TreeBudgets, if set, limits the time of the star-trees. If they exceed it, the result is the same as
	// with OmitStarTrees.
	TreeBudgets *timebudget.Budgets
	// Memory, if set, supplies the memory of the star-trees. If it has too little, the result is the same
	// as with OmitStarTrees. Otherwise the trees use the scope of the build's context, if it has one.
	//
	// A sealed segment must be built whatever its Footprint is, so the pool's size also limits each column. A
	// text or JSON index that would not fit is omitted, and strings that would not fit keep their dictionary.
	Memory *resource.Pool
	// Grow, if set, is called with the memory that the whole build needs, wherever that can exceed its Footprint.
	// It is called very often, and an error aborts the build. Workers must be nil. See resource.Pool.RunBuild.
	Grow func(bytes int64) error
	// OmitStarTrees builds the file without the table's star-trees. Queries then scan its rows.
	OmitStarTrees bool
	// QueriedPaths get sub-columns before other JSON paths. A build from segments adds those of its inputs.
	QueriedPaths []segment.QueriedPath
	// PathsOf, if set, describes a file whose choice of JSON paths the build repeats. A file does not
	// record all queried paths that influenced the choice, so it cannot be reproduced otherwise.
	PathsOf *segment.Metadata
	// Workers, if set, encodes columns in parallel, with memory for one column per worker. It does not
	// change the output. The source and the callbacks must then be safe for concurrent use.
	Workers Workers
	// LargestColumn is the ID of the column that probably takes longest to encode, or 0. A parallel build
	// starts it first, so that the other workers are not idle at the end. It does not change the output.
	LargestColumn uint32
	// Yield, if set, is called between units of work, typically every few milliseconds, and may
	// block to throttle the build.
	Yield func()
	// ColumnMemory, if set, is called after each batch that FromColumns reads, with the memory that
	// the rows of the current column need so far. An error aborts the build.
	ColumnMemory func(bytes int64) error
}

// yielder is the throttling callback of a build (Config.Yield).
type yielder func()

func (y yielder) yield() {
	if y != nil {
		y()
	}
}

// Result describes a written segment.
type Result struct {
	Metadata *segment.Metadata
	CRC      uint32 // CRC32C of the whole file
	Bytes    uint64 // size of the file
	// WhyNoStarTrees is set if the star-trees were omitted because of Config.TreeBudgets or Config.Memory.
	WhyNoStarTrees error
}

// Segment atomically writes the rows of src to path: it writes and fsyncs a temporary file, renames
// it, and fsyncs the directory. On failure the file is removed. Rows are stably sorted if the table
// has a sort column or a PARTITION BY. src must stay valid until Segment returns.
func Segment(ctx context.Context, fsys vfs.FS, path string, src segment.Segment, cfg Config) (Result, error) {
	if cfg.Meta == nil {
		cfg.Meta = src.Metadata()
	}
	cfg.inheritQueriedPaths(MergeInput{Segment: src})
	return write(ctx, fsys, path, segmentSource{src, cfg.Yield}, cfg)
}

// source supplies the input of a build, one column at a time.
type source interface {
	rows() int
	// load reads the column of schema field f. It returns nil if the source lacks the column.
	load(f *schema.Field) (*data, error)
	// seqs returns the stored sequence number (_seq) of each row, or nil if the source stores none.
	seqs() ([]int64, error)
}

// write builds one file. If its star-trees run out of time or memory, write starts over without them, so
// that the bytes do not depend on how far the trees got.
func write(ctx context.Context, fsys vfs.FS, path string, src source, cfg Config) (res Result, err error) {
	why := cfg.TreeBudgets.Check(treeBudgetKey(cfg.Table))
	if why == nil {
		res, why = writeOnce(ctx, fsys, path, src, cfg)
		if ctx.Err() != nil || !errors.Is(why, timebudget.ErrExhausted) && !errors.Is(why, resource.ErrScopeEvicted) {
			return res, why
		}
	}
	cfg.OmitStarTrees = true
	res, err = writeOnce(ctx, fsys, path, src, cfg)
	res.WhyNoStarTrees = why
	return res, err
}

func writeOnce(ctx context.Context, fsys vfs.FS, path string, src source, cfg Config) (Result, error) {
	plans, err := planColumns(cfg.Table)
	if err != nil {
		return Result{}, err
	}
	trees, err := starTreePlan(cfg)
	if err != nil {
		return Result{}, err
	}
	tmp := path + ".tmp"
	w, err := createFile(fsys, tmp)
	if err != nil {
		return Result{}, err
	}
	b := &builder{ctx: ctx, src: src, cfg: cfg, plans: plans, trees: trees, file: w, rows: src.rows()}
	for i := range plans {
		plans[i].yielder, plans[i].maxBytes, plans[i].grow = cfg.Yield, maxColumnBytes(cfg.Memory), b.grow
	}
	meta, err := b.run()
	if err == nil {
		err = w.finish()
	}
	w.close()
	if err == nil {
		err = publish(fsys, tmp, path)
	}
	if err != nil {
		_ = fsys.Remove(tmp) // the first error is the one that matters
		return Result{}, err
	}
	return Result{Metadata: meta, CRC: w.crc, Bytes: uint64(w.size)}, nil
}

// publish durably renames tmp to path.
func publish(fsys vfs.FS, tmp, path string) error {
	if err := fsys.Rename(tmp, path); err != nil {
		return err
	}
	if err := fsys.SyncDir(vfs.Dir(path)); err != nil {
		_ = fsys.Remove(path)
		return err
	}
	return nil
}

// builder is the state of one build.
type builder struct {
	ctx   context.Context
	src   source
	cfg   Config
	plans []plan
	trees *starTrees // input for the star-tree indexes; nil if the table has none
	file  *fileWriter
	rows  int

	sumsMu sync.Mutex // guards sums
	sums   *segment.RowSummer
	perm   []uint32 // new position -> old position; nil when rows stay in place
	footer format.Footer
	paths  int // the JSON paths of the columns written so far
	bases  bases
}

// grow reports that the current column needs n bytes. It also fails once the build is canceled.
func (b *builder) grow(n int64) error {
	if err := b.ctx.Err(); err != nil || b.cfg.Grow == nil {
		return err
	}
	if b.trees != nil {
		n += min(b.trees.retainedBytes, cmp.Or(b.trees.maxRetainedBytes, b.trees.retainedBytes))
	}
	return b.cfg.Grow(RowBytes*int64(b.rows) + n)
}

// run writes all columns and the footer and returns the metadata.
func (b *builder) run() (*segment.Metadata, error) {
	err := resource.Abortable(func() error {
		resource.CheckUncharged(8 * uint64(b.rows))
		b.sums = segment.NewRowSummer(b.rows)
		return nil
	})
	if err != nil {
		return nil, err
	}
	meta := initialMetadata(b.cfg, b.rows)
	b.footer.Meta = meta
	if err := resource.Abortable(b.sortRows); err != nil {
		return nil, err
	}
	if err := b.writeColumns(); err != nil {
		return nil, err
	}
	if err := resource.Abortable(b.seqColumn); err != nil {
		return nil, err
	}
	if err := b.starTrees(); err != nil {
		return nil, err
	}
	meta.RowSum = b.sums.Sum()
	b.finishMeta()
	return meta, b.file.footer(&b.footer)
}

// initialMetadata returns the metadata that does not depend on the data.
func initialMetadata(cfg Config, rows int) *segment.Metadata {
	m := segment.Metadata{}
	if cfg.Meta != nil {
		m = *cfg.Meta
	}
	m.NumDocs = uint32(rows)
	m.SchemaVersion = cfg.Table.Schema.Version
	m.Layout = cfg.Table.Layout()
	m.Consuming, m.Columns, m.RowSum = false, nil, 0
	m.TimeColumn, m.HasTime, m.MinTime, m.MaxTime = 0, false, 0, 0
	if cfg.Table.Config != nil && cfg.Table.Config.TimeColumn != "" {
		if i := cfg.Table.Schema.Index(cfg.Table.Config.TimeColumn); i >= 0 {
			m.TimeColumn = cfg.Table.Schema.Fields[i].ID
		}
	}
	return &m
}

const dayMicros = 86_400_000_000

// finishMeta collects the columns' metadata and the time range.
func (b *builder) finishMeta() {
	m := b.footer.Meta
	m.Columns = make([]segment.ColumnMeta, len(b.footer.Columns))
	for i := range b.footer.Columns {
		c := &b.footer.Columns[i]
		m.Columns[i] = *c.Meta
		c.Meta = &m.Columns[i]
	}
	t := m.Column(m.TimeColumn)
	// Rows from before the table had a time column can be NULL in it. A range of the other rows could
	// make retention delete them too early.
	if m.TimeColumn == 0 || t == nil || !t.HasRange || t.Nulls > 0 {
		return
	}
	switch t.Type.Kind() {
	case schema.KindInt32, schema.KindInt64:
		m.HasTime, m.MinTime, m.MaxTime = true, t.Min.I, t.Max.I
	}
	if t.Type.ID == schema.TypeDate {
		m.MinTime, m.MaxTime = segment.DateMicros(m.MinTime), segment.DateMicros(m.MaxTime)
	}
}

// arrange adds the hashes of a column's values to the per-row checksums, and then puts the column's
// rows in their final order.
func (b *builder) arrange(p *plan, d *data) {
	b.hashColumn(p, d)
	if b.perm == nil {
		return
	}
	if d.hasShortStrings(p) {
		d.buildDictionary(p, d.n) // ids are cheaper to move than strings
	}
	d.reorder(b.perm)
}

func (b *builder) hashColumn(p *plan, d *data) {
	b.sumsMu.Lock()
	defer b.sumsMu.Unlock()
	d.hashRows(p, b.sums)
}

// column hashes, reorders and writes one column.
func (b *builder) column(p *plan, d *data) error {
	b.arrange(p, d)
	if err := b.timestampIndex(d, p); err != nil {
		return err
	}
	p.bases = &b.bases
	if p.maxBytes > 0 && d.dict != nil && d.typ.Kind() == schema.KindBytes && d.plainBytes() > p.maxBytes/2 {
		p.dict, p.noDict = true, false // any other encoding would copy the strings for each row
		return b.add(d, p)
	}
	if b.shouldShred(d, p) {
		return b.addShredded(d, p)
	}
	return b.add(d, p)
}

// add encodes a column and writes its buffers.
func (b *builder) add(d *data, p *plan) error {
	e, err := encode(d, p)
	if err == nil {
		err = e.vector(b.ctx, d, p)
	}
	if err != nil {
		return err
	}
	return b.store(e, d, p)
}

// store writes an encoded column and adds it to the footer.
func (b *builder) store(e *encodedColumn, d *data, p *plan) error {
	c, err := b.writeBuffers(e)
	if err != nil {
		return err
	}
	if err := addParams(&c, e, d); err != nil {
		return err
	}
	if shred.Supports(d.typ) && !segment.Hidden(p.field.ID) {
		// Omit the minimum and maximum, because bytewise bounds are useless for JSON.
		c.Meta.HasRange, c.Meta.Truncated, c.Meta.Min, c.Meta.Max = false, false, column.Value{}, column.Value{}
	}
	c.Meta.ID, c.Meta.Name = p.field.ID, p.field.Name
	b.trees.retain(p.field, d)
	b.footer.Columns = append(b.footer.Columns, c)
	return nil
}

// writeBuffers writes the buffers of an encoded column and returns its directory entry.
func (b *builder) writeBuffers(e *encodedColumn) (format.Column, error) {
	c := e.entry
	for _, p := range e.buffers {
		buf, err := b.file.buffer(p)
		if err != nil {
			return c, err
		}
		c.Buffers = append(c.Buffers, buf)
		c.Meta.Bytes += buf.Length
	}
	if e.child != nil {
		child, err := b.writeBuffers(e.child)
		if err != nil {
			return c, err
		}
		c.Child = &child
		c.Meta.Bytes += child.Meta.Bytes
	}
	c.SetIndexNames()
	return c, nil
}

// seqColumn writes the hidden column of row sequence numbers (_seq), unless they can be derived
// from row positions.
func (b *builder) seqColumn() error {
	seqs, err := b.src.seqs()
	if err != nil {
		return err
	}
	if seqs == nil {
		_, again := b.src.(segmentSource)
		if b.perm == nil || !b.footer.Meta.Streamed && !again {
			// The sequence number of row i is FirstSeq + i, so no column is needed. Either sorting
			// moved no row, or the rows are batch-loaded and are numbered for the first time here,
			// after sorting.
			return nil
		}
		seqs = resource.Make[int64](b.rows)
		for i := range seqs {
			seqs[i] = int64(b.footer.Meta.FirstSeq) + int64(i)
		}
	}
	f := schema.Field{ID: segment.SeqColumnID, Name: segment.SeqColumnName, Type: schema.Int64}
	d := rawInt64s(seqs)
	if b.perm != nil {
		d.reorder(b.perm)
	}
	return b.add(d, &plan{field: &f, noDict: true})
}
