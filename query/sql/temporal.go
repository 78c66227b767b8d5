package sql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Times holds the temporal clauses of a table reference: FOR SYSTEM_TIME, FOR VALID_TIME, FOR TAG,
// which sets both, and FOR PORTION OF VALID_TIME.
type Times struct {
	System, Valid *TimeClause // the system-time and valid-time clauses; each is nil if absent
	Period        string      // the name in FOR PORTION OF, or "" for VALID_TIME
	Portion       bool        // Valid comes from FOR PORTION OF
	At            int         // byte offset of the first clause
}

// TimeClause selects a point or range on one time axis.
type TimeClause struct {
	Kind TimeKind
	From TimePoint
	// To is the end of a range. In "AS OF a UNLIKE b" it holds b. DIFF generates that form, which
	// reads the table as of a but lets the scan omit rows that are the same as of b.
	To TimePoint
	// Formula, if set, is a tag whose definitions of views and functions are applied to the rows as of
	// From. Only DIFF generates it.
	Formula TimePoint
	// Current is set by WITH CURRENT SCHEMA.
	Current bool
	// Symmetric is set by BETWEEN SYMMETRIC, whose bounds can be in either order.
	Symmetric bool
}

// TimeKind is the form of a TimeClause.
type TimeKind uint8

// Kinds of TimeClause.
const (
	TimeAsOf    TimeKind = iota // AS OF e, CONTAINS e
	TimeFromTo                  // FROM a TO b, excluding b
	TimeBetween                 // BETWEEN a AND b, including b
	TimeAll
	// TimeEvents selects the table's stored change events instead of row versions, with the schema
	// as of From. VERIFY uses it.
	TimeEvents
	// TimeShadowed is like TimeAll, but also selects writes that were overwritten within the same
	// commit.
	TimeShadowed
	// TimeChanges selects the row versions between two system times, in either order. Unchanged
	// keys may be omitted, and _sys_from is NULL for preexisting rows. DIFF uses it.
	TimeChanges
	// TimeExpired selects the stored change events that EXPIRE would remove if it dropped the
	// history before the system time From. A valid-time clause sets the corresponding cutoff in
	// valid time.
	TimeExpired
)

// TimePoint is a point in system time or valid time.
type TimePoint struct {
	Kind PointKind
	Node *pg.Node // the expression for the time, commit number or tag name
}

// PointKind is the way a TimePoint is specified.
type PointKind uint8

// Kinds of TimePoint.
const (
	PointTime    PointKind = iota // a date or timestamp
	PointVersion                  // VERSION n: the number of a commit
	PointTag                      // TAG 'name'
	// PointPending is the latest commit plus the transaction's own writes. Its Node is 'infinity'.
	PointPending
)

// TimesOf returns the temporal clauses of a table, or nil.
func (s *Statement) TimesOf(r *pg.RangeVar) *Times { return s.extensions[int(r.Location)].Times }

// within returns an extension of the given kind that starts inside this statement. The side table
// is shared by all statements of one text, so it may also hold extensions of other statements.
func (s *Statement) within(kind extensionKind) (extension, bool) {
	for _, e := range s.extensions {
		if e.Kind == kind && e.Start >= s.Offset && e.Start < max(s.End, s.Offset+1) {
			return e, true
		}
	}
	return extension{}, false
}

// pointText is the byte range of an expression in an extension clause. parsePoints later parses the
// expression and stores it in the TimePoint.
type pointText struct {
	start, end int
	into       *TimePoint
}

// parsePoints parses each pending expression at its original offset in a blank string, which
// preserves locations.
func (s *source) parsePoints() error {
	const before = "select "
	for _, p := range s.points {
		text, err := s.work.pad(p.start-len(before), before+s.text[p.start:p.end])
		if err != nil {
			return err
		}
		parsed, err := parseText(text, false, false, s.work)
		if err != nil {
			return err
		}
		// Keep the syntax extensions of any subqueries in the expression.
		for at, e := range parsed[0].extensions {
			if e.Kind == extJoin {
				// Reject ASOF, SEMI and similar joins in a subquery of AS OF (…). JoinOf matches
				// these keywords to joins by byte offset, so it would attach the keyword to a join
				// of the outer query.
				return sqlerr.Unsupported(strings.ToUpper(e.Text) + " JOIN inside a point-in-time expression").At(at)
			}
			if s.inCommand(at) || s.inTableCopy(at) {
				// Commands and COPY evaluate time expressions without Statement.extensions, so they
				// would silently ignore a nested clause such as FOR SYSTEM_TIME.
				return sqlerr.Unsupported("temporal syntax in a subquery of this statement").At(at)
			}
			s.extend(at, e)
		}
		list := parsed[0].Node.GetSelectStmt().GetTargetList()
		if len(list) != 1 {
			// The text was not a single expression. For example, ALL parses as SELECT ALL with no
			// outputs.
			return sqlerr.New(sqlerr.SyntaxError, "%q is not a valid point in time", s.text[p.start:p.end]).At(p.start)
		}
		p.into.Node = list[0].GetResTarget().Val
	}
	return nil
}

// inTableCopy reports whether a byte offset is part of a COPY of a table, as opposed to a query.
func (s *source) inTableCopy(at int) bool {
	toks := tokens(s.text[:at])
	first := len(toks)
	for !s.begins(toks, first) {
		first--
	}
	return s.is(toks, first, "copy") && first+1 < len(toks) && toks[first+1].kind != '('
}

// inCommand reports whether a byte offset is part of a Command.
func (s *source) inCommand(at int) bool {
	for _, e := range s.exts {
		if e.Kind == extCommand && e.Start <= at && at < e.End {
			return true
		}
	}
	return false
}

// forTime parses FOR SYSTEM_TIME, FOR VALID_TIME or FOR TAG after a table or its alias.
func forTime(s *source, toks []token, i int) (int, error) {
	if i == 0 || toks[i-1].kind == '.' || i+1 >= len(toks) {
		return 0, nil
	}
	at := toks[i].start
	times := &Times{At: at}
	c := &TimeClause{}
	next, err := i+2, error(nil)
	switch system := s.is(toks, i+1, "system_time"); {
	case system || s.is(toks, i+1, "valid_time"):
		if next, err = s.timeClause(toks, i+2, c, !system); err != nil {
			return 0, err
		}
		if times.Valid = c; system {
			times.System, times.Valid = c, nil
		}
	case s.is(toks, i+1, "tag") && next < len(toks) && (toks[next].kind == tokString || toks[next].kind == tokParam || toks[next].kind == '('):
		start := toks[next].start
		next = s.operand(toks, next)
		c.From.Kind = PointTag
		valid := &TimeClause{From: TimePoint{Kind: PointTag}}
		s.points = append(s.points, pointText{start, toks[next-1].end, &c.From}, pointText{start, toks[next-1].end, &valid.From})
		times.System, times.Valid = c, valid
	default:
		return 0, nil
	}
	if times.System != nil && s.is(toks, next, "with") && s.follows(toks, next, "current", "schema") {
		times.System.Current = true
		next += 3
	}
	table := s.timesOf
	if s.timesEnd != i {
		// This clause does not directly follow another temporal clause, so find the table that it
		// applies to.
		if table = s.tableBefore(toks, i); table < 0 {
			table = s.asOfJoinTable(toks, i)
		}
		if table < 0 {
			return 0, sqlerr.Unsupported("FOR " + strings.ToUpper(s.text[toks[i+1].start:toks[i+1].end]) + " on anything other than a table or view").At(at).
				WithHint("Put the clause after the table names inside the subquery.")
		}
	}
	s.timesOf, s.timesEnd = table, next
	return next - i, s.addTimes(toks[table].start, toks[next-1].end, times)
}

// addTimes merges the temporal clauses t into the clauses already recorded for the table at byte
// offset key. end is the byte offset at which t ends.
func (s *source) addTimes(key, end int, t *Times) error {
	s.blank(t.At, end)
	e, ok := s.exts[key]
	switch {
	case ok && e.Kind != extTimes:
		return sqlerr.Unsupported("combining AS OF SNAPSHOT with FOR SYSTEM_TIME or FOR VALID_TIME").At(t.At)
	case ok && (e.Times.System != nil && t.System != nil || e.Times.Valid != nil && t.Valid != nil):
		return sqlerr.New(sqlerr.SyntaxError, "FOR SYSTEM_TIME or FOR VALID_TIME specified more than once for a table").At(t.At)
	case ok:
		if t.System == nil {
			t.System = e.Times.System
		}
		if t.Valid == nil {
			t.Valid = e.Times.Valid
		}
		t.Portion, t.Period, t.At = t.Portion || e.Times.Portion, cmp.Or(t.Period, e.Times.Period), e.Times.At
	}
	if s.exts == nil {
		s.exts = map[int]extension{}
	}
	s.exts[key] = extension{Kind: extTimes, Start: t.At, End: end, Times: t}
	return nil
}

func (s *source) is(toks []token, i int, word string) bool {
	return i < len(toks) && isWord(s.text, toks[i], word)
}

// timeClause parses the clause after SYSTEM_TIME or VALID_TIME and returns the next token index.
func (s *source) timeClause(toks []token, i int, c *TimeClause, valid bool) (int, error) {
	between := func(kind TimeKind, word string) (int, error) {
		c.Kind = kind
		i, err := s.timePoint(toks, i+1, &c.From)
		if err != nil {
			return i, err
		}
		if !s.is(toks, i, word) {
			return i, s.badTime(toks, i)
		}
		return s.timePoint(toks, i+1, &c.To)
	}
	switch {
	case s.is(toks, i, "as") && s.is(toks, i+1, "of"):
		next, err := s.timePoint(toks, i+2, &c.From)
		if err == nil && !valid && s.is(toks, next, "unlike") {
			return s.timePoint(toks, next+1, &c.To)
		}
		return next, err
	case s.is(toks, i, "contains") && valid:
		return s.timePoint(toks, i+1, &c.From)
	case s.is(toks, i, "from"):
		return between(TimeFromTo, "to")
	case s.is(toks, i, "between"):
		if valid && s.is(toks, i+1, "symmetric") {
			return i, sqlerr.Unsupported("BETWEEN SYMMETRIC for valid time").At(toks[i].start)
		}
		if c.Symmetric = s.is(toks, i+1, "symmetric"); c.Symmetric || s.is(toks, i+1, "asymmetric") {
			i++
		}
		return between(TimeBetween, "and")
	case s.is(toks, i, "all") && !valid && s.is(toks, i+1, "with") && s.is(toks, i+2, "shadowed"):
		c.Kind = TimeShadowed
		return i + 3, nil
	case s.is(toks, i, "all"):
		c.Kind = TimeAll
		return i + 1, nil
	case s.is(toks, i, "changes") && !valid:
		return between(TimeChanges, "to")
	case s.is(toks, i, "forgotten") && !valid && s.is(toks, i+1, "before"):
		c.Kind, c.Current = TimeExpired, true
		return s.timePoint(toks, i+2, &c.From)
	case s.is(toks, i, "events") && !valid:
		c.Kind = TimeEvents
		if s.is(toks, i+1, "of") {
			return s.timePoint(toks, i+2, &c.From)
		}
		return i + 1, nil
	}
	return i, s.badTime(toks, i)
}

func (s *source) badTime(toks []token, i int) error {
	at := len(s.text)
	if i < len(toks) {
		at = toks[i].start
	}
	return sqlerr.New(sqlerr.SyntaxError, "invalid FOR SYSTEM_TIME or FOR VALID_TIME clause").At(at).
		WithHint("Use AS OF a, FROM a TO b, BETWEEN a AND b, or ALL, where a and b are each a date, a timestamp, VERSION n or TAG 'name'.")
}

// timePoint parses a point in time and returns the next token index.
func (s *source) timePoint(toks []token, i int, p *TimePoint) (int, error) {
	named := func(kind tokenKind) bool {
		return i+1 < len(toks) && (toks[i+1].kind == tokParam || toks[i+1].kind == kind || toks[i+1].kind == '(')
	}
	switch {
	case s.is(toks, i, "version") && named(tokNumber):
		p.Kind = PointVersion
		i++
	case s.is(toks, i, "tag") && named(tokString):
		p.Kind = PointTag
		i++
	}
	end := s.expression(toks, i)
	if end == i {
		return i, s.badTime(toks, i)
	}
	s.points = append(s.points, pointText{toks[i].start, toks[end-1].end, p})
	return end, nil
}

// expression skips operands joined by operators or AT TIME ZONE, and returns the next token index.
func (s *source) expression(toks []token, i int) int {
	end := s.operand(toks, i)
	for end > i && end < len(toks) {
		start := end + 1
		if s.is(toks, end, "at") && s.follows(toks, end, "time", "zone") {
			start += 2
		} else if toks[end].kind != tokOp {
			break
		}
		next := s.operand(toks, start)
		if next == start {
			break
		}
		end = next
	}
	return end
}

// operand skips a possibly typed literal, parameter, name, call or parenthesized expression, with
// any casts. It returns the next token index, or i if there is no operand.
func (s *source) operand(toks []token, i int) int {
	at := i
	if at < len(toks) && toks[at].kind == tokOp {
		at++
	}
	if at >= len(toks) {
		return i
	}
	switch toks[at].kind {
	case tokNumber, tokString, tokParam:
		at++
	case '(':
		at = s.closed(toks, at)
	case tokWord, tokQuoted:
		if s.is(toks, at, "case") {
			at = s.skipNested(toks, at, "case", "end")
			break
		}
		interval := s.is(toks, at, "interval")
		if at = s.typeOrCall(toks, at); at < len(toks) && toks[at].kind == tokString {
			at++
		}
		if interval && s.isIntervalField(toks, at) {
			if at++; s.is(toks, at, "to") && s.isIntervalField(toks, at+1) {
				at += 2
			}
		}
	default:
		return i
	}
	for at+2 < len(toks) {
		switch {
		case toks[at].kind == '[':
			at = s.skipNested(toks, at, "[", "]")
		case toks[at].kind == ':' && toks[at+1].kind == ':':
			at = s.typeOrCall(toks, at+2)
		default:
			return at
		}
	}
	return at
}

// typeOrCall skips a name, a function call or a type name, and returns the next token index.
func (s *source) typeOrCall(toks []token, i int) int {
	if i++; s.is(toks, i, "precision") || s.is(toks, i, "varying") {
		i++
	}
	for i+1 < len(toks) && toks[i].kind == '.' {
		i += 2
	}
	if i < len(toks) && toks[i].kind == '(' {
		i = s.closed(toks, i)
	}
	if (s.is(toks, i, "with") || s.is(toks, i, "without")) && s.follows(toks, i, "time", "zone") {
		i += 3
	}
	return i
}

func (s *source) isIntervalField(toks []token, i int) bool {
	return slices.ContainsFunc([]string{"year", "month", "day", "hour", "minute", "second"}, func(w string) bool { return s.is(toks, i, w) })
}

// skipNested returns the index after the matching closing delimiter, as closed does for
// parentheses.
func (s *source) skipNested(toks []token, i int, opening, closing string) int {
	for depth := 0; i < len(toks); i++ {
		switch strings.ToLower(s.text[toks[i].start:toks[i].end]) {
		case opening:
			depth++
		case closing:
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return i
}

// closed returns the index after the parenthesis that matches token i.
func (s *source) closed(toks []token, i int) int {
	depth := 0
	for ; i < len(toks); i++ {
		switch toks[i].kind {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return i
}

// forPortion parses FOR PORTION OF VALID_TIME FROM a TO b after the target of DELETE or UPDATE.
func forPortion(s *source, toks []token, i int) (int, error) {
	if i == 0 || toks[i-1].kind == '.' || !s.follows(toks, i, "portion", "of") {
		return 0, nil
	}
	if name := s.nameAt(toks, i+3); name == "" || name == "system_time" {
		return 0, sqlerr.New(sqlerr.SyntaxError,
			"FOR PORTION OF can only be used with VALID_TIME or the name of the table's valid-time period").At(toks[i].start)
	}
	c := &TimeClause{}
	next, err := s.timeClause(toks, i+4, c, true)
	if err != nil {
		return 0, err
	}
	if c.Kind != TimeFromTo {
		return 0, sqlerr.New(sqlerr.SyntaxError, "FOR PORTION OF VALID_TIME requires FROM a TO b").At(toks[i].start)
	}
	table := s.changedTable(toks, i)
	if table < 0 {
		return 0, sqlerr.New(sqlerr.SyntaxError, "FOR PORTION OF is only allowed after the target table of DELETE or UPDATE").At(toks[i].start)
	}
	return next - i, s.addTimes(toks[table].start, toks[next-1].end, &Times{Valid: c, Portion: true, Period: s.periodName(toks, i+3), At: toks[i].start})
}

// changedTable returns the first token of the DELETE or UPDATE target that directly precedes token
// i, or -1.
func (s *source) changedTable(toks []token, i int) int {
	for range 2 { // the second iteration skips an alias
		name := s.nameBefore(toks, i)
		if name <= 0 {
			return -1
		}
		before := name - 1
		if s.is(toks, before, "only") && before > 0 {
			before--
		}
		if s.is(toks, before, "update") || before > 0 && s.is(toks, before, "from") && s.is(toks, before-1, "delete") {
			return name
		}
		if i = name; s.is(toks, i-1, "as") {
			i--
		}
	}
	return -1
}

// begins reports whether a statement begins at a token.
func (s *source) begins(toks []token, i int) bool { return i == 0 || toks[i-1].kind == ';' }

// put parses the prefix of PUT INTO table [(columns)] query. Parse wraps the query in an INSERT,
// for which Statement.IsPut returns true.
func put(s *source, toks []token, i int) (int, error) {
	begins := s.begins(toks, i) || s.is(toks, i-1, "as") || s.is(toks, i-1, "explain") || s.is(toks, i-1, "analyze")
	if !begins || !s.follows(toks, i, "into") || i+2 >= len(toks) {
		return 0, nil
	}
	ins := &pg.InsertStmt{Relation: &pg.RangeVar{Inh: true, Relpersistence: "p", Location: int32(toks[i+2].start)}}
	names, next := s.dotted(toks, i+2)
	if len(names) == 0 || len(names) > 2 {
		return 0, sqlerr.New(sqlerr.SyntaxError, "PUT INTO requires a table name").At(toks[i].start)
	}
	ins.Relation.Relname = names[len(names)-1]
	if len(names) == 2 {
		ins.Relation.Schemaname = names[0]
	}
	if next < len(toks) && toks[next].kind == '(' && !s.is(toks, next+1, "select") && !s.is(toks, next+1, "values") &&
		!s.is(toks, next+1, "with") && !s.is(toks, next+1, "table") {
		for next++; next < len(toks) && toks[next].kind != ')'; next++ {
			if toks[next].kind == ',' {
				continue
			}
			id, ok := readIdent(s.text[toks[next].start:toks[next].end], toks[next].kind)
			if !ok {
				return 0, sqlerr.New(sqlerr.SyntaxError, "PUT INTO requires a list of column names").At(toks[next].start)
			}
			ins.Cols = append(ins.Cols, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Name: folded(id), Location: int32(toks[next].start)}}})
		}
		next++
	}
	s.extend(toks[i].start, extension{Kind: extPut, Start: toks[i].start, End: toks[min(next, len(toks))-1].end, Insert: ins})
	return next - i, nil
}

// folded applies PostgreSQL's case folding to an identifier.
func folded(id Ident) string {
	if id.Quoted {
		return id.Name
	}
	return strings.ToLower(id.Name)
}

// dotted parses a qualified name such as a.b and returns the next token index.
func (s *source) dotted(toks []token, i int) (names []string, next int) {
	for i < len(toks) {
		id, ok := readIdent(s.text[toks[i].start:toks[i].end], toks[i].kind)
		if !ok {
			return names, i
		}
		names = append(names, folded(id))
		if i++; i >= len(toks) || toks[i].kind != '.' {
			return names, i
		}
		i++
	}
	return names, i
}

// wrapPut wraps the parsed query of a PUT INTO in its INSERT node.
func wrapPut(n *pg.Node, ins *pg.InsertStmt) *pg.Node {
	switch v := n.GetNode().(type) {
	case *pg.Node_PrepareStmt:
		v.PrepareStmt.Query = wrapPut(v.PrepareStmt.Query, ins)
		return n
	case *pg.Node_ExplainStmt:
		v.ExplainStmt.Query = wrapPut(v.ExplainStmt.Query, ins)
		return n
	}
	ins.SelectStmt = n
	return &pg.Node{Node: &pg.Node_InsertStmt{InsertStmt: ins}}
}

// IsPut reports whether the statement is PUT INTO, which the syntax tree represents as an INSERT.
func (s *Statement) IsPut() bool {
	_, ok := s.within(extPut)
	return ok
}
