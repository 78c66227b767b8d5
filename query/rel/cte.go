package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// cteState is the run-time state of a CTE. The rows are materialized on the first read and shared
// by all scans of the CTE. While a recursive CTE is being computed, the scans in its recursive term
// read the rows of the previous iteration.
type cteState struct {
	q    *query
	node *plan.CTE
	plan operator // the query of a non-recursive CTE; a recursive one uses base and step
	base operator
	step operator
	rows *spool
	// The cached rows are valid if ready is set and epoch.now() still equals computedAt, which
	// means that no outer row or work table that the CTE reads has changed.
	ready      bool
	epoch      epoch
	computedAt uint64

	working *column.Batch // work table: the previous iteration's rows, while step runs
	rounds  uint64        // number of times that the work table was replaced
}

func (b *builder) cteScan(n *plan.CTEScan) (operator, error) {
	definer := &builder{q: b.q, sub: b.sub.ancestor(n.Up)}
	st, err := definer.cte(n.CTE)
	return &cteScan{st: st, workTable: n.WorkTable}, err
}

// findCTE returns the state of a CTE that is in scope, nil if no scan of it has been built.
func (b *builder) findCTE(c *plan.CTE) *cteState {
	for s := b.sub; s != nil; s = s.parent {
		if st := s.ctes[c.Identity()]; st != nil {
			return st
		}
	}
	return b.q.ctes[c.Identity()]
}

// cte returns the state of a CTE that is defined in the current subplan, b.sub. A CTE that reads an
// outer row or a recursive work table belongs to that subplan and is recomputed when either
// changes. Any other CTE is computed once per statement, even if it is volatile.
func (b *builder) cte(c *plan.CTE) (*cteState, error) {
	if st := b.findCTE(c); st != nil {
		return st, nil
	}
	deps := (&walker{}).cte(c)
	st := &cteState{
		q: b.q, node: c, rows: newSpool(b.Runtime(), "common table expression "+c.Name, typesOf(c.Out)),
		epoch: b.epoch(deps.nearest(), deps.workTables),
	}
	if b.sub == nil || len(st.epoch) == 0 {
		b.q.ctes[c.Identity()] = st
		return st, st.build(&builder{q: b.q})
	}
	if b.sub.ctes == nil {
		b.sub.ctes = map[*plan.CTE]*cteState{}
	}
	b.sub.ctes[c.Identity()] = st
	return st, st.build(b)
}

func (st *cteState) build(b *builder) error {
	var err error
	if !st.node.Recursive {
		st.plan, err = b.Build(st.node.Plan)
		return err
	}
	if st.base, err = b.Build(st.node.Base); err != nil {
		return err
	}
	st.step, err = b.Build(st.node.Step)
	return err
}

// compute materializes the CTE.
func (st *cteState) compute() error {
	st.rows.Free()
	var err error
	if st.node.Recursive {
		err = st.recurse()
	} else {
		err = st.read(st.plan, st.rows.Add)
	}
	st.ready, st.computedAt = err == nil, st.epoch.now()
	return err
}

// read opens, drains and closes an operator.
func (st *cteState) read(op operator, add func(*column.Batch) error) error {
	defer op.Close()
	if err := op.Open(); err != nil {
		return err
	}
	return drain(st.q.queryRuntime, op, func(b *column.Batch, _ bool) error { return add(b) })
}

// cteScan reads a CTE.
type cteScan struct {
	st        *cteState
	workTable bool
	rows      *spoolReader
	read      bool
}

func (c *cteScan) Open() error {
	c.read = false
	return nil
}

func (c *cteScan) Close() {}

func (c *cteScan) Next() (*column.Batch, error) {
	if !c.read {
		c.read = true
		switch {
		case c.workTable:
			if c.st.working == nil {
				return nil, sqlerr.New(sqlerr.InternalError, "recursive reference to query %q must not appear within its non-recursive term", c.st.node.Name)
			}
			c.rows = newBatchReader(c.st.working)
			return c.rows.Next()
		case !c.st.ready || c.st.computedAt != c.st.epoch.now():
			if err := c.st.compute(); err != nil {
				return nil, err
			}
		}
		var err error
		if c.rows, err = c.st.rows.Reader(); err != nil {
			return nil, err
		}
	}
	return c.rows.Next()
}
