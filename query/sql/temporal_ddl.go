package sql

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Versioning holds the temporal clauses of CREATE TABLE.
type Versioning struct {
	Key []string
	// Forward is true for VALID_TIME FORWARD (from), where a row is valid until the key's next row.
	// It is false for PERIOD FOR VALID_TIME (from, to).
	Forward  bool
	From, To string // names of the valid-time columns, if any
	At       int    // byte offset of the first clause
	Retain   Retention
	// PartitionBy is nil where the statement has no such clause.
	PartitionBy []PartitionTerm
	Period      string // the name in PERIOD FOR name, or "" for VALID_TIME
	// RowStart and RowEnd name the columns GENERATED ALWAYS AS ROW START and ROW END, and SystemPeriod
	// the columns of PERIOD FOR SYSTEM_TIME.
	RowStart, RowEnd string
	SystemPeriod     []string
	// Implicit is true if the statement declares PERIOD FOR name without WITH SYSTEM VERSIONING.
	// The table is system-versioned anyway, and the client gets a notice.
	Implicit bool
}

// PartitionTerm is a part of PARTITION BY: a column, or unit(column), such as month(vf).
type PartitionTerm struct {
	Unit, Column string
	At           int
}

// Versioning returns the temporal clauses of a CREATE TABLE, or nil.
func (s *Statement) Versioning() *Versioning {
	e, _ := s.within(extVersioning)
	return e.Versioning
}

// versioning extracts KEY, PERIOD FOR VALID_TIME, VALID_TIME FORWARD, WITH SYSTEM VERSIONING,
// PARTITION BY and RETAIN from CREATE TABLE.
func versioning(s *source, toks []token, i int) (int, error) {
	open := i + 1
	for ; open < len(toks) && toks[open].kind != '(' && toks[open].kind != ';'; open++ {
	}
	if !s.begins(toks, i) || !s.is(toks, i+1, "table") || open >= len(toks) || toks[open].kind != '(' {
		return 0, nil
	}
	v, system := &Versioning{At: -1}, false
	end, err := s.versionedColumns(toks, open, v)
	if err != nil {
		return 0, err
	}
	for ; !s.ends(toks, end); end++ {
		switch {
		case s.is(toks, end, "with") && s.is(toks, end+1, "system") && s.is(toks, end+2, "versioning"):
			s.blank(toks[end].start, toks[end+2].end)
			system = true
			end += 2
		case s.is(toks, end, "retain"):
			last, err := s.retain(toks, end, &v.Retain)
			if err != nil {
				return 0, err
			}
			s.blank(toks[end].start, toks[last-1].end)
			end = last - 1
		case system && s.is(toks, end, "partition") && s.is(toks, end+1, "by"):
			last, err := s.partitionBy(toks, end, &v.PartitionBy)
			if err != nil {
				return 0, err
			}
			s.blank(toks[end].start, toks[last-1].end)
			end = last - 1
		}
	}
	switch rowTimes := v.RowStart+v.RowEnd != "" || v.SystemPeriod != nil; {
	case rowTimes && (!system || !slices.Equal(v.SystemPeriod, []string{v.RowStart, v.RowEnd})):
		return 0, sqlerr.New(sqlerr.SyntaxError, "the system-time definition is incomplete or inconsistent").At(toks[i].start).
			WithHint("Declare a ROW START and a ROW END column, list both in PERIOD FOR SYSTEM_TIME, and add WITH SYSTEM VERSIONING.")
	case v.At < 0 && !system:
		return 0, nil
	case !system && v.Period == "":
		return 0, sqlerr.New(sqlerr.SyntaxError, "a table with VALID_TIME requires WITH SYSTEM VERSIONING after the column list").At(v.At)
	}
	v.Implicit = !system
	s.extend(toks[i].start, extension{Kind: extVersioning, Start: toks[i].start, End: toks[i].start, Versioning: v})
	return end - i, nil
}

// versionedColumns extracts temporal elements from the column list at token open and returns the
// next token index.
func (s *source) versionedColumns(toks []token, open int, v *Versioning) (int, error) {
	last := s.closed(toks, open) - 1
	kept := false // true once an ordinary column or constraint has been left for PostgreSQL's parser
	for at := open + 1; at < last; {
		end := at
		for ; end < last && toks[end].kind != ','; end++ {
			if s.is(toks, end, "without") && s.follows(toks, end, "system", "versioning") {
				return 0, sqlerr.Unsupported("a column WITHOUT SYSTEM VERSIONING").At(toks[end].start)
			}
			s.rowTime(toks, end, at, v)
			if toks[end].kind == '(' {
				end = s.closed(toks, end) - 1
			}
		}
		took, err := s.versionedPart(toks, at, v)
		if err != nil {
			return 0, err
		}
		switch {
		case !took:
			kept = true
		case kept: // also blank the preceding comma
			s.blank(toks[at-1].start, toks[end-1].end)
		default:
			s.blank(toks[at].start, toks[min(end, last-1)].end)
		}
		at = end + 1
	}
	return last + 1, nil
}

// rowTime extracts GENERATED ALWAYS AS ROW START or ROW END at token i. toks[name] is the name of
// the column being defined. A repeated clause is left to the parser, which rejects it.
func (s *source) rowTime(toks []token, i, name int, v *Versioning) {
	switch {
	case !s.is(toks, i, "generated") || !s.follows(toks, i, "always", "as", "row"):
		return
	case s.is(toks, i+4, "start") && v.RowStart == "":
		v.RowStart = s.nameAt(toks, name)
	case s.is(toks, i+4, "end") && v.RowEnd == "":
		v.RowEnd = s.nameAt(toks, name)
	default:
		return
	}
	s.blank(toks[i].start, toks[i+4].end)
}

// versionedPart parses one table element and reports whether it is a temporal clause.
func (s *source) versionedPart(toks []token, i int, v *Versioning) (bool, error) {
	at, dst := i, []*string{&v.From, &v.To}
	switch {
	case s.is(toks, i, "key") && toks[i+1].kind == '(':
		names, err := s.nameList(toks, i+1)
		v.Key = names
		return true, err
	case s.is(toks, i, "period") && s.follows(toks, i, "for", "system_time"):
		names, err := s.nameList(toks, i+3)
		v.SystemPeriod = append(v.SystemPeriod, names...)
		return true, err
	case s.is(toks, i, "period") && s.is(toks, i+1, "for") && s.nameAt(toks, i+2) != "":
		v.Period = s.periodName(toks, i+2)
		i += 3
	case s.is(toks, i, "valid_time") && s.is(toks, i+1, "forward"):
		v.Forward = true
		i, dst = i+2, dst[:1]
	default:
		return false, nil
	}
	if v.From != "" {
		return false, sqlerr.New(sqlerr.SyntaxError, "a table can have only one valid time definition").At(toks[at].start)
	}
	v.At = toks[at].start
	names, err := s.nameList(toks, i)
	if err == nil && len(names) != len(dst) {
		err = sqlerr.New(sqlerr.SyntaxError, "wrong number of valid-time columns: expected %d, got %d", len(dst), len(names)).At(v.At)
	}
	for k := range dst {
		if err == nil {
			*dst[k] = names[k]
		}
	}
	return true, err
}

// nameAt returns the case-folded identifier at token i, or "".
func (s *source) nameAt(toks []token, i int) string {
	if names, _ := s.dotted(toks, i); len(names) == 1 {
		return names[0]
	}
	return ""
}

// periodName is like nameAt, but returns "" for VALID_TIME.
func (s *source) periodName(toks []token, i int) string {
	if s.is(toks, i, "valid_time") {
		return ""
	}
	return s.nameAt(toks, i)
}

// nameList reads names in parentheses.
func (s *source) nameList(toks []token, i int) (names []string, err error) {
	if i >= len(toks) || toks[i].kind != '(' {
		return nil, sqlerr.New(sqlerr.SyntaxError, "expected a parenthesized list of column names").At(s.offsetOf(toks, i))
	}
	for i++; i < len(toks) && toks[i].kind != ')'; i++ {
		if toks[i].kind == ',' {
			continue
		}
		id, ok := readIdent(s.text[toks[i].start:toks[i].end], toks[i].kind)
		if !ok {
			return nil, sqlerr.New(sqlerr.SyntaxError, "expected a column name").At(toks[i].start)
		}
		names = append(names, folded(id))
	}
	return names, nil
}

// retain parses RETAIN with a SYSTEM_TIME period, a VALID_TIME period or both, and returns the next
// token index.
func (s *source) retain(toks []token, i int, r *Retention) (int, error) {
	start := i
	for i++; ; i += 2 {
		dst := &r.System
		switch {
		case s.is(toks, i, "system_time"):
		case s.is(toks, i, "valid_time"):
			dst = &r.Valid
		case i == start+1:
			return i, sqlerr.New(sqlerr.SyntaxError, "RETAIN requires SYSTEM_TIME or VALID_TIME").At(s.offsetOf(toks, i))
		default:
			return i, nil
		}
		period := ""
		if !s.is(toks, i+1, "forever") {
			if i+1 >= len(toks) || toks[i+1].kind != tokString {
				return i, sqlerr.New(sqlerr.SyntaxError, "RETAIN requires an interval such as '7 years', or FOREVER").At(s.offsetOf(toks, i+1))
			}
			period = s.literal(toks[i+1])
		}
		*dst = &period
	}
}

// partitionBy parses PARTITION BY (column, unit(column), …) and returns the next token index. An
// empty list yields a non-nil slice.
func (s *source) partitionBy(toks []token, i int, terms *[]PartitionTerm) (int, error) {
	kind := func(at int) int {
		if at >= len(toks) {
			return 0
		}
		return int(toks[at].kind)
	}
	wrong := func(at int) (int, error) {
		return at, sqlerr.New(sqlerr.SyntaxError, "invalid PARTITION BY clause for a temporal table").At(s.offsetOf(toks, at)).
			WithHint("Use key columns or a time unit of the valid-time start column, as in PARTITION BY (id, month(valid_from)).")
	}
	if i += 2; kind(i) != '(' {
		return wrong(i)
	}
	*terms = []PartitionTerm{}
	if kind(i+1) == ')' {
		return i + 2, nil
	}
	for kind(i) != ')' {
		if i++; i >= len(toks) {
			return wrong(i)
		}
		id, ok := readIdent(s.text[toks[i].start:toks[i].end], toks[i].kind)
		if !ok {
			return wrong(i)
		}
		term := PartitionTerm{Column: folded(id), At: toks[i].start}
		if i++; kind(i) == '(' {
			names, err := s.nameList(toks, i)
			if err != nil || len(names) != 1 || kind(i+2) != ')' {
				return wrong(i + 1)
			}
			term.Unit, term.Column, i = term.Column, names[0], i+3
		}
		if kind(i) != ',' && kind(i) != ')' {
			return wrong(i)
		}
		*terms = append(*terms, term)
	}
	return i + 1, nil
}

// alterTemporal parses ALTER TABLE with RETAIN, PARTITION BY, ADD SYSTEM VERSIONING or ADD PERIOD, which
// PostgreSQL's grammar lacks.
func alterTemporal(s *source, toks []token, i int) (int, error) {
	if !s.begins(toks, i) || !s.is(toks, i+1, "table") {
		return 0, nil
	}
	at := i + 2
	if s.is(toks, at, "only") {
		at++
	}
	_, clause := s.dotted(toks, at)
	partitions := s.is(toks, clause, "partition") && s.is(toks, clause+1, "by")
	adds := s.is(toks, clause, "add") && (s.follows(toks, clause, "system", "versioning") || s.follows(toks, clause, "period", "for"))
	if !partitions && !adds && !s.is(toks, clause, "retain") {
		return 0, nil
	}
	return command("ALTER TABLE", []string{"table"}, func(s *source, toks []token, _ int, c *Command) (int, error) {
		next, err := s.tableName(toks, at, c)
		switch {
		case err != nil:
			return next, err
		case adds:
			return s.addVersioning(toks, next, c)
		case partitions:
			return s.partitionBy(toks, next, &c.PartitionBy)
		}
		return s.retain(toks, next, &c.Retain)
	})(s, toks, i)
}

// addVersioning parses ADD SYSTEM VERSIONING or ADD PERIOD FOR name (from, to) at token i.
func (s *source) addVersioning(toks []token, i int, c *Command) (next int, err error) {
	c.Versioning, next = &Versioning{At: toks[i].start}, i+3
	if s.is(toks, i+1, "period") {
		if s.is(toks, i+3, "system_time") {
			return 0, sqlerr.Unsupported("ALTER TABLE … ADD PERIOD FOR SYSTEM_TIME").At(toks[i].start).
				WithHint("Use ADD SYSTEM VERSIONING, and read the system time from _asserted_at.")
		}
		if i+4 >= len(toks) || toks[i+4].kind != '(' || s.nameAt(toks, i+3) == "" {
			return 0, sqlerr.New(sqlerr.SyntaxError, "ADD PERIOD FOR requires a name and a list of two columns").At(toks[i].start)
		}
		next = s.closed(toks, i+4)
		_, err = s.versionedPart(toks[:next], i+1, c.Versioning)
	}
	if err == nil && next < len(toks) && toks[next].kind == ',' {
		err = s.unsupportedAlter(toks[i], "SYSTEM VERSIONING or PERIOD")
	}
	return next, err
}
