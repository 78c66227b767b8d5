package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"sync"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/startree"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/server/transform"
)

// loader holds the state of one load. emitting serializes calls to emit. mu guards the fields below
// it and serializes calls to Options.Progress. Lock order: emitting, then mu.
type loader struct {
	opt    Options
	inputs []file.Input
	emit   func(context.Context, Built) error
	plan   *planner
	// Segment builds share a worker pool, so that the last builds can use the cores that finished
	// builds have freed. Row-based builds have a separate pool to avoid deadlock: their reader
	// holds decode memory that a Parquet worker may be waiting for.
	parquetWorkers, rowWorkers build.Workers

	emitting sync.Mutex
	mu       sync.Mutex
	progress Progress
	summary  Summary
	names    [][]string // segment names, indexed by work unit
}

// Build builds segments from inputs and calls emit for each, in no particular order. Calls to emit
// are serialized, but other workers keep building meanwhile. The first error aborts the load
// without retracting emitted segments, so the caller must publish only after Build succeeds.
func Build(ctx context.Context, opt Options, inputs []file.Input, emit func(context.Context, Built) error) (Summary, error) {
	if err := opt.check(); err != nil {
		return Summary{}, err
	}
	if opt.Name != "" && len(inputs) != 1 {
		return Summary{}, fmt.Errorf("got %d input files, but segment %s must be built from exactly one", len(inputs), opt.Name)
	}
	if opt.FS == nil {
		opt.FS = vfs.OS
	}
	if opt.Workers <= 0 {
		opt.Workers = runtime.GOMAXPROCS(0)
	}
	if err := build.CheckConfig(opt.Table); err != nil {
		return Summary{}, err
	}
	if err := opt.FS.MkdirAll(opt.Dir); err != nil {
		return Summary{}, err
	}
	if opt.File.Stores == nil {
		opt.File.Stores = file.NewStores(opt.File.S3)
		defer opt.File.Stores.Close()
	}
	l := &loader{opt: opt, inputs: inputs, emit: emit, parquetWorkers: build.NewWorkers(opt.Workers), rowWorkers: build.NewWorkers(opt.Workers)}
	var err error
	if l.plan, err = plan(ctx, &l.opt, inputs); err != nil {
		return Summary{}, err
	}
	l.begin()
	err = l.work(ctx)
	for _, names := range l.names {
		l.summary.Names = append(l.summary.Names, names...)
	}
	if err == nil {
		err = l.summary.Rejected.Check(l.progress.Rows)
	}
	return l.summary, err
}

// begin fills in the totals of progress.
func (l *loader) begin() {
	p := &l.progress
	for _, in := range l.inputs {
		p.TotalBytes += in.Bytes
	}
	p.TotalSegments = len(l.plan.units)
	for _, u := range l.plan.units {
		p.TotalRows += u.rows
		if len(u.files) > 0 {
			// The row count of these files is unknown, so the totals are too. The large negative
			// values are clamped to 0, meaning unknown, below.
			p.TotalRows, p.TotalSegments = -1<<62, -1<<30
		}
	}
	p.TotalRows, p.TotalSegments = max(p.TotalRows, 0), max(p.TotalSegments, 0)
	l.names = make([][]string, len(l.plan.units))
}

// work runs the planned work units in parallel. The first error cancels the rest.
func (l *loader) work(ctx context.Context) error {
	workers, unitCtx := safego.NewGroup(ctx)
	workers.SetLimit(l.opt.Workers)
	for i := range l.plan.units {
		workers.Start(func() error { return l.unit(unitCtx, i) })
	}
	err := workers.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

func (l *loader) unit(ctx context.Context, i int) error {
	if ctx.Err() != nil {
		return nil // loader.work reports the cause of the cancellation
	}
	u := &l.plan.units[i]
	if len(u.files) > 0 {
		return l.loadByRows(ctx, i, u)
	}
	if l.skip(i, u.name, u.rows) {
		l.advance(0, u.bytes)
		return nil
	}
	defer l.opt.File.Stores.Prefetch(ctx, u.inputs(l.inputs))()
	src := &parquetColumns{l: l, u: u, read: map[int]bool{}}
	defer src.close()
	if err := src.open(ctx); errors.Is(err, errColumnTooLarge) {
		src.close()
		return l.retryByRows(ctx, i, u) // opens one file at a time
	} else if err != nil {
		return err
	}
	name := path.Join(l.opt.Dir, u.name)
	cfg := l.config(u.name, u, l.parquetWorkers)
	cfg.LargestColumn = src.largestColumn()
	if l.opt.reserve != nil {
		cfg.ColumnMemory = src.reserveColumn
		cfg.Grow = func(bytes int64) error { return l.opt.grow(src.footerBytes + bytes) }
	}
	res, err := build.FromColumns(ctx, l.opt.FS, name, src, cfg)
	if e := new(file.Error); errors.Is(err, errColumnTooLarge) || !l.opt.Strict && errors.Is(err, file.ErrMismatch) && errors.As(err, &e) && e.Row > 0 {
		src.reportUpTo(0, 0)
		return l.retryByRows(ctx, i, u)
	}
	if err != nil {
		return err
	}
	src.finish()
	return l.built(ctx, u, u.name, name, res)
}

// errColumnTooLarge means that the rows of a work unit must be divided among several segments.
var errColumnTooLarge = errors.New("the column does not fit in memory")

// reserveColumn implements build.Config.ColumnMemory.
func (p *parquetColumns) reserveColumn(bytes int64) error {
	if bytes += p.footerBytes; p.l.opt.exceedsBuildMemory(bytes) {
		return errColumnTooLarge
	}
	return p.l.opt.reserve(bytes)
}

// skip records a segment name and reports whether an earlier attempt built the segment.
func (l *loader) skip(unit int, name string, rows int64) bool {
	done := l.opt.Done != nil && l.opt.Done(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.names[unit] = append(l.names[unit], name)
	if done {
		l.progress.Segments++
		l.progress.Rows += rows
	}
	return done
}

// config returns the build configuration. Timestamps come from the inputs to keep the output
// deterministic.
func (l *loader) config(name string, u *unit, workers build.Workers) build.Config {
	m := &segment.Metadata{Name: name, Table: l.opt.Table.Name, TableID: l.opt.Table.ID}
	for _, in := range u.inputs(l.inputs) {
		m.CreatedMicros = max(m.CreatedMicros, in.ModifiedMicros)
	}
	m.SealedMicros = m.CreatedMicros
	return build.Config{Table: l.opt.Table, Meta: m, StarTrees: startree.Compiler{}, Workers: workers}
}

// built emits a finished segment.
func (l *loader) built(ctx context.Context, u *unit, name, path string, res build.Result) error {
	b := Built{
		Name: name, Path: path, Metadata: res.Metadata, CRC: res.CRC, Bytes: int64(res.Bytes), Inputs: u.inputs(l.inputs),
	}
	l.emitting.Lock()
	defer l.emitting.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := l.emit(ctx, b); err != nil {
		return fmt.Errorf("segment %s: %w", name, err)
	}
	l.mu.Lock()
	l.progress.Segments++
	l.mu.Unlock()
	l.advance(0, 0)
	return nil
}

// advance updates and reports progress.
func (l *loader) advance(rows, bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.progress.Rows += rows
	l.progress.Bytes += bytes
	if l.opt.Progress != nil {
		l.opt.Progress(l.progress)
	}
}

// parquetColumns implements build.Columns over the Parquet row groups of one work unit.
type parquetColumns struct {
	l     *loader
	u     *unit
	files map[int]*file.ParquetFile
	// footerBytes is the memory of the open files.
	footerBytes int64
	// Progress reported so far for this unit.
	reportedRows, reportedBytes int64
	mu                          sync.Mutex   // serializes reportColumn
	read                        map[int]bool // indexes of the columns already counted in the load's progress
}

func (p *parquetColumns) open(ctx context.Context) error {
	p.files = map[int]*file.ParquetFile{}
	for _, c := range p.u.rowGroups {
		if p.files[c.input] != nil {
			continue
		}
		f, err := file.OpenParquet(ctx, p.l.inputs[c.input], p.l.opt.Table.Schema, p.l.opt.File)
		if err != nil {
			return err
		}
		p.files[c.input] = f
		if p.footerBytes += f.FooterBytes(); p.l.opt.reserve != nil {
			if err := p.reserveColumn(0); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *parquetColumns) close() {
	for _, f := range p.files {
		_ = f.Close() // read-only, so a close error loses no data
	}
	p.files = nil
}

// largestColumn returns the ID of the column that takes the most bytes in the files.
func (p *parquetColumns) largestColumn() (id uint32) {
	var most int64
	for i, f := range p.l.opt.Table.Schema.Fields {
		var size int64
		for _, c := range p.u.rowGroups {
			size += p.files[c.input].ColumnBytes(c.group, i)
		}
		if size > most {
			id, most = f.ID, size
		}
	}
	return id
}

// Rows implements build.Columns.
func (p *parquetColumns) Rows() int { return int(p.u.rows) }

// Read implements build.Columns.
func (p *parquetColumns) Read(ctx context.Context, i int, f func(*column.Encoded) error) error {
	for _, c := range p.u.rowGroups {
		if err := p.files[c.input].ReadColumn(ctx, c.group, i, c.from, c.to, f); err != nil {
			return err
		}
	}
	p.reportColumn(i)
	return nil
}

// reportColumn reports progress for column i. It ignores repeated calls, because the sort
// column may be read twice.
func (p *parquetColumns) reportColumn(i int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.read[i] = true
	n := int64(len(p.l.opt.Table.Schema.Fields))
	p.reportUpTo(p.u.rows*int64(len(p.read))/n, p.u.bytes*int64(len(p.read))/n)
}

func (p *parquetColumns) reportUpTo(rows, bytes int64) {
	p.l.advance(rows-p.reportedRows, bytes-p.reportedBytes)
	p.reportedRows, p.reportedBytes = rows, bytes
}

func (p *parquetColumns) finish() { p.reportUpTo(p.u.rows, p.u.bytes) }

// loadByRows reads a work unit's files row by row and builds segments from them. It flushes a
// segment at RowsPerSegment rows or segmentMemory bytes.
func (l *loader) loadByRows(ctx context.Context, i int, u *unit) error {
	defer l.opt.File.Stores.Prefetch(ctx, u.inputs(l.inputs))()
	rl := l.newRowLoader(i, u)
	open := transform.OpenFile
	if len(l.plan.units) < l.opt.Workers { // a spare core can decode ahead
		open = openReadAhead
	}
	for _, in := range u.inputs(l.inputs) {
		r, err := open(ctx, in, l.opt.Table, rl.options(in))
		if err == nil {
			err = rl.addAll(ctx, r, in.Bytes)
		}
		if err != nil {
			return err
		}
	}
	if l.opt.Name != "" { // the caller requested a segment by name, so build it even without rows
		if err := rl.begin(&rl.writers[0]); err != nil {
			return err
		}
	}
	return rl.finish(ctx)
}

// Memory limits for buffered rows: segmentMemory triggers a flush, and namedMemory fails a
// single-segment load.
const (
	segmentMemory = 192 << 20
	namedMemory   = 1 << 30
)

// rowLoader builds the segments of a unit from row batches.
type rowLoader struct {
	l       *loader
	i       int
	u       *unit
	by      partitioning
	writers []partitionWriter
	// Rows rejected since the last flush.
	rejected uint64
	errors   []segment.RowError
}

// partitionWriter buffers the rows of one table partition within a work unit, and builds a sequence
// of segments from them.
type partitionWriter struct {
	name   string
	part   int
	b      *build.Builder
	picked []uint32 // indexes of this partition's rows in the current batch
}

func (l *loader) newRowLoader(i int, u *unit) *rowLoader {
	rl := &rowLoader{l: l, i: i, u: u, by: l.opt.partitioning()}
	rl.writers = make([]partitionWriter, rl.by.writerCount())
	for p := range rl.writers {
		if rl.writers[p].name = u.name; rl.by.divides() {
			rl.writers[p].name = fmt.Sprintf("%s_p%d", u.name, p)
		}
	}
	return rl
}

// addAll adds the rows of r, which make up size bytes of the input, and closes r.
func (rl *rowLoader) addAll(ctx context.Context, r file.Reader, size int64) error {
	defer r.Close()
	var read int64
	for {
		batch, err := r.Next(ctx)
		if errors.Is(err, io.EOF) {
			rl.l.advance(0, size-read)
			return nil
		}
		if err == nil {
			err = rl.add(ctx, batch)
		}
		if err != nil {
			return err
		}
		now := min(r.BytesRead(), size)
		rl.l.advance(int64(batch.N), now-read)
		read = now
	}
}

// begin creates the writer's builder if needed.
func (rl *rowLoader) begin(l *partitionWriter) (err error) {
	if l.b == nil {
		l.b, err = build.NewBuilder(rl.l.config(rl.name(l), rl.u, rl.l.rowWorkers))
	}
	return err
}

// addTo appends rows to a writer, flushing each segment that fills up.
func (rl *rowLoader) addTo(ctx context.Context, l *partitionWriter, batch *column.Batch) error {
	for from := 0; from < batch.N; {
		if err := rl.begin(l); err != nil {
			return err
		}
		to := min(batch.N, from+rl.l.opt.RowsPerSegment-l.b.Rows())
		if err := l.b.Add(batch.Slice(from, to)); err != nil {
			return err
		}
		from = to
		full, err := rl.full(l)
		if full {
			err = rl.flush(ctx, l)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (rl *rowLoader) name(l *partitionWriter) string {
	return cmp.Or(rl.l.opt.Name, fmt.Sprintf("%s_%d", l.name, l.part))
}

// full reports whether the writer has reached its row or memory limit and must be flushed. If
// Options.Name requires a single segment, reaching a limit is an error.
func (rl *rowLoader) full(l *partitionWriter) (bool, error) {
	if rl.l.opt.Name == "" {
		return l.b.Rows() >= rl.l.opt.RowsPerSegment || l.b.MemoryBytes() >= segmentMemory, nil
	}
	if l.b.Rows() >= rl.l.opt.RowsPerSegment || l.b.MemoryBytes() >= namedMemory {
		return false, fmt.Errorf("too many rows to fit in segment %s (memory limit %d MiB): use alluvium ingest to split the input into several segments",
			rl.name(l), namedMemory>>20)
	}
	return false, nil
}

// finish flushes all writers. If rejected rows remain unrecorded, it builds an empty segment for
// them.
func (rl *rowLoader) finish(ctx context.Context) error {
	for i := range rl.writers {
		if l := &rl.writers[i]; l.b != nil {
			if err := rl.flush(ctx, l); err != nil {
				return err
			}
		}
	}
	if rl.rejected == 0 {
		return nil
	}
	return rl.flush(ctx, &rl.writers[0])
}

// flush builds a segment from the writer's buffered rows.
func (rl *rowLoader) flush(ctx context.Context, l *partitionWriter) error {
	if err := rl.begin(l); err != nil {
		return err
	}
	if err := rl.reserve(); err != nil {
		return err
	}
	b, name := l.b, rl.name(l)
	if rl.l.opt.reserve != nil {
		buffered, _ := rl.memory()
		b.SetGrow(func(bytes int64) error { return rl.l.opt.grow(buffered + bytes) })
	}
	b.SetRejected(rl.rejected, rl.errors)
	l.b, rl.rejected, rl.errors = nil, 0, nil
	l.part++
	if rl.l.skip(rl.i, name, 0) {
		return nil
	}
	file := path.Join(rl.l.opt.Dir, name)
	res, err := b.Write(ctx, rl.l.opt.FS, file)
	if err != nil {
		return err
	}
	return rl.l.built(ctx, rl.u, name, file, res)
}
