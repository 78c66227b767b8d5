package sql

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Diff holds the arguments of DIFF after the table name:
//
//	DIFF(t, VERSION 1, VERSION 2, VALID_TIME FROM a TO b, KEYS WHERE k = 7)
//
// The expressions are SQL text, for Builder.Expression to parse into the query that DIFF expands to.
type Diff struct {
	From, To         Excerpt // points in system time, without VERSION or TAG
	FromKind, ToKind PointKind
	// Valid is the kind of the valid-time filter, with bounds ValidFrom and ValidTo. ValidFrom is
	// empty if there is no filter.
	Valid                      TimeKind
	ValidFrom, ValidTo         Excerpt
	ValidFromKind, ValidToKind PointKind
	Key                        []string // the columns of KEY (…), which identify the rows of a view
	Keys                       Excerpt  // the KEYS WHERE condition on key columns, if any
}

// Excerpt is the text of an expression that is parsed separately from its statement.
type Excerpt struct {
	Text   string
	Offset int // the location of Text in the statement, or 0 if Text was generated
}

func (s *source) excerpt(start, end int) Excerpt { return Excerpt{s.text[start:end], start} }

// DiffOf returns the arguments of a DIFF call, or nil if it names only a table.
func (s *Statement) DiffOf(f *pg.FuncCall) *Diff { return s.extensions[int(f.Location)].Diff }

// HistoryCall returns "history" or "diff" and the name of the relation if f, a function in FROM, is one of these two.
// Otherwise relation is nil. f may be nil.
func HistoryCall(f *pg.FuncCall) (function string, relation *pg.ColumnRef) {
	if len(f.GetFuncname()) != 1 || len(f.Args) == 0 {
		return "", nil
	}
	if function = f.Funcname[0].GetString_().GetSval(); function != "history" && function != "diff" {
		return "", nil
	}
	return function, f.Args[0].GetColumnRef()
}

// Shadowed reports whether a HISTORY call has WITH SHADOWED, which includes events
// superseded within their own commit.
func (s *Statement) Shadowed(f *pg.FuncCall) bool {
	return s.extensions[int(f.Location)].Kind == extShadowed
}

// diffArgs parses the arguments of DIFF after the table name.
func diffArgs(s *source, toks []token, i int) (int, error) {
	if i == 0 || i+2 >= len(toks) || toks[i+1].kind != '(' || !s.inFrom(toks, i) {
		return 0, nil
	}
	names, first := s.dotted(toks, i+2)
	end := s.closed(toks, i+1) - 1
	if len(names) == 0 || first >= end || toks[first].kind != ',' {
		return 0, nil
	}
	d := &Diff{}
	var err error
	next := first
	for n := 0; next < end && toks[next].kind == ','; n++ {
		if next, err = s.diffArg(toks, next+1, end, n, d); err != nil {
			return 0, err
		}
	}
	if next != end || d.To.Text == "" {
		return 0, sqlerr.New(sqlerr.SyntaxError,
			"DIFF requires a table and two points in time, as in DIFF(t, VERSION 1, VERSION 2)").
			At(toks[min(next, end)].start).
			WithHint("The arguments can be followed by VALID_TIME FROM a TO b, and by KEYS WHERE with a condition on the key.")
	}
	s.extend(toks[i].start, extension{Kind: extDiff, Start: toks[first].start, End: toks[end-1].end, Diff: d})
	return end - i, nil
}

// diffArg parses the n-th argument after the table and returns the next token index.
func (s *source) diffArg(toks []token, i, end, n int, d *Diff) (int, error) {
	switch {
	case n < 2 && (s.is(toks, i, "committed") || s.is(toks, i, "pending")):
		// The timestamp 'infinity' selects the latest commit that the statement can see.
		*[]*Excerpt{&d.From, &d.To}[n] = Excerpt{Text: "'infinity'"}
		if s.is(toks, i, "pending") {
			*[]*PointKind{&d.FromKind, &d.ToKind}[n] = PointPending
		}
		return i + 1, nil
	case n < 2:
		var point TimePoint
		next, err := s.timePoint(toks, i, &point)
		if err != nil || next > end {
			return i, err
		}
		if p := s.points[len(s.points)-1]; n == 0 {
			d.From, d.FromKind = s.excerpt(p.start, p.end), point.Kind
		} else {
			d.To, d.ToKind = s.excerpt(p.start, p.end), point.Kind
		}
		return next, nil
	case s.is(toks, i, "valid_time"):
		before, c := len(s.points), &TimeClause{}
		next, err := s.timeClause(toks, i+1, c, true)
		if err != nil || next > end {
			return i, err
		}
		d.Valid, d.ValidFromKind, d.ValidToKind = c.Kind, c.From.Kind, c.To.Kind
		for k, p := range s.points[before:] {
			*[]*Excerpt{&d.ValidFrom, &d.ValidTo}[k] = s.excerpt(p.start, p.end)
		}
		return next, nil
	case s.is(toks, i, "key"):
		names, err := s.nameList(toks, i+1)
		d.Key = names
		return s.closed(toks, i+1), err
	case s.is(toks, i, "keys") && s.is(toks, i+1, "where") && i+2 < end:
		next := i + 2
		for ; next < end && toks[next].kind != ','; next++ {
			if toks[next].kind == '(' {
				next = s.closed(toks, next) - 1
			}
		}
		if next == i+2 {
			return i, nil
		}
		d.Keys = s.excerpt(toks[i+2].start, toks[next-1].end)
		return next, nil
	}
	return i, nil
}

// shadowed parses WITH SHADOWED and attaches it to the preceding HISTORY.
func shadowed(s *source, toks []token, i int) (int, error) {
	if !s.follows(toks, i, "shadowed") {
		return 0, nil
	}
	for k := range s.preceding(toks, i) {
		if s.is(toks, k, "history") && toks[k+1].kind == '(' {
			s.extend(toks[k].start, extension{Kind: extShadowed, Start: toks[i].start, End: toks[i+1].end})
			return 2, nil
		}
	}
	return 0, sqlerr.New(sqlerr.SyntaxError, "WITH SHADOWED is only allowed after HISTORY(table)").At(toks[i].start)
}
