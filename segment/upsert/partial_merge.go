package upsert

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Merger merges incoming rows with their previous versions before they are appended. It implements
// partial upserts and multiple comparison columns. It is not safe for concurrent use.
type Merger struct {
	// Memory pays for the previous and the merged values. It may be nil.
	Memory     *resource.Account
	OnOverflow OverflowAction
	// Indivisible says that the caller cannot retry with fewer rows. Merge then reads only a few previous values at a
	// time, so that it reaches segment.MaxInheritedBytes before it exhausts Memory. The result is the same.
	Indivisible bool

	fields     []schema.Field
	strategies []schema.Strategy // merge strategy per field; "" keeps the incoming value
	at         struct{ keys, compare, deleted []int }
	keys       hasher
	values     []int64
	before     []priorRow
	// multiComparison is true if the table has multiple comparison columns. The index then simply lets the
	// last row of a key win, so the Merger must rewrite an out-of-order row as a copy of the key's
	// current version. late is true if the batch has such a row.
	multiComparison, late bool
	erased                []erasureFilter
	// void marks the previous versions that must not be merged because they are purged or about to
	// be.
	void []bool
	// rejected holds, by index in the batch, why rows have been replaced with their previous versions.
	rejected map[int]error
	// allowance is how many more bytes the rows may inherit. It is negative once they have inherited too much.
	allowance int64
}

// OverflowAction says what becomes of a row that overflows a sum, grows an array beyond segment.MaxMergedArrayBytes,
// or inherits more than segment.MaxInheritedBytes.
type OverflowAction uint8

const (
	// FailBatch makes Merge return the error. It is for rows that are not committed yet.
	FailBatch OverflowAction = iota
	// IgnoreLimits lets arrays and rows grow past their limits. It is for acknowledged writes, which were checked
	// before their commit. They cannot overflow a sum (see pb.DriftLimit).
	IgnoreLimits
	// RejectRow replaces the row with a copy of its previous version. It is for stream records. Dropping
	// the row is not possible, because a commit may have numbered it already.
	RejectRow
)

// ErrBatchTooLarge means that a batch of stream records must be split, or rejected if it is one record. If some rows
// cause this error, so does every batch that contains them, and a single row never does. Replicas therefore reject the
// same records, wherever their batches end and however much memory they have.
var ErrBatchTooLarge = errors.New("too many rows")

var (
	errManyOverflows = fmt.Errorf("%w overflow their partial upsert strategy", ErrBatchTooLarge)
	errInheritsMuch  = fmt.Errorf("%w inherit long values from their previous versions; the rows of one record can inherit at most %d MiB",
		ErrBatchTooLarge, segment.MaxInheritedBytes>>20)
)

const (
	// maxRemergedRows limits the product of a batch's rows and its rejected rows. Each rejected row repeats the merge,
	// which takes quadratic time.
	maxRemergedRows = 1 << 18
	// indivisibleReadRows is the number of strings or arrays that are read at once if Merger.Indivisible is set.
	indivisibleReadRows = 4
)

// erasureFilter identifies the rows of erased data subjects by one column.
type erasureFilter struct {
	field int
	is    func(column.Value) bool
	// The field's values in the previous versions that were read from segments, and in the batch's rows so far.
	was, merged *column.Vector
}

// priorRow locates the previous version of an incoming row, in the same batch or in a segment.
type priorRow struct {
	kind priorKind
	row  uint64 // the previous version's sequence number (inSegment) or batch index (inBatch)
	old  int    // for inSegment, its index among the rows read from segments
	late bool   // the incoming row is rejected or older than the previous version, whose values are kept
	// overflow says why a value could not be merged, or is nil. It names the first such column.
	overflow error
	// inherited is the size of the strings and arrays that the row has taken from the previous version so far.
	inherited int64
}

type priorKind uint8

const (
	noPrior priorKind = iota
	inBatch
	inSegment
)

// NewMerger returns a merger for t, or nil if its rows need no merging.
func NewMerger(t *schema.Table) *Merger {
	if !t.MergesRows() {
		return nil
	}
	u := t.Config.Upsert
	m := &Merger{fields: t.Schema.Fields, strategies: t.MergedBy(), multiComparison: len(u.Comparisons) > 0}
	for i := range m.fields {
		switch name := m.fields[i].Name; {
		case u.ComparedBy(name):
			m.at.compare = append(m.at.compare, i)
		case name == u.Deleted:
			m.at.deleted = []int{i}
		}
	}
	for _, name := range t.Schema.PrimaryKey {
		m.at.keys = append(m.at.keys, t.Schema.Index(name))
	}
	return m
}

// Erased registers a predicate that identifies erased rows by their value in field. New rows never
// inherit values from such rows. Erased data thus cannot propagate, and replicas agree whether or
// not they have already purged the rows.
func (m *Merger) Erased(field int, is func(column.Value) bool) {
	m.erased = append(m.erased, erasureFilter{field: field, is: is})
}

// Merge merges rows with their previous versions. x must have indexed all earlier rows, so that the
// batch starts at x.Next(). Every row can inherit a long value, so Merge calls sqlerr.Abort if
// m.Memory is exhausted. It does not change x, and the caller may retry with fewer rows.
// Other goroutines may read x meanwhile, but must not advance it.
func (m *Merger) Merge(x *Index, rows column.Batch) (column.Batch, error) {
	m.rejected = map[int]error{}
	for {
		out, old, err := m.mergeOnce(x, rows)
		i := slices.IndexFunc(m.before, func(r priorRow) bool { return r.overflow != nil })
		switch {
		case err != nil || i < 0:
			return out, err
		case m.OnOverflow == FailBatch:
			return rows, m.before[i].overflow
		case len(m.rejected)*rows.N > maxRemergedRows:
			return rows, errManyOverflows
		}
		// Later rows of the key must be merged again.
		if rows, err = m.reject(x, rows, old, i); err != nil {
			return rows, err
		}
	}
}

// reject makes the next call of mergeOnce replace row i with its previous version. With a single comparison column,
// the returned rows already have that version's value, because the value decides which of the later rows win.
func (m *Merger) reject(x *Index, rows column.Batch, old []uint64, i int) (column.Batch, error) {
	m.rejected[i], m.before[i].late = m.before[i].overflow, true
	if m.multiComparison || len(m.at.compare) == 0 {
		return rows, nil
	}
	c := m.at.compare[0]
	was, err := m.read(x, old, m.fields[c])
	if err != nil {
		return rows, err
	}
	rows.Cols = slices.Clone(rows.Cols)
	rows.Cols[c] = m.column(c, rows.Cols[c], was)
	return rows, nil
}

// mergeOnce returns the merged rows, and the sequence numbers of their previous versions in segments. The rows are
// valid only if none has overflowed.
func (m *Merger) mergeOnce(x *Index, rows column.Batch) (column.Batch, []uint64, error) {
	defer func() { // an idle merger must not keep long values
		for k := range m.erased {
			m.erased[k].was, m.erased[k].merged = nil, nil
		}
	}()
	allowance := int64(math.MaxInt64)
	if m.OnOverflow == RejectRow && rows.N > 1 {
		allowance = segment.MaxInheritedBytes
	}
	m.allowance = allowance
	old, err := m.lookUp(x, &rows)
	if err == nil && m.allowance < 0 {
		err = errInheritsMuch
	}
	// lookUp has merged the fields that identify erased rows. They must count only once, because replicas learn
	// of an erasure at different times.
	m.allowance = allowance
	if err != nil || !slices.ContainsFunc(m.before, func(r priorRow) bool { return r.kind != noPrior }) {
		return rows, old, err
	}
	out := column.Batch{N: rows.N, Cols: slices.Clone(rows.Cols)}
	for i, how := range m.strategies {
		if !m.late && len(m.rejected) == 0 && overwrites(how, rows.Cols[i].HasNulls()) {
			continue
		}
		was, err := m.readInherited(x, old, i, rows.Cols[i])
		if err != nil {
			return rows, old, err
		}
		out.Cols[i] = m.column(i, rows.Cols[i], was)
	}
	if m.allowance < 0 {
		return rows, old, errInheritsMuch
	}
	return out, old, nil
}

// lookUp calls find or findMultiComparison under the index's lock. Merging the values must not hold that lock: it can
// take seconds, and both queries and the server's reconcile loop would wait.
func (m *Merger) lookUp(x *Index, rows *column.Batch) ([]uint64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.err != nil:
		return nil, x.err
	case m.multiComparison:
		return m.findMultiComparison(x, rows)
	}
	return m.find(x, rows)
}

// Overflows lists, in ascending order, the rows of the last merged batch that RejectRow has replaced.
func (m *Merger) Overflows() iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		for _, i := range slices.Sorted(maps.Keys(m.rejected)) {
			if !yield(i, m.rejected[i]) {
				return
			}
		}
	}
}

// column merges one column.
func (m *Merger) column(field int, fresh, was *column.Vector) *column.Vector {
	out := column.NewCharged(m.Memory, fresh.Type, fresh.N)
	for k := range fresh.N {
		r, allowance := &m.before[k], m.allowance
		err := m.appendMerged(out, field, fresh.Value(k), was)
		// A late row only repeats the previous version.
		if r.inherited += allowance - m.allowance; err == nil && !r.late && m.OnOverflow != IgnoreLimits {
			err = segment.CheckInherited(r.inherited)
		}
		r.overflow = cmp.Or(r.overflow, err)
	}
	return out
}

// appendMerged appends the merged value of the batch's next row to out, which holds those of the earlier rows.
// If the value would overflow, it appends the previous value and returns the reason.
func (m *Merger) appendMerged(out *column.Vector, field int, fresh column.Value, was *column.Vector) error {
	var old column.Value
	r, how := &m.before[out.N], m.strategies[field]
	switch {
	case !m.inherits(r, how, fresh.Null):
		out.Append(fresh)
		return nil
	case r.kind == inBatch:
		old = out.Value(int(r.row))
	default:
		old = was.Value(r.old)
	}
	if m.allowance -= old.VariableBytes(); m.allowance < 0 { // mergeOnce discards the rows
		out.Append(fresh)
		return nil
	}
	if m.OnOverflow == FailBatch && old.List != nil && fresh.List != nil && (how == schema.Append || how == schema.Union) {
		// Any number of statements can merge their uncommitted rows at once.
		const elementBytes = 32 // two copies, and the sort order of UNION
		out.AbortIfCanceled()
		defer out.ReserveScratch(elementBytes * (old.List.N + fresh.List.N))()
	}
	merged, err := r.merged(&m.fields[field], how, old, fresh)
	if err == nil && m.OnOverflow != IgnoreLimits {
		err = segment.CheckMerged(&m.fields[field], how, old, merged)
	}
	if err != nil {
		out.Append(old)
		return err
	}
	out.Append(merged)
	return nil
}

// inherits reports whether a merged value depends on the row's previous version.
func (m *Merger) inherits(r *priorRow, how schema.Strategy, isNull bool) bool {
	if r.kind == noPrior || r.kind == inSegment && m.void[r.old] {
		return false
	}
	return r.late || !overwrites(how, isNull)
}

// overwrites reports whether a strategy ignores the previous value.
func overwrites(how schema.Strategy, isNull bool) bool {
	return how == "" || how == schema.ForceOverwrite || how == schema.Overwrite && !isNull
}

// dropVoidPrior makes row i inherit nothing if its previous version is erased or purged. That includes a version in
// the same batch, or the result would depend on where batches end. mergeErasedFields must have seen all earlier rows.
func (m *Merger) dropVoidPrior(i int) {
	r := &m.before[i]
	isErased := func(e erasureFilter) bool { return e.is(e.merged.Value(int(r.row))) }
	if r.kind == inSegment && m.void[r.old] || r.kind == inBatch && slices.ContainsFunc(m.erased, isErased) {
		*r = priorRow{}
	}
}

// mergeErasedFields merges the fields of row i that identify erased rows, once its previous version is final.
func (m *Merger) mergeErasedFields(rows *column.Batch, i int) {
	for _, e := range m.erased {
		_ = m.appendMerged(e.merged, e.field, rows.Cols[e.field].Value(i), e.was) // Merger.column reports it
	}
}

func (r *priorRow) merged(f *schema.Field, how schema.Strategy, old, fresh column.Value) (column.Value, error) {
	if r.late {
		return old, nil
	}
	return segment.MergeValues(f, how, old, fresh)
}

// find stores the location of each incoming row's previous version in m.before. It returns the
// sequence numbers of the previous versions that must be read from segments.
func (m *Merger) find(x *Index, rows *column.Batch) (old []uint64, err error) {
	m.keys.reset(rows.N, x.rule.Seed)
	for _, c := range m.at.keys {
		m.keys.column(rows.Cols[c])
	}
	m.values = m.values[:0]
	for _, c := range m.at.compare {
		m.values = ordered(rows.Cols[c], m.values)
	}
	b := &batch{keys: m.keys, values: m.values}
	for i := range uint64(rows.N) {
		b.seqs = append(b.seqs, x.next+i)
	}
	if x.rule.Compare != 0 {
		if err := x.compare(b); err != nil {
			return nil, err
		}
	}
	// latest maps each key to its current version within the batch.
	latest, watermark := map[hash]int{}, x.watermark.clone()
	m.before = m.before[:0]
	truncated := false
	for i := range rows.N {
		if x.rule.expires() { // advance the local copy of the TTL watermark exactly as the index will
			watermark.add(b.seqs[i], at(m.values, i))
		}
		h, deletes := m.keys.at(i), m.deletes(rows, i)
		if deletes && x.isTruncate(h) {
			clear(latest)
			truncated, m.before = true, append(m.before, priorRow{})
			continue
		}
		prior, late, value := priorRow{}, false, int64(nullValue)
		if j, ok := latest[h]; ok {
			prior = priorRow{kind: inBatch, row: uint64(j)}
			value = at(m.values, j)
		} else if r := x.keys.find(h); !truncated && r.found && r.row() >= x.begin {
			prior = priorRow{kind: inSegment, row: r.row()}
			if x.rule.Compare != 0 {
				value = x.values.of(b, i, r.row())
			}
		}
		gone := m.isTombstone(x, rows, prior)
		if x.rule.Compare != 0 {
			if value < x.rule.oldest(watermark.value, gone) {
				prior = priorRow{} // expired by TTL
			}
			late = prior.kind != noPrior && m.values[i] < value && !(deletes && m.values[i] == nullValue)
		}
		if late || gone || deletes {
			prior = priorRow{}
		}
		if !late {
			latest[h] = i
		}
		if prior.kind == inSegment {
			old = append(old, prior.row)
		}
		prior.late = m.rejected[i] != nil
		m.before = append(m.before, prior)
	}
	if old, err = m.prepareFetch(x, old); err != nil || len(m.erased) == 0 {
		return old, err
	}
	for i := range rows.N {
		m.dropVoidPrior(i)
		m.mergeErasedFields(rows, i)
	}
	return old, nil
}

func at(values []int64, i int) int64 {
	if len(values) == 0 {
		return nullValue
	}
	return values[i]
}

// isTombstone reports whether the previous version deleted its key.
func (m *Merger) isTombstone(x *Index, rows *column.Batch, r priorRow) bool {
	switch r.kind {
	case inSegment:
		return x.dead.has(r.row)
	case inBatch:
		return m.deletes(rows, int(r.row))
	}
	return false
}

func (m *Merger) deletes(rows *column.Batch, i int) bool {
	for _, c := range m.at.deleted {
		if v := rows.Cols[c].Value(i); !v.Null && v.I != 0 {
			return true
		}
	}
	return false
}

// prepareFetch sorts and deduplicates old, the sequence numbers of the previous versions to read
// from segments, and stores each version's position in priorRow.old. It flags the versions that
// match an erasure predicate in m.void, so that no row inherits their values.
func (m *Merger) prepareFetch(x *Index, old []uint64) ([]uint64, error) {
	slices.Sort(old)
	old = slices.Compact(old)
	for i := range m.before {
		if r := &m.before[i]; r.kind == inSegment {
			r.old, _ = slices.BinarySearch(old, r.row)
		}
	}
	m.void = append(m.void[:0], make([]bool, len(old))...)
	for k := range m.erased {
		e := &m.erased[k]
		was, err := m.read(x, old, m.fields[e.field])
		if err != nil {
			return nil, err
		}
		e.was, e.merged = was, column.NewCharged(m.Memory, was.Type, len(m.before))
		for i := range old {
			m.void[i] = m.void[i] || e.is(was.Value(i))
		}
	}
	return old, nil
}

// read returns the values of column f for the rows with the sequence numbers in old. It flags purged
// rows in m.void, so that they are not merged.
func (m *Merger) read(x *Index, old []uint64, f schema.Field) (*column.Vector, error) {
	return readField(m.Memory, x.find, old, f, m.void)
}

// readInherited is like read, but returns NULL for the values that no row inherits. It stops as soon as the other
// values exceed the allowance, because appendMerged would count each of them at least once.
func (m *Merger) readInherited(x *Index, old []uint64, field int, fresh *column.Vector) (*column.Vector, error) {
	f, needed := m.fields[field], make([]bool, len(old))
	if kind := f.Type.Kind(); kind != schema.KindBytes && kind != schema.KindList {
		return m.read(x, old, f)
	}
	for k := range m.before {
		if r := &m.before[k]; r.kind == inSegment && m.inherits(r, m.strategies[field], fresh.IsNull(k)) {
			needed[r.old] = true
		}
	}
	var seqs []uint64
	var positions []int // of seqs in old
	for i, seq := range old {
		if needed[i] {
			seqs, positions = append(seqs, seq), append(positions, i)
		}
	}
	step := len(seqs)
	if m.Indivisible {
		step = indivisibleReadRows
	}
	out, left := column.NewCharged(m.Memory, f.Type, len(old)), m.allowance
	padTo := func(n int) {
		for out.N < n {
			out.AppendNull()
		}
	}
	err := visitField(m.Memory, x.find, seqs, f, step, func(i int, v column.Value, purged bool) error {
		if left -= v.VariableBytes(); left < 0 {
			return errInheritsMuch
		}
		padTo(positions[i])
		m.void[out.N] = purged
		out.Append(v)
		return nil
	})
	padTo(len(old))
	return out, err
}

// readField returns the values of column f for the rows with the ascending sequence numbers in old. A
// row that has been purged from its segment reads as NULL and is flagged in purged.
func readField(memory *resource.Account, find Find, old []uint64, f schema.Field, purged []bool) (*column.Vector, error) {
	out := column.NewCharged(memory, f.Type, len(old))
	err := visitField(memory, find, old, f, len(old), func(i int, v column.Value, isPurged bool) error {
		purged[i] = purged[i] || isPurged
		out.Append(v)
		return nil
	})
	return out, err
}

// visitField visits the values of column f for the rows with the given ascending sequence numbers. It reads at most
// step values at a time. A value is valid only during its visit, and is NULL if its row has been purged.
func visitField(
	memory *resource.Account, find Find, rows []uint64, f schema.Field, step int, visit func(i int, v column.Value, purged bool) error,
) error {
	var part column.Vector
	part.ChargeTo(memory)
	for at := 0; at < len(rows); {
		seg := find(rows[at])
		if seg == nil {
			return fmt.Errorf("could not read the previous version of an upserted row: row %d is not in any segment", rows[at])
		}
		n, err := gather(seg, rows[at:min(at+step, len(rows))], f, &part)
		if err == nil && n == 0 {
			err = visit(at, column.NullValue(f.Type), true)
		}
		for i := 0; i < n && err == nil; i++ {
			err = visit(at+i, part.Value(i), false)
		}
		if err != nil {
			return err
		}
		at += max(n, 1)
	}
	return nil
}

// gather reads field f of the given rows from seg into dst. It stops at the first row that seg does
// not contain, and returns the number of rows read. It releases seg, also if it aborts.
func gather(seg segment.Segment, rows []uint64, f schema.Field, dst *column.Vector) (n int, err error) {
	defer seg.Release()
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return 0, err
	}
	var docs []uint32
	for _, row := range rows {
		doc, there, err := r.locate(row)
		if err != nil {
			return 0, err
		}
		if !there {
			break
		}
		docs = append(docs, doc)
	}
	c, err := seg.Column(f.ID)
	if n = len(docs); err != nil || n == 0 {
		return 0, err
	}
	dst.Reset(f.Type)
	if c == nil { // the segment predates the column
		for range n {
			dst.AppendNull()
		}
		return n, nil
	}
	if err := c.Gather(docs, dst); err != nil || dst.Type == f.Type {
		return n, err
	}
	wider, err := segment.Widen(dst, f.Type) // the segment predates an ALTER COLUMN TYPE
	if err != nil {
		return 0, err
	}
	*dst = *wider
	return n, nil
}
