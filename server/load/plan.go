package load

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// rowGroupSlice is the row range [from, to) of a Parquet row group.
type rowGroupSlice struct {
	input    int // index in the inputs
	group    int
	from, to int64
}

// unit is one worker task: either Parquet row group slices that form one segment, or whole files
// that are read by row into one or more segments.
type unit struct {
	name      string
	rowGroups []rowGroupSlice
	files     []int // files to read row by row, as indexes into planner.inputs
	rows      int64 // number of input rows; 0 if unknown
	bytes     int64 // input size
}

// unitBytes is the target input size of a work unit whose files are read row by row.
const unitBytes = 256 << 20

// planner divides the input files of a load into work units, each of which one worker processes.
type planner struct {
	opt    *Options
	inputs []file.Input
	units  []unit
	rows   []int64 // row count of each Parquet input
}

// plan divides the input files into work units, which the returned planner lists in input order.
func plan(ctx context.Context, opt *Options, inputs []file.Input) (*planner, error) {
	p := &planner{opt: opt, inputs: inputs, rows: make([]int64, len(inputs))}
	for i := 0; i < len(inputs); {
		j := i
		for j < len(inputs) && p.byColumns(inputs[j]) == p.byColumns(inputs[i]) {
			j++
		}
		if p.byColumns(inputs[i]) {
			if err := p.parquet(ctx, i, j); err != nil {
				return nil, err
			}
		} else {
			p.groupFiles(i, j)
		}
		i = j
	}
	seen := map[string]bool{}
	for i := range p.units {
		u := &p.units[i]
		u.name = p.name(u)
		if seen[u.name] {
			return nil, fmt.Errorf("input %v is listed twice", u.inputs(inputs)[0].Path)
		}
		seen[u.name] = true
	}
	return p, nil
}

// byColumns reports whether an input can use the columnar Parquet fast path. Transforms, filters
// and partitioning require reading by row.
func (p *planner) byColumns(in file.Input) bool {
	return in.Format == file.Parquet && p.opt.Name == "" && !transform.ChangesFiles(p.opt.Table) && !p.opt.partitioning().divides() &&
		!file.NeedsRecords(p.opt.Table.Schema)
}

// groupFiles packs inputs [from, to) into units of about unitBytes.
func (p *planner) groupFiles(from, to int) {
	u := unit{}
	for i := from; i < to; i++ {
		u.files = append(u.files, i)
		u.bytes += p.inputs[i].Bytes
		if u.bytes >= unitBytes || i == to-1 {
			p.units = append(p.units, u)
			u = unit{}
		}
	}
}

// parquet divides the row groups of inputs [from, to) evenly among as few segments as possible.
func (p *planner) parquet(ctx context.Context, from, to int) error {
	groups, err := p.groups(ctx, from, to)
	if err != nil {
		return err
	}
	var all []rowGroupSlice
	var total int64
	for i, list := range groups {
		for g, n := range list {
			all = append(all, rowGroupSlice{input: from + i, group: g, to: n})
			p.rows[from+i] += n
			total += n
		}
	}
	if total == 0 {
		return nil
	}
	p.balance(all, total)
	return nil
}

// maxConcurrentFooterReads limits concurrent reads of Parquet footers.
const maxConcurrentFooterReads = 16

// groups returns the row group sizes of the Parquet inputs [from, to).
func (p *planner) groups(ctx context.Context, from, to int) ([][]int64, error) {
	out := make([][]int64, to-from)
	g, ctx := safego.NewGroup(ctx)
	g.SetLimit(maxConcurrentFooterReads)
	for i := range out {
		g.Start(func() error {
			f, err := file.OpenParquet(ctx, p.inputs[from+i], p.opt.Table.Schema, p.opt.File)
			if err != nil {
				return err
			}
			out[i] = f.Groups()
			return f.Close()
		})
	}
	return out, g.Wait()
}

// balance splits the row groups into the fewest evenly sized units that respect RowsPerSegment.
func (p *planner) balance(all []rowGroupSlice, total int64) {
	limit, before := int64(p.opt.RowsPerSegment), len(p.units)
	n := (total + limit - 1) / limit
	// Small row groups stay whole if possible, because each unit decodes the row groups that it shares.
	p.splitIntoUnits(all, total, n, limit/8)
	if int64(len(p.units)-before) > n {
		// Split row groups rather than add a segment. With n+1 segments on n servers, one server would scan twice as much.
		p.units = p.units[:before]
		p.splitIntoUnits(all, total, n, 0)
	}
}

// splitIntoUnits divides the row groups into about n work units of equal size. Unit k ends as near as
// possible to k/n of the rows. Row groups of up to maxWhole rows are not split, which can add units.
func (p *planner) splitIntoUnits(all []rowGroupSlice, total, n, maxWhole int64) {
	limit := int64(p.opt.RowsPerSegment)
	u, done, k := unit{}, int64(0), int64(1)
	flush := func() {
		if u.rows > 0 {
			p.units = append(p.units, u)
			k++
		}
		u = unit{}
	}
	add := func(c rowGroupSlice) {
		u.rowGroups = append(u.rowGroups, c)
		u.rows += c.to - c.from
		u.bytes += p.estimateBytes(c)
		done += c.to - c.from
	}
	end := func() int64 { return (total*min(k, n) + n - 1) / n }
	for _, c := range all {
		rows := c.to - c.from
		if rows == 0 {
			continue
		}
		if rows <= maxWhole {
			if u.rows+rows > limit || done+rows/2 > end() {
				flush()
			}
			add(c)
			continue
		}
		for c.from < c.to {
			part := c
			part.to = min(c.to, c.from+max(1, min(end()-done, limit-u.rows)))
			add(part)
			c.from = part.to
			if done >= end() || u.rows == limit {
				flush()
			}
		}
	}
	flush()
}

// estimateBytes estimates the input bytes of a slice from its row count.
func (p *planner) estimateBytes(c rowGroupSlice) int64 {
	return int64(float64(p.inputs[c.input].Bytes) * float64(c.to-c.from) / float64(p.rows[c.input]))
}

// name derives a deterministic name from the unit's inputs.
func (p *planner) name(u *unit) string {
	h := xxhash.New()
	write := func(format string, args ...any) { fmt.Fprintf(h, format, args...) } // hash writes cannot fail
	note := func(i int) {
		in := &p.inputs[i]
		write("%q %d %q;", in.Path, in.Bytes, in.Version)
	}
	last := -1
	for _, c := range u.rowGroups {
		if c.input != last {
			note(c.input)
			last = c.input
		}
		write("%d:%d-%d;", c.group, c.from, c.to)
	}
	for _, i := range u.files {
		note(i)
	}
	if len(u.files) > 0 {
		write("%d", p.opt.RowsPerSegment)
	}
	if by := p.opt.partitioning(); by.divides() {
		write(";%d %d %d", by.column, by.Function, by.Count)
	}
	load := ""
	if p.opt.Load != "" {
		load = p.opt.Load + "_"
	}
	return fmt.Sprintf("%s_load_%s%016x", p.opt.Table.Name, load, h.Sum64())
}

// inputs returns the files of a unit.
func (u *unit) inputs(all []file.Input) []file.Input {
	var out []file.Input
	last := -1
	for _, c := range u.rowGroups {
		if c.input != last {
			out = append(out, all[c.input])
			last = c.input
		}
	}
	for _, i := range u.files {
		out = append(out, all[i])
	}
	return out
}

// check validates the options and applies defaults.
func (o *Options) check() error {
	if o.Table == nil || o.Table.Schema == nil {
		return errors.New("cannot start the load: no table was specified")
	}
	if o.Dir == "" {
		return errors.New("cannot start the load: no segment directory was specified")
	}
	if o.Name != "" {
		o.RowsPerSegment = math.MaxInt32
	}
	if cfg := o.Table.Config; o.RowsPerSegment == 0 && cfg != nil {
		o.RowsPerSegment = cfg.Tasks[schema.TaskLoadFiles].Int("maxNumRecordsPerSegment", 0)
	}
	if o.RowsPerSegment == 0 {
		o.RowsPerSegment = DefaultRowsPerSegment
	}
	if o.RowsPerSegment < 0 {
		return fmt.Errorf("invalid number of rows per segment: %d", o.RowsPerSegment)
	}
	o.File = transform.FileOptions(o.Table, o.File)
	return nil
}
