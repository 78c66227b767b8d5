package write

import (
	"context"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

const (
	// flights is how many groups are on their way at the same time as long as they are fast,
	// mostFlights how many at all.
	flights, mostFlights = 2, 4
	// company is how long a group waits for others while some are on their way.
	company = 2 * time.Millisecond
	// gathered is the number of rows from which on a statement goes alone.
	gathered = 1000
)

// groups gather what clients insert while others are on their way. A second group sets out
// beside the first only with half of the statements that are under way: so two groups of about
// the same size take turns, one at the servers' disks and one in the log, and a commit serves as
// many statements as it can. Where disks or processors are slow, further groups set out beside them
// after a while.
type groups struct {
	run func(*group) // brings a group to its end
	ctx context.Context
	wg  *sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	flying   int
	underWay int    // statements, in groups that fly or gather
	next     *group // that gathers, nil for none
}

// group is what several clients insert together.
type group struct {
	parts      []*part
	statements int
	begun      time.Time
	done       chan struct{} // closed when all parts have their outcome
}

// part is what a group inserts into one table, by one definition of it.
type part struct {
	table *schema.Table
	rows  column.Batch
	block *pb.WriteBlock
	err   error
}

// Insert implements txn.Writer.
func (w *Writer) Insert(ctx context.Context, t *schema.Table, rows *column.Batch) error {
	if rows.N >= gathered {
		b, err := w.Stage(ctx, t, rows, api.SmallBlock)
		if err != nil {
			return err
		}
		return w.settle([]*part{{table: t, block: b}})
	}
	g, p := w.groups.join(t, rows)
	<-g.done
	return p.err
}

// join adds rows to the group that gathers, and lets it go if it may.
func (s *groups) join(t *schema.Table, rows *column.Batch) (*group, *part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = &group{done: make(chan struct{}), begun: time.Now()}
	}
	g := s.next
	p := g.part(t)
	p.rows.Extend(rows)
	g.statements++
	s.underWay++
	if next := s.ready(); next != nil {
		safego.Daemon(s.wg, func() { s.fly(next) })
	} else if g.statements == 1 {
		time.AfterFunc(company, s.hurry)
	}
	return g, p
}

// hurry lets a group go whose time is up, so that none waits for one that is stuck.
func (s *groups) hurry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil { // nobody waits any more
		return
	}
	if next := s.ready(); next != nil {
		safego.Daemon(s.wg, func() { s.fly(next) })
	}
}

// ready takes the group that gathers if it is to set out now; mu is held.
func (s *groups) ready() *group {
	g := s.next
	if g == nil || s.flying == mostFlights {
		return nil
	}
	alone := s.flying > 0 && 2*g.statements < s.underWay
	if (alone || s.flying >= flights) && time.Since(g.begun) < company {
		return nil
	}
	s.next = nil
	s.flying++
	return g
}

// fly brings a group to its end, and then those that are ready by that time.
func (s *groups) fly(g *group) {
	for g != nil {
		s.run(g)
		s.mu.Lock()
		s.flying--
		s.underWay -= g.statements
		g = s.ready()
		s.mu.Unlock()
	}
}

func (g *group) part(t *schema.Table) *part {
	for _, p := range g.parts {
		if p.table == t {
			return p
		}
	}
	p := &part{table: t, rows: column.Batch{Cols: make([]*column.Vector, len(t.Schema.Fields))}}
	for i := range t.Schema.Fields {
		p.rows.Cols[i] = column.New(t.Schema.Fields[i].Type, 8)
	}
	g.parts = append(g.parts, p)
	return p
}

// run stages the rows of a group and commits them.
func (w *Writer) run(g *group) {
	defer close(g.done)
	var wg sync.WaitGroup
	stage := func(p *part) (err error) {
		p.block, err = w.Stage(w.ctx, p.table, &p.rows, api.SmallBlock)
		return err
	}
	for _, p := range g.parts[1:] {
		safego.Go(&wg, func() error { return stage(p) }, func(err error) { p.err = err })
	}
	g.parts[0].err = safego.Call(func() error { return stage(g.parts[0]) })
	wg.Wait()
	staged := make([]*part, 0, len(g.parts))
	for _, p := range g.parts {
		if p.err == nil {
			staged = append(staged, p)
		}
	}
	if len(staged) == 0 || w.settle(staged) == nil {
		return
	}
	if len(staged) == 1 || sqlerr.Code(staged[0].err) == sqlerr.TransactionUnknown {
		return
	}
	for _, p := range staged { // one table that refuses must not spoil the others
		w.settle([]*part{p})
	}
}

// settle commits the blocks of parts together and notes the outcome in each.
func (w *Writer) settle(parts []*part) error {
	c := &pb.CommitWrites{}
	for _, p := range parts {
		c.Tables = append(c.Tables, &pb.TableWrites{TableId: p.table.ID, Blocks: []*pb.WriteBlock{p.block}})
	}
	err := w.commit(c)
	for _, p := range parts {
		p.err = err
	}
	if err != nil && len(parts) == 1 && sqlerr.Code(err) != sqlerr.TransactionUnknown {
		w.Discard([]*pb.WriteBlock{parts[0].block})
	}
	return err
}
