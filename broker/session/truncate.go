package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// truncation is a prepared TRUNCATE.
type truncation struct {
	tables []*schema.Table
	known  uint64 // Session.knows when it was prepared
	// restart tells that columns that number rows begin anew.
	restart bool
}

func (s *Session) prepareTruncate(ctx context.Context, p *Prepared, n *pg.TruncateStmt) error {
	known := s.knows()
	var tables []*schema.Table
	for _, r := range n.Relations {
		t, err := s.target(ctx, p, r.GetRangeVar(), access.Truncate, nil)
		if err != nil {
			return err
		}
		if t.Config.Replaces() {
			return sqlerr.Unsupported("TRUNCATE of a stream table").WithHint("Use DELETE instead. A deleted key reappears if the stream delivers a newer row for it.")
		}
		tables = append(tables, t)
	}
	if n.Behavior == pg.DropBehavior_DROP_CASCADE {
		named := len(tables)
		tables = s.withReferring(tables)
		for _, t := range tables[named:] {
			if err := s.mayWriteTo(p, &plan.Relation{Table: t, OID: catalog.OID(t.ID)}, access.Truncate, nil); err != nil {
				return err
			}
		}
	}
	p.writing = truncation{tables, known, n.RestartSeqs}
	return s.mayTruncate(tables)
}

// write implements writing.
func (t truncation) write(ctx context.Context, s *Session, r *Result, p *Prepared, _ []column.Value) error {
	if err := s.renew(ctx, p); err != nil {
		return err
	}
	t = p.writing.(truncation)
	var changes []Change
	for _, tab := range t.tables {
		if s.temps.of(tab) != nil {
			s.setTemporary(tab, nil)
			continue
		}
		c := Change{Table: tab.ID, Truncate: true, Known: t.known}
		if tab.Temporal() != nil { // nothing is true any more, and what was known stays
			c.Rollback = api.BackToNothing
		}
		changes = append(changes, c)
	}
	r.tag = "TRUNCATE TABLE"
	if len(changes) == 0 {
		return nil
	}
	if !t.restart {
		return s.change(ctx, changes...)
	}
	for attempt := 1; ; attempt++ {
		err := s.asOne(ctx, func() error {
			if err := s.change(ctx, changes...); err != nil {
				return err
			}
			return s.renumber(ctx, r, t.tables)
		})
		if sqlerr.Code(err) != sqlerr.SerializationFailure || s.gathers() || attempt == maxInserts { // somebody drew numbers
			return err
		}
	}
}

// renumber has the sequences of tables' columns begin anew.
func (s *Session) renumber(ctx context.Context, r *Result, tables []*schema.Table) error {
	restart := []*pg.Node{{Node: &pg.Node_DefElem{DefElem: &pg.DefElem{Defname: "restart", Location: -1}}}}
	for _, t := range tables {
		for i := range t.Schema.Fields {
			q := s.catalog().Sequence(s.catalog().SequenceOf(t.ID, t.Schema.Fields[i].ID))
			if q == nil {
				continue
			}
			cmd, err := s.changedSequence(ctx, q.Object, restart)
			if err == nil {
				err = s.define(ctx, r, sqlerr.SerializationFailure, cmd)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
