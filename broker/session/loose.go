package session

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// looseRows are those that small statements of a block have written to one table. They are staged
// together, when somebody reads them or the transaction does something else.
type looseRows struct {
	table *schema.Table
	rows  *column.Batch
	// keys are the unique keys of the rows, and claims what the commit has to tell of them.
	keys   map[string]struct{}
	claims []*pb.KeyWrites
}

// gather keeps a few rows with the transaction. keys are theirs, nil for a table without any.
func (s *Session) gather(ctx context.Context, t *schema.Table, rows *column.Batch, keys *newKeys, claim *pb.KeyWrites) error {
	at := slices.IndexFunc(s.tx.loose, func(l *looseRows) bool { return l.table == t })
	if at >= 0 {
		if l := s.tx.loose[at]; l.rows.N+rows.N > looseMost || batchSize(l.rows) > blockBytes {
			if err := s.stageLoose(ctx); err != nil {
				return err
			}
			at = -1
		}
	}
	if at < 0 {
		s.tx.loose = append(s.tx.loose, &looseRows{table: t, rows: rows})
		at = len(s.tx.loose) - 1
	} else {
		s.tx.loose[at].rows.Extend(rows)
	}
	l := s.tx.loose[at]
	if claim != nil { // also of what the rows refer to
		l.claims = append(l.claims, claim)
	}
	if keys == nil {
		return nil
	}
	if l.keys == nil {
		l.keys = map[string]struct{}{}
	}
	keys.each(func(_ *uniqueKey, _ int, text []byte) { l.keys[string(text)] = struct{}{} })
	return nil
}

// looseMeets tells whether a row that was gathered may have one of some keys.
func (s *Session) looseMeets(k *newKeys) (found bool) {
	for _, l := range s.tx.loose {
		if l.table.ID != k.table.ID {
			continue
		}
		if l.table != k.table { // its keys may be others
			return true
		}
		k.each(func(_ *uniqueKey, _ int, text []byte) {
			_, known := l.keys[string(text)]
			found = found || known
		})
	}
	return found
}

// stageLoose brings gathered rows to servers: before anybody reads them, and before whatever
// the transaction does next.
func (s *Session) stageLoose(ctx context.Context) error {
	for len(s.tx.loose) > 0 {
		l := s.tx.loose[0]
		b, err := s.eng.cfg.Writer.Stage(ctx, l.table, l.rows, s.tx.writes.room())
		if err != nil {
			return err
		}
		s.tx.loose = s.tx.loose[1:]
		s.tx.writes.add(s.writeIndex, Change{Table: l.table.ID, Block: b, Keys: mergeKeys(l.claims...)})
	}
	return nil
}
