package session

import (
	"context"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// newKeysIn returns the unique keys that a definition has and the table before it has not.
func newKeysIn(t *ddl.Table, old *schema.Table) []schema.Unique {
	before := old.Keys()
	return slices.DeleteFunc(slices.Clone(t.Keys()), func(u schema.Unique) bool {
		return slices.ContainsFunc(before, func(b schema.Unique) bool { return slices.Equal(b.Columns, u.Columns) })
	})
}

// addKeys gives a table that may have rows further unique and foreign keys, if its rows allow it. unchanged is
// the result of requireUnchanged.
func (s *Session) addKeys(ctx context.Context, r *Result, old *schema.Table, unchanged Change, t *ddl.Table, carryOut func() error) error {
	return s.asOne(ctx, func() error {
		for _, u := range newKeysIn(t, old) {
			if err := s.noTwins(r, old, u); err != nil {
				return err
			}
		}
		for _, x := range newIndexesIn(t, old) {
			if err := s.noTwinsOf(r, old, &x); err != nil {
				return err
			}
		}
		var held heldOf
		for _, ref := range t.References {
			if err := s.noOrphans(r, old, t.Foreign(ref.Name), &held); err != nil {
				return err
			}
		}
		changes, err := held.changes()
		if err != nil {
			return err
		}
		if err := s.change(ctx, append(changes, unchanged)...); err != nil {
			return err
		}
		return carryOut()
	})
}

// noTwins refuses a unique key that two rows of a table have. One with a new column is looked at when that
// is filled.
func (s *Session) noTwins(r *Result, t *schema.Table, u schema.Unique) error {
	list, whole := make([]string, len(u.Columns)), make([]string, len(u.Columns))
	for i, k := range u.Columns {
		if t.Schema.Index(k) < 0 {
			return nil
		}
		list[i] = quoteIdent(k)
		whole[i] = list[i] + " IS NOT NULL"
	}
	return s.noneTwice(r, t, u.Name, u.Columns, list, whole)
}

// noneTwice refuses a unique index by which two rows of a table are alike. list are its values as SQL, whole is
// what rows fulfil that it is about.
func (s *Session) noneTwice(r *Result, t *schema.Table, index string, names, list, whole []string) error {
	columns := strings.Join(list, ", ")
	twin, err := s.first(r, "SELECT "+columns+" FROM "+sqlName(t.Name)+" WHERE "+strings.Join(whole, " AND ")+
		" GROUP BY "+columns+" HAVING count(*) > 1 LIMIT 1")
	if err != nil || twin == nil {
		return err
	}
	return sqlerr.New(sqlerr.UniqueViolation, "could not create unique index %q", index).WithDetail("%s is duplicated.", describeKey(r.fnCtx, names, twin.Cols, 0))
}

// first returns the first row of a query as a part of a statement, nil for none.
func (s *Session) first(r *Result, text string) (*column.Batch, error) {
	return s.firstAs(r, text, false)
}

// firstOfAll is first among all rows, whatever the session may see. The client must have written no part of the text but names.
func (s *Session) firstOfAll(r *Result, text string) (*column.Batch, error) {
	return s.firstAs(r, text, true)
}

func (s *Session) firstAs(r *Result, text string, unguarded bool) (*column.Batch, error) {
	list, err := s.parse(text, false)
	if err != nil {
		return nil, err
	}
	list[0].Unguarded = unguarded
	q, err := s.prepare(r.ctx, &list[0], nil)
	if err != nil {
		return nil, err
	}
	return s.firstOf(r, q)
}
