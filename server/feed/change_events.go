package feed

import (
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// With change data capture into a temporal table, an insert or update event becomes a PUT, a delete
// event a DELETE, and a TRUNCATE event a rollback to the empty table. Each event has one row at most.

// changeEvents holds the additional state of a feedPart whose records are change data capture
// events. Such a part always holds unencoded rows.
type changeEvents struct {
	startsCommit bool       // the rows must not share a commit with earlier rows
	truncates    bool       // a TRUNCATE precedes the rows; implies startsCommit
	omissions    []omission // the rows whose events omit unchanged values, in row order
}

// omission describes a row whose event lacks the values that did not change.
type omission struct {
	row     int
	columns []int
	// keyChange is true if the event is the second half of a primary key change, which arrives as a
	// delete of the old key followed by an insert.
	keyChange bool
	rejection segment.RowError // error to report if there is no earlier row to copy the omitted values from
}

func (f *feeder) capturesChanges() bool {
	return f.table.Temporal() != nil && f.table.Config.ReadsChanges()
}

// maxTrackedKeys bounds the memory of a versionTracker.
const maxTrackedKeys = 1 << 16

// versionTracker decides where to split a stream of change events into commits. If a row version
// were replaced within the commit that created it, it would never be visible and would be missing
// from the history.
type versionTracker struct {
	// validFrom maps each encoded primary key to the valid-time start of its latest event. It is
	// cleared whenever add starts a new commit.
	validFrom map[string]int64
}

// add records a change event and reports whether the event must start a new commit. A second event
// for the same primary key can share the commit if its valid time is later, because the earlier row
// version then stays visible for its own period. If the second event is a delete, it always starts
// a new commit, because restoreOmitted looks up the deleted row as of the previous commit.
func (t *versionTracker) add(key string, validFrom int64, deletes bool) (startsCommit bool) {
	previous, seen := t.validFrom[key]
	startsCommit = seen && (deletes || validFrom <= previous) || len(t.validFrom) == maxTrackedKeys
	if startsCommit || t.validFrom == nil {
		t.validFrom = map[string]int64{}
	}
	t.validFrom[key] = validFrom
	return startsCommit
}

// splitChanges splits the rows decoded from b wherever a change event must start a
// new commit, as a TRUNCATE does. It stores the final group of rows in last, and returns the
// earlier groups.
func (r *blockSink) splitChanges(last *feedPart, b *ingest.RawBatch, rows *column.Batch) (leading []*feedPart) {
	if rows.N == 0 {
		return nil
	}
	table, rules, out := r.f.table, r.f.rules, &r.out
	keys, row, ordered := rowblock.KeyColumns(table, rows), -1, r.f.hasOnePartition()
	rowError := func(record int, reason string) segment.RowError {
		return r.reader.Rejections(table, b, ingest.Rejected{Record: record, Reason: reason}).List[0]
	}
	startCommit := func(record int) {
		if record > 0 {
			at := r.position(b.Offset(record), r.at.Mark)
			leading = append(leading, &feedPart{from: last.from, to: at, rows: last.rows, n: last.n, changeEvents: last.changeEvents})
			last.from, last.rows, last.n = at, nil, 0
		}
		last.changeEvents = changeEvents{startsCommit: true}
	}
	for record, change := range out.Changes {
		if out.RecordRows != nil && out.RecordRows[record] == 0 {
			continue
		}
		row++
		if reason := needsTotalOrder(change); reason != "" && !ordered {
			last.rejected.Add(rejectOne(rowError(record, reason)))
			continue
		}
		if change.Op == ingest.ChangeTruncate {
			startCommit(record)
			last.truncates, r.versions = true, versionTracker{}
			continue
		}
		validFrom, deletes := int64(0), change.Op == ingest.ChangeDelete
		if rules.from >= 0 {
			validFrom = rows.Cols[rules.from].Value(row).I
		}
		if r.versions.add(encodeKey(keys, row), validFrom, deletes) {
			startCommit(record)
		}
		if deletes {
			rows.Cols[rules.op].Int32s[row] = schema.OpDelete
		} else if len(change.Unchanged) > 0 {
			reason := table.Schema.Fields[change.Unchanged[0]].Name +
				": the event omits this unchanged value, and the table has no previous version of the row" + replicaIdentityHint
			last.omissions = append(last.omissions, omission{last.n, change.Unchanged, change.Op == ingest.ChangeInsert, rowError(record, reason)})
		}
		last.appendRow(rows, row)
	}
	return leading
}

const replicaIdentityHint = "; set REPLICA IDENTITY FULL on the source table"

// needsTotalOrder returns why an event cannot be applied to a stream with several partitions, or "".
func needsTotalOrder(c ingest.Change) string {
	switch {
	case c.Op == ingest.ChangeTruncate:
		return "TRUNCATE is not supported for a stream with more than one partition"
	case c.Op == ingest.ChangeInsert && len(c.Unchanged) > 0:
		return "an event that changes the primary key must include all column values when the stream has more than one partition" + replicaIdentityHint
	}
	return ""
}

func (f *feeder) hasOnePartition() bool {
	return len(streamPositions(f.state())) == 1
}

func (p *feedPart) appendRow(rows *column.Batch, row int) {
	if p.rows == nil {
		p.rows = rows.EmptyLike(0)
	}
	for i, v := range rows.Cols {
		p.rows.Cols[i].AppendFrom(v, row)
	}
	p.rows.N++
	p.n++
}

func rejectOne(e segment.RowError) writelog.RejectedRecords {
	return writelog.RejectedRecords{Count: 1, List: []segment.RowError{e}}
}

func encodeKey(keys *column.Batch, row int) string {
	key := make([]byte, 0, 64)
	for _, v := range keys.Cols {
		key = kernel.AppendKey(key, v, row)
	}
	return string(key)
}
