package feed

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// version is a row of the table. The zero value means that the key has no row.
type version struct {
	rows *column.Batch
	row  int
}

// restoreOmitted fills in the unchanged column values that change events omit. It takes them from
// the key's previous row version, in the micro-batch or in the table. It records the keys that it
// reads in info, so that the commit fails and is retried if a SQL statement changes or erases those
// rows in the meantime.
func (f *feeder) restoreOmitted(mb *microBatch, info *pb.CommitInfo) error {
	if !slices.ContainsFunc(mb.parts, func(p *feedPart) bool { return len(p.omissions) > 0 }) {
		return nil
	}
	st, err := f.env.View.WaitFor(f.ctx, func(st *clusterview.State) bool { return st.Index >= f.committedIndex.Load() })
	if err != nil {
		return err
	}
	r := restorer{f: f, current: map[string]version{}}
	if !mb.truncates() {
		keys, followsCommit := f.keysToRestore(mb)
		info.Base, info.Reads = st.Head(), []uint32{f.table.ID}
		info.ReadKeys = []*pb.CommitKeys{{TableId: f.table.ID, Commit: st.Head(), Hashes: rowblock.KeyHashes(keys, clusterstate.MaxCommitKeys)}}
		if r.current, err = f.storedVersions(st.Head(), keys); err == nil && followsCommit {
			r.deleted, err = f.lastDeleted(st)
		}
		if err != nil {
			return err
		}
	}
	for _, p := range mb.parts {
		mb.rejected.Add(r.restore(p))
	}
	return nil
}

// keysToRestore returns the primary keys whose stored rows may be needed to fill in the values that
// the change events of mb omit. A primary key change arrives as a delete followed by an insert.
// followsCommit is true if mb starts with such an insert, so that the delete is in the previous
// commit.
func (f *feeder) keysToRestore(mb *microBatch) (keys *column.Batch, followsCommit bool) {
	var wanted feedPart
	var previous version // last row of the preceding non-empty element of mb.parts
	for _, p := range mb.parts {
		for _, o := range p.omissions {
			source := version{p.rows, o.row}
			switch {
			case !o.keyChange:
			case o.row > 0:
				source.row--
			case previous.rows != nil:
				source = previous
			default:
				followsCommit = true
			}
			wanted.appendRow(rowblock.KeyColumns(f.table, source.rows), source.row)
		}
		if p.n > 0 {
			previous = version{p.rows, p.n - 1}
		}
	}
	return wanted.rows, followsCommit
}

// restorer processes the change events of a micro-batch in order. It tracks the latest version of
// each key in order to fill in omitted values.
type restorer struct {
	f       *feeder
	current map[string]version // latest row version, by encoded primary key
	deleted version            // the row version that the previous change event deleted, if any
}

// restore replaces the rows of p with complete rows, and returns the events that it had to reject.
func (r *restorer) restore(p *feedPart) (rejected writelog.RejectedRecords) {
	if p.n == 0 {
		return rejected
	}
	keys, out, omissions := rowblock.KeyColumns(r.f.table, p.rows), p.rows.EmptyLike(p.n), p.omissions
	for row := range p.n {
		var o omission
		if len(omissions) > 0 && omissions[0].row == row {
			o, omissions = omissions[0], omissions[1:]
		}
		key := encodeKey(keys, row)
		previous := r.current[key]
		if o.keyChange {
			previous = r.deleted
		}
		if r.deleted = (version{}); len(o.columns) > 0 && previous.rows == nil {
			rejected.Add(rejectOne(o.rejection))
			continue
		}
		for i, v := range out.Cols {
			if slices.Contains(o.columns, i) {
				v.AppendFrom(previous.rows.Cols[i], previous.row)
			} else {
				v.AppendFrom(p.rows.Cols[i], row)
			}
		}
		r.current[key] = version{out, out.N}
		if out.N++; p.rows.Cols[r.f.rules.op].Int32s[row] == schema.OpDelete {
			r.current[key], r.deleted = version{}, previous
		}
	}
	p.rejected.Add(rejected)
	if p.rows, p.n = out, out.N; out.N == 0 {
		p.rows = nil
	}
	return rejected
}
