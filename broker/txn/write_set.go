package txn

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Change is one step of a transaction: a command (DDL), or what a statement wrote to a table.
type Change struct {
	Command *pb.Command

	Table        uint32 // of the fields below, of which one is set
	Truncate     bool
	Dead         []*pb.DeadRows
	CatalogIndex uint64         // beside Truncate and Dead: Writer.Known before it was looked who refers to the table
	Held         []*pb.DeadRows // rows that the transaction counts on
	Block        *pb.WriteBlock
	Keys         *pb.KeyWrites // beside Block: of its rows, and of others of the statement; or alone
	Read         *pb.TableRead // with Keys: the commit fails if the table has changed since this version

	// Of a temporal table: Looked tells that the statement has looked at it as of the commit Base to
	// make the rows of Block. Rollback is the commit that the table is to be as of again; beside Truncate it
	// is api.BackToNothing.
	HasBase  bool
	Base     uint64
	Rollback uint64
	// Horizon is how far back the table is to know its past from now on.
	Horizon *pb.Horizon

	// Effects are what the commands up to this one change, as the session sees it.
	Effects []*pb.Change

	// Undo, when not nil, is called when the change is rolled back: it takes away what was
	// prepared for it outside of the session. It must not wait.
	Undo func()

	checked *checkedVersion // of Dead and Keys; see checkConflicts
}

// WriteSet is what a session has written since BEGIN, in order: nobody else sees it until
// COMMIT publishes it in one step. Its own statements do.
type WriteSet struct{ changes []Change }

// maxInlineBytes is how many bytes of rows a transaction carries itself: its statements send them to
// servers each time when they read what it has written.
const maxInlineBytes = 256 << 10

// InlineBudget returns how many bytes of rows the transaction may still carry.
func (t *WriteSet) InlineBudget() int {
	n := maxInlineBytes
	for i := range t.changes {
		n -= len(t.changes[i].Block.GetData())
	}
	return n
}

// Empty tells whether nothing was written.
func (t *WriteSet) Empty() bool { return t == nil || len(t.changes) == 0 }

// TableChanges are what a transaction has written to one table.
type TableChanges struct {
	Truncated bool // the rows that others see are gone
	Dead      []*pb.DeadRows
	Blocks    []*pb.WriteBlock
}

// Of returns what the transaction has written to a table.
func (t *WriteSet) Of(table uint32) (out TableChanges) {
	if t == nil {
		return out
	}
	for i := range t.changes {
		c := &t.changes[i]
		switch {
		case c.Command != nil || c.Table != table:
		case c.Truncate:
			out = TableChanges{Truncated: true}
		case c.Block != nil:
			out.Blocks = append(out.Blocks, c.Block)
		default:
			out.Dead = append(out.Dead, c.Dead...)
		}
	}
	return out
}

// Renames reports whether the transaction has created or renamed a table.
func (t *WriteSet) Renames(table uint32) bool {
	if t == nil {
		return false
	}
	for i := range t.changes {
		if c := t.changes[i].Command.GetChangeTable(); c.GetTableId() == table && c.GetName() != "" {
			return true
		}
	}
	return false
}

// commands returns what publishes the transaction: the commands in their order, and between
// them what was written to tables.
func (t *WriteSet) commands() (out []*pb.Command) {
	for i := range t.changes {
		c := &t.changes[i]
		if c.Command != nil {
			out = append(out, c.Command)
			continue
		}
		if c.Table == 0 { // it happened at this broker alone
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
		if c.Truncate && c.Rollback > 0 {
			removeWrites(out, c.Table)
		}
		c.addTo(w)
	}
	return out
}

// removeWrites takes what commands write to a temporal table out of them: no commit is to have it.
func removeWrites(cmds []*pb.Command, table uint32) {
	for _, cmd := range cmds {
		for _, w := range cmd.GetCommitWrites().GetTables() {
			if w.TableId == table {
				w.Blocks, w.Keys = nil, nil
			}
		}
	}
}

// addTo adds what was written to a table to a commit. What a later TRUNCATE took away is left
// out.
func (c *Change) addTo(w *pb.CommitWrites) {
	var of *pb.TableWrites
	for _, x := range w.Tables {
		if x.TableId == c.Table {
			of = x
		}
	}
	if of == nil {
		of = &pb.TableWrites{TableId: c.Table}
		w.Tables = append(w.Tables, of)
	}
	if (c.Truncate || len(c.Dead) > 0) && (of.KnownIndex == 0 || c.CatalogIndex < of.KnownIndex) {
		of.KnownIndex = c.CatalogIndex
	}
	switch {
	case c.Truncate:
		of.Truncate, of.Rollback, of.Dead, of.Blocks, of.Keys = true, c.Rollback, nil, nil, nil
	case c.Rollback > 0:
		of.Rollback = c.Rollback
	case c.Horizon != nil:
		of.Horizon = c.Horizon
	case c.Block != nil:
		of.Blocks, of.Keys = append(of.Blocks, committed(c.Block)), MergeKeys(of.Keys, c.Keys)
	default:
		of.Dead, of.Held, of.Keys = append(of.Dead, c.Dead...), append(of.Held, c.Held...), MergeKeys(of.Keys, c.Keys)
	}
}

// committed is a block as a commit names it.
func committed(b *pb.WriteBlock) *pb.WriteBlock {
	if b.Schema != nil {
		b = proto.Clone(b).(*pb.WriteBlock)
		b.Schema = nil
	}
	return b
}

// rollbackTo undoes all changes behind the first n, the last one first.
func (t *WriteSet) rollbackTo(n int, w Writer) {
	var blocks []*pb.WriteBlock
	for i := len(t.changes) - 1; i >= n; i-- {
		c := &t.changes[i]
		if c.Block != nil {
			blocks = append(blocks, c.Block)
		}
		if c.Undo != nil {
			c.Undo()
		}
	}
	clear(t.changes[n:])
	t.changes = t.changes[:n]
	if len(blocks) > 0 && w != nil {
		w.Discard(blocks)
	}
}

// effects returns what the definitions of a transaction change, and the last of them.
func (t *WriteSet) effects() (last *pb.Command, effects []*pb.Change) {
	for i := range t.changes {
		if c := &t.changes[i]; len(c.Effects) > 0 {
			last, effects = c.Command, append(effects, c.Effects...)
		}
	}
	return last, effects
}

// definitions returns the commands of a transaction that change definitions.
func (t *WriteSet) definitions() (out []*pb.Command) {
	for i := range t.changes {
		if c := t.changes[i].Command; c != nil {
			out = append(out, c)
		}
	}
	return out
}
