package feed

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// omission describes a row whose change event lacks the values that did not change.
type omission struct {
	row   int
	event *changeEvent
	// keyChange is true if the event is the second half of a primary key change. The preceding row of the
	// part then deletes the old key.
	keyChange bool
}

// version is a row of the table. The zero value means that the key has no row.
type version struct {
	rows *column.Batch
	row  int
}

// restoreOmitted fills in the unchanged column values that change events omit. It takes them from
// the key's previous row version, in the micro-batch or in the table.
func (f *feeder) restoreOmitted(mb *microBatch) (err error) {
	if !mb.omitsValues() {
		return nil
	}
	r := restorer{f: f}
	if r.current, err = f.previousVersions(mb, f.keysToRestore(mb)); err != nil {
		return err
	}
	for _, p := range mb.parts {
		mb.rejected.Add(r.restore(p))
	}
	if e := r.lost; e != nil {
		reason := fmt.Sprintf("the key change at offset %s of partition %d omits values that the table cannot restore, so that row may be missing or outdated; "+
			"resume the table and take an incremental snapshot, and set REPLICA IDENTITY FULL on the source table to prevent this",
			e.format(e.offset), e.lane.progress.Partition)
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

// restorer processes the change events of a micro-batch in order. It tracks the latest version of
// each key in order to fill in omitted values.
type restorer struct {
	f       *feeder
	current map[string]version // latest row version, by encoded primary key
	deleted version            // the row version that the previous change event deleted, if any
	lost    *changeEvent       // the first key change whose values are missing
}

// restore replaces the rows of p with complete rows, and returns the events that it had to reject.
func (r *restorer) restore(p *feedPart) (rejected writelog.RejectedRecords) {
	if p.rows == nil {
		return rejected
	}
	keys, out, omissions := rowblock.KeyColumns(r.f.table, p.rows), p.rows.EmptyLike(p.n), p.omissions
	for row := range p.n {
		var o omission
		var omitted []int
		if len(omissions) > 0 && omissions[0].row == row {
			o, omitted, omissions = omissions[0], omissions[0].event.Unchanged, omissions[1:]
		}
		key := encodeKey(keys, row)
		previous := r.current[key]
		changesKey := len(omitted) > 0 && (o.event.Op == ingest.ChangeInsert || o.event.order.changesKey)
		if o.keyChange {
			previous = r.deleted
		} else if changesKey { // the new key may still have a row whose delete was lost
			previous = version{}
		}
		if r.deleted = (version{}); len(omitted) > 0 && previous.rows == nil {
			if o.keyChange || o.event.mayChangeKey(r.f.table.Config.Stream.Kind) {
				r.lost = cmp.Or(r.lost, o.event)
			}
			if changesKey || !o.event.resent { // a resent update finds no row if a later event has deleted it
				rejected.Add(o.event.rejected)
				o.event.lane.progress.RecordRejected(o.event.rejected)
			}
			continue
		}
		for i, v := range out.Cols {
			if slices.Contains(omitted, i) {
				v.AppendFrom(previous.rows.Cols[i], previous.row)
			} else {
				v.AppendFrom(p.rows.Cols[i], row)
			}
		}
		r.current[key] = version{out, out.N}
		if out.N++; r.f.rules.deletes(p.rows, row) {
			r.current[key], r.deleted = version{}, previous
		}
	}
	if p.rows, p.n = out, out.N; out.N == 0 {
		p.rows = nil
	}
	return rejected
}
