package feed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// omission describes a row whose change event lacks the values that did not change.
type omission struct {
	row   int
	event *changeEvent
	// keyChange is true if the event is the second half of a primary key change. The preceding row of the
	// part then deletes the old key.
	keyChange bool
}

// version is a row of a micro-batch, or the row that its key had before. It refers to omitted values instead of
// copying them, because any number of small events can inherit the same long value.
type version struct {
	rows *column.Batch // nil if the version precedes the micro-batch
	row  int
	// stored is the version before the micro-batch that this one is, or from which its omitted values descend.
	stored *storedVersion

	omission
	sources []*version // for each omitted column, the version that has its value
	// skipped is true if the row is not written, because it is rejected or no query could see it.
	skipped bool
}

// sourceOf returns the version that has the value of a column of v.
func (v *version) sourceOf(col int) *version {
	if v.event != nil {
		if i := slices.Index(v.event.Unchanged, col); i >= 0 {
			return v.sources[i]
		}
	}
	return v
}

// needsStored reports whether writing v takes values from v.stored.
func (v *version) needsStored() bool {
	return !v.skipped && slices.ContainsFunc(v.sources, func(source *version) bool { return source.rows == nil })
}

// restoreOmitted fills in the unchanged column values that change events omit. It takes them from
// the key's previous row version, in the micro-batch or in the table. The complete rows can be far larger than the
// events, so it stages them whenever they fill the buffer. They still belong to the same commit.
func (f *feeder) restoreOmitted(mb *microBatch) (err error) {
	if !mb.omitsValues() {
		return nil
	}
	if !f.sharesBuffer.Load() {
		defer f.leaveBuffer()
	}
	r := restorer{mb: mb, current: map[string]*version{}}
	if r.stored, err = f.findStoredVersions(mb, f.keysToRestore(mb), mb.omittedColumns()); err != nil {
		return err
	}
	for key, v := range r.stored.byKey {
		if v.exists {
			r.current[key] = &version{stored: v}
		}
	}
	parts := mb.parts
	for _, p := range parts {
		r.resolve(p)
	}
	mb.parts, mb.bytes = nil, 0
	for _, p := range parts {
		if err := r.write(p); err != nil {
			return err
		}
	}
	if e := r.lost; e != nil {
		reason := fmt.Sprintf("the key change at offset %s of partition %d omits values that the table cannot restore, so that row may be missing or outdated; "+
			"call POST /tables/%s/resumeConsumption?force=true and take an incremental snapshot, and set REPLICA IDENTITY FULL on the source table to prevent this",
			e.format(e.offset), e.lane.progress.Partition, f.table.Name)
		pause := &pb.PauseTable{TableId: f.table.ID, Paused: true, Code: clusterstate.TableValuesMissing, Reason: reason}
		mb.pause = &pb.Command{Body: &pb.Command_PauseTable{PauseTable: pause}}
	}
	return nil
}

// keysToRestore returns the primary keys whose stored rows may be needed to fill in the values that
// the change events of mb omit.
func (f *feeder) keysToRestore(mb *microBatch) *column.Batch {
	var wanted feedPart
	for _, p := range mb.parts {
		for _, o := range p.omissions {
			keys := rowblock.KeyColumns(f.table, p.rows)
			if wanted.appendRow(keys, o.row); o.keyChange {
				wanted.appendRow(keys, o.row-1)
			}
		}
	}
	return wanted.rows
}

// omittedColumns returns the columns that any change event of mb omits.
func (mb *microBatch) omittedColumns() []int {
	columns := map[int]bool{}
	for _, p := range mb.parts {
		for _, o := range p.omissions {
			for _, col := range o.event.Unchanged {
				columns[col] = true
			}
		}
	}
	return slices.Collect(maps.Keys(columns))
}

// lastRowWins reports whether the last row of a key in a commit hides the earlier ones from every query. It never
// does in a temporal table, where HISTORY … WITH SHADOWED returns them.
func lastRowWins(t *schema.Table) bool {
	return t.Temporal() == nil && t.Config.Upsert.Compare == "" && !t.MergesRows()
}

// restorer makes two passes over the change events of a micro-batch, in order. The first finds the source of each
// omitted value, and the second writes the complete rows.
type restorer struct {
	mb      *microBatch
	stored  *storedVersions
	current map[string]*version // latest row version, by encoded primary key; nil if the key has no row
	deleted *version            // the row version that the previous change event deleted, if any
	partial []*version          // the rows with omitted values that are not written yet
	lost    *changeEvent        // the first key change whose values are missing
}

// resolve adds the rows of p that omit values to r.partial.
func (r *restorer) resolve(p *feedPart) {
	if p.rows == nil {
		return
	}
	f := r.mb.f
	keys, omissions, hidesEarlier := rowblock.KeyColumns(f.table, p.rows), p.omissions, lastRowWins(f.table)
	for row := range p.n {
		v, key := &version{rows: p.rows, row: row}, encodeKey(keys, row)
		previous, deleted := r.current[key], r.deleted
		if r.deleted = nil; len(omissions) > 0 && omissions[0].row == row {
			v.omission, omissions, r.partial = omissions[0], omissions[1:], append(r.partial, v)
			if v.keyChange {
				previous = deleted
			} else if v.changesKey() { // the new key may still have a row whose delete was lost
				previous = nil
			}
			if previous == nil {
				r.reject(v)
				continue
			}
			v.stored = previous.stored
			for _, col := range v.event.Unchanged {
				v.sources = append(v.sources, previous.sourceOf(col))
			}
		}
		// Frequent updates of a counter next to a long document then cost one copy of the document in each commit.
		if replaced := r.current[key]; replaced != nil && hidesEarlier {
			replaced.skipped = replaced.event != nil
		}
		if r.current[key] = v; f.rules.deletes(p.rows, row) {
			r.current[key], r.deleted = nil, previous
		}
	}
}

func (o omission) changesKey() bool {
	return o.event.Op == ingest.ChangeInsert || o.event.order.changesKey
}

// reject skips a row that has no previous version to take its omitted values from.
func (r *restorer) reject(v *version) {
	e := v.event
	if v.skipped = true; v.keyChange || e.mayChangeKey(r.mb.f.table.Config.Stream.Kind) {
		r.lost = cmp.Or(r.lost, e)
	}
	if v.changesKey() || !e.resent { // a resent update finds no row if a later event has deleted it
		r.mb.rejected.Add(e.rejected)
		e.lane.progress.RecordRejected(e.rejected)
	}
}

// write adds the complete rows of p to the micro-batch.
func (r *restorer) write(p *feedPart) error {
	if len(p.omissions) == 0 {
		return r.keep(p)
	}
	out, omissions := &feedPart{}, p.omissions
	for row := range p.n {
		if len(omissions) == 0 || omissions[0].row != row {
			out.appendRow(p.rows, row)
		} else {
			if err := r.writePartial(out); err != nil {
				return err
			}
			omissions = omissions[1:]
		}
		if r.mb.f.fillsBuffer(r.mb.bytes + out.size()) {
			if err := r.keep(out); err != nil {
				return err
			}
			out = &feedPart{}
		}
	}
	return r.keep(out)
}

// writePartial removes the first row of r.partial, and appends it to out with its omitted values.
func (r *restorer) writePartial(out *feedPart) error {
	v := r.partial[0]
	if v.needsStored() && v.stored.exists && !v.stored.isLoaded() {
		if err := r.stored.load(r.upcomingStored); err != nil {
			return err
		}
	}
	if v.needsStored() && !v.stored.exists { // a SQL statement has just deleted or erased the row
		r.reject(v)
	}
	if r.partial = r.partial[1:]; v.skipped {
		return nil
	}
	if out.rows == nil {
		out.rows = v.rows.EmptyLike(0)
	}
	for col, values := range out.rows.Cols {
		if source := v.sourceOf(col); source.rows != nil {
			values.AppendFrom(source.rows.Cols[col], source.row)
		} else {
			values.AppendFrom(r.stored.values[col], source.stored.row)
		}
	}
	out.rows.N++
	out.n++
	return nil
}

// upcomingStored yields the stored versions in the order in which the remaining rows need them.
func (r *restorer) upcomingStored(yield func(*storedVersion) bool) {
	for _, v := range r.partial {
		if v.needsStored() && v.stored.exists && !yield(v.stored) {
			return
		}
	}
}

// keep adds complete rows to the micro-batch, and stages its rows if they fill the buffer.
func (r *restorer) keep(p *feedPart) error {
	mb := r.mb
	if mb.parts, mb.bytes = append(mb.parts, p), mb.bytes+p.size(); mb.f.fillsBuffer(mb.bytes) {
		return mb.stageParts()
	}
	return nil
}
