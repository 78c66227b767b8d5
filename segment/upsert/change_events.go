package upsert

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Changes describes a batch of rows that were decoded from change events.
type Changes struct {
	// Omissions has an entry, by row, for each row whose event omits values.
	Omissions map[int]Omission
	// SolePartition is true if the change stream has only one partition, which therefore receives
	// every change of the source table in order. TRUNCATE events, and primary key changes that omit
	// values, can be applied only in that case.
	SolePartition bool
}

// Omission lists the columns that a change event left out because they were unchanged. The new row
// inherits them from the key's previous row.
type Omission struct {
	Columns []int
	// Insert is true for an insert event. An insert omits values only if it is the second half of
	// a primary key change, which the source sends as a delete followed by an insert.
	Insert bool
}

// Rejection is a row that could not be merged.
type Rejection struct {
	Row    int
	Reason string
}

// changeBatch is the state of one call of MergeChanges.
type changeBatch struct {
	Changes
	columns  []int // columns that at least one row omits
	rejected []Rejection
}

func (c *changeBatch) omits(col int) bool { return slices.Contains(c.columns, col) }

// MergeChanges is Merge for change events. It restores omitted values, and removes the rows that it
// rejects from the result. Rejections are in order of their rows.
func (m *Merger) MergeChanges(x *Index, rows column.Batch, changes Changes) (column.Batch, []Rejection, error) {
	if !m.partial && !m.multiComparison && len(changes.Omissions) == 0 && (changes.SolePartition || !m.hasNullKey(&rows)) {
		return rows, nil, nil
	}
	m.changes = changeBatch{Changes: changes}
	defer func() { m.changes = changeBatch{} }()
	for _, o := range changes.Omissions {
		for _, col := range o.Columns {
			if !m.changes.omits(col) {
				m.changes.columns = append(m.changes.columns, col)
			}
		}
	}
	rows, err := m.Merge(x, rows)
	rejected := m.changes.rejected
	if err != nil || len(rejected) == 0 {
		return rows, nil, err
	}
	times := slices.Repeat([]uint32{1}, rows.N)
	for _, r := range rejected {
		times[r.Row] = 0
	}
	out := column.Batch{N: rows.N - len(rejected)}
	for _, v := range rows.Cols {
		kept := column.New(v.Type, out.N)
		kept.ExtendEach(v, times)
		out.Cols = append(out.Cols, kept)
	}
	return out, rejected, nil
}

func (m *Merger) hasNullKey(rows *column.Batch) bool {
	return slices.ContainsFunc(m.at.keys, func(col int) bool { return rows.Cols[col].HasNulls() })
}

// admitTruncate reports whether the TRUNCATE marker in a row can be applied, and rejects the row
// otherwise. Only single-partition streams support TRUNCATE, because the source sends the event to
// just one partition, so its order relative to the rows of other partitions is unknown.
func (c *changeBatch) admitTruncate(row int) bool {
	if !c.SolePartition {
		c.rejected = append(c.rejected, Rejection{row, "TRUNCATE is not supported for a stream with more than one partition"})
	}
	return c.SolePartition
}

// keyChangeSource handles a change event that omits unchanged values although its key has no stored
// row. It returns the row to copy those values from, or rejects the event if there is none.
//
// The source sends a primary key change as a delete followed by an insert, so the values are in the
// row that was just deleted. That is reliable only with a single partition. Otherwise the matching
// delete may be in another partition, and the preceding delete may be unrelated.
func (m *Merger) keyChangeSource(row int, justDeleted priorRow) priorRow {
	c := &m.changes
	o := c.Omissions[row]
	if o.Insert && c.SolePartition && justDeleted.kind != noPrior {
		return justDeleted
	}
	c.rejected = append(c.rejected, Rejection{row, m.fields[o.Columns[0]].Name +
		": the event omits this unchanged value, and the table has no previous row to copy it from; set REPLICA IDENTITY FULL on the source table"})
	return priorRow{}
}

// precedes reports whether the entry is set and was caused by the row with sequence number row-1.
func (e undoEntry) precedes(row uint64) bool { return e.cause > 0 && e.cause+1 == row }

// justDeleted returns the row that the most recently indexed event deleted, if any. A segment can
// end between the delete and the insert of a primary key change, so checkpoints and merges must
// preserve this row.
func (x *Index) justDeleted() priorRow {
	if e := x.lastDelete; e.precedes(x.next) && e.row >= x.begin {
		return priorRow{kind: inSegment, row: e.row}
	}
	return priorRow{}
}

// readDeletedValues reads the exact comparison values of the stored rows that the batch deletes,
// because a delete event that omits its comparison value inherits it. Index.compare may have filled
// in only the minimum or maximum of the row's block.
func (m *Merger) readDeletedValues(x *Index, b *batch, rows *column.Batch) error {
	var open []valueRead
	for i := range m.changes.Omissions {
		if r := x.keys.find(b.keys.at(i)); m.deletes(rows, i) && r.found && r.row() >= x.begin {
			if _, known := x.values.known(r.row()); !known {
				open = append(open, valueRead{r.row(), i})
			}
		}
	}
	return x.fetchValues(b, open)
}
