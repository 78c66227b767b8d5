package write

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// targetInFlight is the number of concurrent group commits while commits are fast. maxInFlight
	// is the hard limit. It does not cover late parts and retries, which commit in the background.
	targetInFlight, maxInFlight = 2, 4
	// groupDelay is how long a group waits for more statements while other groups are in flight.
	groupDelay = 2 * time.Millisecond
	// maxStagingWait is how long a group waits for its parts to be staged. Staging normally only encodes the rows.
	maxStagingWait = 50 * time.Millisecond
	// maxGroupedRows is the threshold for group commit: an insert with at least this many rows
	// commits on its own.
	maxGroupedRows = 1000
	// maxPartBytes limits the total size of the inserts in a part. It leaves a margin, because the rows
	// are encoded differently once they are combined.
	maxPartBytes = clusterstate.MaxInlineBlockBytes / 2
)

// groupCommitter batches concurrent inserts into group commits. While one group is in flight, the
// next group starts only when it holds half of all outstanding statements. Two groups of similar
// size therefore alternate, one staging while the other commits, which maximizes the statements per
// commit. If commits are slow, more groups start after groupDelay.
type groupCommitter struct {
	run func(*group) // stages and commits a group
	ctx context.Context
	wg  *sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	inFlight    int
	outstanding int    // number of inserts that are waiting or being committed
	next        *group // the commit group that new inserts join; nil if no insert is waiting
}

// group is a set of inserts that commit together.
type group struct {
	parts      []*part
	statements int
	begun      time.Time
}

// part holds rows that inserts of one group commit write to the same table, under the same version of
// its definition. A part is small enough to be inlined, so that a group does not wait for the deep store.
type part struct {
	table  *schema.Table
	rows   column.Batch
	bytes  int           // sum of the inserts' encoded sizes
	claim  *pb.KeyWrites // the merged claims of the inserts, or nil
	blocks []*pb.WriteBlock
	err    error
	done   chan struct{} // closed when the rows have committed or failed
}

// Insert implements txn.Writer.
func (w *Writer) Insert(ctx context.Context, t *schema.Table, rows *column.Batch, claim *pb.KeyWrites) error {
	size, ok := w.groupedSize(t, rows)
	if !ok {
		p := &part{table: t, claim: claim}
		defer func() { w.Release(p.blocks) }()
		if err := w.upload(ctx, p, rows); err != nil {
			return err
		}
		if err := w.AwaitBacklog(ctx, p.blocks); err != nil {
			return err
		}
		return w.commitParts([]*part{p})
	}
	return w.groups.insert(t, rows, claim, size)
}

// groupedSize returns the encoded size of an insert that can join a group commit. ok is false if the
// insert has to commit on its own.
func (w *Writer) groupedSize(t *schema.Table, rows *column.Batch) (size int, ok bool) {
	if rows.N >= maxGroupedRows || !w.inline.HasCapacity(w.view.State(), t.ID) {
		return 0, false
	}
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	var err error
	*buf, err = rowblock.Append((*buf)[:0], rows)
	return len(*buf), err == nil && len(*buf) <= maxPartBytes
}

// upload stages rows as the blocks of p, and waits until they can be committed. The caller must
// release the blocks, even after an error.
func (w *Writer) upload(ctx context.Context, p *part, rows *column.Batch) (err error) {
	if p.blocks, err = w.Stage(ctx, p.table, rows, blockstore.Rejected{}, clusterstate.MaxInlineBlockBytes); err != nil {
		return err
	}
	return w.AwaitBlocks(ctx, p.blocks)
}

// insert commits rows with a group, and returns the outcome. A part carries the oldest claim of its inserts. If the
// part conflicts, only the inserts with that claim fail. The others join a later group, because the session cannot
// retry a COPY, whose input is gone.
func (c *groupCommitter) insert(t *schema.Table, rows *column.Batch, claim *pb.KeyWrites, size int) error {
	for {
		p := c.join(t, rows, claim, size)
		<-p.done
		if p.err == nil || sqlerr.Code(p.err) != sqlerr.SerializationFailure || p.claim.GetReferencedIndex() == claim.GetReferencedIndex() {
			return p.err
		}
	}
}

// join adds an insert's rows to the pending group commit, and starts that commit if it is due. It
// returns the part that will hold the insert's outcome.
func (c *groupCommitter) join(t *schema.Table, rows *column.Batch, claim *pb.KeyWrites, size int) *part {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = &group{begun: time.Now()}
	}
	g := c.next
	p := g.part(t, size)
	p.bytes, p.claim = p.bytes+size, txn.MergeKeys(p.claim, claim)
	p.rows.Extend(rows)
	g.statements++
	c.outstanding++
	if next := c.ready(); next != nil {
		safego.Daemon(c.wg, func() { c.runGroups(next) })
	} else if g.statements == 1 {
		time.AfterFunc(groupDelay, c.startOverdue)
	}
	return p
}

// startOverdue starts the pending group after groupDelay, so that a stalled group commit does not
// hold up later inserts.
func (c *groupCommitter) startOverdue() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil { // the writer is closed
		return
	}
	if next := c.ready(); next != nil {
		safego.Daemon(c.wg, func() { c.runGroups(next) })
	}
}

// ready returns the pending group of inserts and counts it as in flight, if its commit should start
// now. Otherwise it returns nil. The caller holds mu.
func (c *groupCommitter) ready() *group {
	g := c.next
	if g == nil || c.inFlight == maxInFlight {
		return nil
	}
	alone := c.inFlight > 0 && 2*g.statements < c.outstanding
	if (alone || c.inFlight >= targetInFlight) && time.Since(g.begun) < groupDelay {
		return nil
	}
	c.next = nil
	c.inFlight++
	return g
}

// runGroups stages and commits the inserts in g. It then continues with the pending group of
// inserts, for as long as there is one that is due.
func (c *groupCommitter) runGroups(g *group) {
	for g != nil {
		c.run(g)
		c.mu.Lock()
		c.inFlight--
		c.outstanding -= g.statements
		g = c.ready()
		c.mu.Unlock()
	}
}

// part returns a part for t that has room for size bytes.
func (g *group) part(t *schema.Table, size int) *part {
	for _, p := range g.parts {
		if p.table == t && p.bytes+size <= maxPartBytes {
			return p
		}
	}
	p := &part{table: t, rows: column.Batch{Cols: make([]*column.Vector, len(t.Schema.Fields))}, done: make(chan struct{})}
	for i := range t.Schema.Fields {
		p.rows.Cols[i] = column.New(t.Schema.Fields[i].Type, 8)
	}
	g.parts = append(g.parts, p)
	return p
}

// run stages the rows of a group and commits them.
func (w *Writer) run(g *group) {
	stage := func(p *part) error { return w.upload(w.ctx, p, &p.rows) }
	w.groups.stageParts(g, stage, w.commitStaged)
}

// stageParts stages the parts of g, and passes those that are ready within maxStagingWait to commit. Later parts
// commit in the background, so that a table that waits for a server or for the deep store
// does not delay the inserts into other tables.
func (c *groupCommitter) stageParts(g *group, stage func(*part) error, commit func([]*part)) {
	finished := make(chan *part, len(g.parts))
	for _, p := range g.parts {
		safego.Go(c.wg, func() error { return stage(p) }, func(err error) {
			p.err = err
			finished <- p
		})
	}
	timeout := time.NewTimer(maxStagingWait)
	defer timeout.Stop()
	ready := make([]*part, 0, len(g.parts))
	for late := false; len(ready) < len(g.parts) && !late; {
		select {
		case p := <-finished:
			ready = append(ready, p)
		case <-timeout.C:
			ready, late = appendFinished(ready, finished), true
		}
	}
	if remaining := len(g.parts) - len(ready); remaining > 0 {
		safego.Daemon(c.wg, func() {
			for remaining > 0 {
				parts := appendFinished([]*part{<-finished}, finished)
				commit(parts)
				remaining -= len(parts)
			}
		})
	}
	commit(ready)
}

// appendFinished appends the parts that are waiting in finished, which has no other receiver.
func appendFinished(parts []*part, finished <-chan *part) []*part {
	for len(finished) > 0 {
		parts = append(parts, <-finished)
	}
	return parts
}

// commitStaged commits the parts that were staged without an error, and wakes the inserts of all parts.
func (w *Writer) commitStaged(parts []*part) {
	staged := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.err != nil })
	var err error
	if len(staged) > 0 {
		err = w.commitParts(staged)
	}
	// If a combined commit has failed, retry each part separately, so that an error in one table does
	// not fail the inserts into other tables.
	retry := err != nil && len(staged) > 1 && sqlerr.Code(err) != sqlerr.TransactionUnknown
	for _, p := range parts {
		if retry && slices.Contains(staged, p) {
			p.err = nil
			safego.Daemon(&w.wg, func() { w.commitStaged([]*part{p}) })
			continue
		}
		w.Release(p.blocks)
		close(p.done)
	}
}

// commitParts atomically commits the staged rows of the given tables in a group commit, and stores
// the outcome in each part's err.
func (w *Writer) commitParts(parts []*part) error {
	c := &pb.CommitWrites{}
	cmd := &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: c}}
	for _, p := range parts {
		txn.ExpectName(cmd, p.table.Schema.Name, p.table.ID)
		at := slices.IndexFunc(c.Tables, func(w *pb.TableWrites) bool { return w.TableId == p.table.ID })
		if at < 0 {
			at, c.Tables = len(c.Tables), append(c.Tables, &pb.TableWrites{TableId: p.table.ID})
		}
		c.Tables[at].Blocks = append(c.Tables[at].Blocks, p.blocks...)
		c.Tables[at].Keys = txn.MergeKeys(c.Tables[at].Keys, p.claim)
	}
	err := w.commit(cmd)
	for _, p := range parts {
		p.err = err
	}
	return err
}
