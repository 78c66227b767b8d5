package txn

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/shrink"
)

// Change is one step of a transaction: a command (DDL), or what a statement wrote to a table.
type Change struct {
	Command *pb.Command

	Table uint32 // ID of the table that a non-DDL change applies to
	// Name, if not empty, is the name by which the statement has found the table; see ExpectName.
	Name     string
	Truncate bool
	Deletes  []*pb.SegmentRows
	// CatalogIndex is set if the change truncates the table or deletes rows (Deletes). It is the
	// value of Txn.CatalogIndex before the statement looked up foreign keys, and lets the commit
	// detect a foreign key that was added since.
	CatalogIndex uint64
	ReadRows     []*pb.SegmentRows // rows that must be unchanged at commit
	// ReferencedRows are rows that foreign keys reference, which no other session may have locked
	// FOR UPDATE at commit.
	ReferencedRows []*pb.SegmentRows
	Block          *pb.WriteBlock
	Merged         bool // servers merge the rows of Block with earlier ones; see schema.Table.MergesRows
	LongValues     bool // see MergesLongValues
	// guard is true if Txn.Guard added the change.
	guard bool
	// totalInlineBytes is the size of the rows that this change and all earlier ones keep on the broker. It is set
	// together with totalBytes.
	totalInlineBytes int32
	// Keys holds the hashes of the unique and foreign key values of the whole statement, for
	// conflict detection at commit. It is set on the change with the statement's first Block, or on
	// a separate change.
	Keys *pb.KeyWrites
	// Read, if not nil, is the version of the table that the statement read. The commit fails if
	// the table has changed since. Read is set only together with Keys.
	Read *pb.TableRead

	// DependsOn, if not nil, records the keys that the statement read from a temporal table to
	// compute this change. The commit fails if another transaction has written one of them since.
	DependsOn *TemporalRead
	// Rollback is the commit number that ROLLBACK TABLE restores. If Truncate is set, it may
	// instead be clusterstate.RollbackToEmpty.
	Rollback uint64
	// Horizon, if not nil, is a temporal table's new retention horizon, the point before which its
	// history is dropped.
	Horizon *pb.Horizon
	// Request is the idempotency key of the commit.
	Request *pb.RequestKey

	// Effects are the catalog changes that make uncommitted DDL visible to the transaction itself.
	// If several commands are added together, the last one carries the effects of all.
	Effects []*pb.Change
	// ddlBytes estimates the memory of Effects and of their commands.
	ddlBytes int64
	// position is set once a sequence that Command creates or alters has been used.
	position *SequencePosition

	// Reauthorize, if not nil, is called before the commit of the open transaction, and can reject it.
	Reauthorize func() error
	// Undo, if not nil, is called when the change is rolled back. It must not block.
	Undo func()

	// totalBytes estimates the memory of this change and all earlier ones. It is 0 unless WriteSet.add added the change.
	totalBytes int64

	// checked is the table version up to which this change's deletes (Deletes) and key hashes
	// (Keys) are known not to conflict with other transactions' commits.
	checked *checkedVersion
}

// WriteSet is the ordered list of a transaction's changes. Only the transaction's own statements
// see them before the commit.
type WriteSet struct {
	changes []Change
	// hasDDL is false if no change is a DDL command, which spares most statements a search of the changes.
	hasDDL bool
}

// HasDDL reports whether the transaction may have uncommitted DDL.
func (s *WriteSet) HasDDL() bool { return s != nil && s.hasDDL }

// maxInlineBytes limits the size of the uncommitted rows that a transaction keeps on the broker
// instead of uploading them. Every query that reads such rows must send them to the
// servers.
const maxInlineBytes = 256 << 10

// InlineBudget returns how many more bytes of rows the transaction may keep on the broker instead
// of uploading them.
func (s *WriteSet) InlineBudget() int {
	_, inline := s.totals()
	return maxInlineBytes - int(inline)
}

// empty reports whether nothing was written.
func (s *WriteSet) empty() bool { return s == nil || len(s.changes) == 0 }

// TableChanges are what a transaction has written to one table.
type TableChanges struct {
	Truncated bool // the transaction has truncated the table, so it sees no committed rows
	Deletes   []*pb.SegmentRows
	Blocks    []*pb.WriteBlock
}

// Of returns what the transaction has written to a table.
func (s *WriteSet) Of(table uint32) (out TableChanges) {
	if s == nil {
		return out
	}
	for i := range s.changes {
		c := &s.changes[i]
		switch {
		case c.Command != nil || c.Table != table:
		case c.Truncate:
			out = TableChanges{Truncated: true}
		case c.Block != nil:
			out.Blocks = append(out.Blocks, c.Block)
		default:
			out.Deletes = append(out.Deletes, c.Deletes...)
		}
	}
	return out
}

// Renames reports whether the transaction has created or renamed a table.
func (s *WriteSet) Renames(table uint32) bool {
	if s == nil {
		return false
	}
	for i := range s.changes {
		if c := s.changes[i].Command.GetChangeTable(); c.GetTableId() == table && c.GetName() != "" {
			return true
		}
	}
	return false
}

// commands converts the changes to commands, in order. Consecutive row changes share one
// CommitWrites.
func (s *WriteSet) commands() (out []*pb.Command) {
	keys := map[*pb.TableWrites][]*pb.KeyWrites{}
	for i := range s.changes {
		c := &s.changes[i]
		if c.Command != nil {
			out = append(out, c.Command)
			continue
		}
		// A change with neither a command nor a table has nothing to commit. It exists only to
		// restore temporary objects on rollback.
		if c.Table == 0 {
			continue
		}
		var w *pb.CommitWrites
		if n := len(out); n > 0 {
			w = out[n-1].GetCommitWrites()
		}
		if w == nil {
			w = &pb.CommitWrites{}
			out = append(out, &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: w}})
		}
		if c.Name != "" {
			ExpectName(out[len(out)-1], c.Name, c.Table)
		}
		if c.Truncate && c.Rollback > 0 {
			removeWrites(out, c.Table, keys)
		}
		if of := c.addTo(w); c.Truncate {
			delete(keys, of)
		} else if c.Keys != nil {
			if c.checked != nil {
				// The table's keys are validated from the oldest version that any change needs. Skip the
				// commits that are known not to conflict, which may have written the keys of later changes.
				c.Keys.Written = c.checked.written.Load()
			}
			keys[of] = append(keys[of], c.Keys)
		}
	}
	var tables []*pb.TableWrites
	for _, cmd := range out {
		for _, of := range cmd.GetCommitWrites().GetTables() {
			of.Keys, tables = MergeKeys(keys[of]...), append(tables, of)
		}
	}
	limitKeys(tables)
	limitTemporalKeys(tables)
	return out
}

// ExpectName makes cmd fail with a conflict unless the table with the given ID still has the name. A broker that
// has missed a rename would otherwise write to a table that has since been replaced by another.
func ExpectName(cmd *pb.Command, name string, id uint32) {
	if cmd.ExpectedTables == nil {
		cmd.ExpectedTables = map[string]uint32{}
	}
	if other, ok := cmd.ExpectedTables[name]; ok && other != id {
		id = 0 // two tables cannot both have the name, and no table has this ID
	}
	cmd.ExpectedTables[name] = id
}

// removeWrites drops from cmds the rows that a transaction wrote to a temporal table before
// truncating it, so that those rows never appear in the table's history.
func removeWrites(cmds []*pb.Command, table uint32, keys map[*pb.TableWrites][]*pb.KeyWrites) {
	for _, cmd := range cmds {
		for _, w := range cmd.GetCommitWrites().GetTables() {
			if w.TableId == table {
				w.Blocks = nil
				delete(keys, w)
			}
		}
	}
}

// addTo adds a row change, except for its keys, to a commit, and returns the commit's part for the
// table. A TRUNCATE drops the table's earlier changes.
func (c *Change) addTo(w *pb.CommitWrites) (of *pb.TableWrites) {
	if c.Request != nil {
		w.Request = c.Request
		return nil
	}
	for _, x := range w.Tables {
		if x.TableId == c.Table {
			of = x
		}
	}
	if of == nil {
		of = &pb.TableWrites{TableId: c.Table}
		w.Tables = append(w.Tables, of)
	}
	if (c.Truncate || len(c.Deletes) > 0) && (of.CatalogIndex == 0 || c.CatalogIndex < of.CatalogIndex) {
		of.CatalogIndex = c.CatalogIndex
	}
	switch {
	case c.Truncate:
		of.Truncate, of.Rollback, of.Deletes, of.Blocks = true, c.Rollback, nil, nil
	case c.Rollback > 0:
		of.Rollback = c.Rollback
	case c.Horizon != nil:
		of.Horizon = c.Horizon
	case c.Block != nil:
		of.Blocks = append(of.Blocks, withoutSchema(c.Block))
	default:
		of.Deletes, of.ReadRows = append(of.Deletes, c.Deletes...), append(of.ReadRows, c.ReadRows...)
		of.ReferencedRows = append(of.ReferencedRows, c.ReferencedRows...)
	}
	return of
}

// withoutSchema returns a block without its schema, as it is stored in a commit.
func withoutSchema(b *pb.WriteBlock) *pb.WriteBlock {
	if b.Schema != nil {
		b = proto.Clone(b).(*pb.WriteBlock)
		b.Schema = nil
	}
	return b
}

// rollbackTo undoes all changes after the first n, in reverse order.
func (s *WriteSet) rollbackTo(n int, w Writer) {
	for i := len(s.changes) - 1; i >= n; i-- {
		if undo := s.changes[i].Undo; undo != nil {
			undo()
		}
	}
	releaseBlocks(s.changes[n:], w)
	s.changes, s.hasDDL = shrink.Truncate(s.changes, n), s.hasDDL && n > 0
}

func blocksOf(changes []Change) (blocks []*pb.WriteBlock) {
	for i := range changes {
		if b := changes[i].Block; b != nil {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

func releaseBlocks(changes []Change, w Writer) {
	if blocks := blocksOf(changes); len(blocks) > 0 && w != nil {
		w.Release(blocks)
	}
}

// lastDDL returns the transaction's last command that has effects, or nil.
func (s *WriteSet) lastDDL() *pb.Command {
	for i := len(s.changes) - 1; s.hasDDL && i >= 0; i-- {
		if c := &s.changes[i]; len(c.Effects) > 0 {
			return c.Command
		}
	}
	return nil
}

// effects returns the catalog changes made by all DDL commands, and the estimated memory of both.
func (s *WriteSet) effects() (effects []*pb.Change, bytes int64) {
	for i := range s.changes {
		c := &s.changes[i]
		effects, bytes = append(effects, c.Effects...), bytes+c.ddlBytes
	}
	return effects, bytes
}

// Clone returns a copy for reading, which later writes and rollbacks do not change. It reserves the memory of
// the copy in an account, which may be nil, until that account is closed.
func (s *WriteSet) Clone(memory *resource.Account) (*WriteSet, error) {
	if err := memory.Reserve(int64(len(s.changes)) * changeBytes); err != nil {
		return nil, err
	}
	return &WriteSet{slices.Clone(s.changes), s.hasDDL}, nil
}

// definitions returns the DDL commands.
func (s *WriteSet) definitions() (out []*pb.Command) {
	for i := range s.changes {
		if c := s.changes[i].Command; c != nil {
			out = append(out, c)
		}
	}
	return out
}
