package sql

import (
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// CommitClause holds the options of COMMIT MESSAGE 'text' TOKEN 'text' IF HEAD = n
// IMPORTED AT 'time', which may appear in any order.
type CommitClause struct {
	// ImportedAt is the original system time of imported history, or nil.
	ImportedAt *string

	Message, Token string
	HasHead        bool
	Head           uint64
}

// CommitClause returns the options of a COMMIT statement, or nil.
func (s *Statement) CommitClause() *CommitClause {
	e, _ := s.within(extCommit)
	return e.Commit
}

// commitClause parses the options after COMMIT [WORK | TRANSACTION].
func commitClause(s *source, toks []token, i int) (int, error) {
	if !s.begins(toks, i) {
		return 0, nil
	}
	k := i + 1
	if s.is(toks, k, "work") || s.is(toks, k, "transaction") {
		k++
	}
	c, start := &CommitClause{}, k
	for {
		text := k+1 < len(toks) && toks[k+1].kind == tokString
		switch {
		case s.is(toks, k, "message") && text:
			c.Message = s.literal(toks[k+1])
			k += 2
		case s.is(toks, k, "token") && text:
			c.Token = s.literal(toks[k+1])
			k += 2
		case s.is(toks, k, "imported") && s.is(toks, k+1, "at") && k+2 < len(toks) && toks[k+2].kind == tokString:
			c.ImportedAt = new(s.literal(toks[k+2]))
			k += 3
		case s.is(toks, k, "if") && s.is(toks, k+1, "head"):
			n, next, err := s.count(toks, k+2)
			if err != nil {
				return 0, err
			}
			c.HasHead, c.Head, k = true, n, next
		case k == start:
			return 0, nil
		default:
			s.extend(toks[i].start, extension{Kind: extCommit, Start: toks[i].start, End: toks[i].start, Commit: c})
			s.blank(toks[start].start, toks[k-1].end)
			return k - i, nil
		}
	}
}

// literal unquotes a string literal.
func (s *source) literal(t token) string {
	v := s.text[t.start:t.end]
	if len(v) >= 2 && v[0] == '\'' {
		return sqlquote.Unquote(v)
	}
	// The parser decodes the other forms, such as E'...' and $$...$$.
	if tree, err := pg.Parse("select " + v); err == nil {
		for _, target := range tree.Stmts[0].Stmt.GetSelectStmt().GetTargetList() {
			if text := target.GetResTarget().GetVal().GetAConst().GetSval(); text != nil {
				return text.Sval
			}
		}
	}
	return v
}

// count parses an unsigned integer, optionally preceded by =.
func (s *source) count(toks []token, i int) (uint64, int, error) {
	if i < len(toks) && s.text[toks[i].start:toks[i].end] == "=" {
		i++
	}
	if i >= len(toks) || toks[i].kind != tokNumber {
		return 0, i, sqlerr.New(sqlerr.SyntaxError, "expected a commit number").At(s.offsetOf(toks, i))
	}
	n, err := strconv.ParseUint(s.text[toks[i].start:toks[i].end], 10, 63)
	if err != nil {
		return 0, i, sqlerr.New(sqlerr.SyntaxError, "%q is not a valid commit number", s.text[toks[i].start:toks[i].end]).At(toks[i].start)
	}
	return n, i + 1, nil
}

// offsetOf returns the byte offset of token i, or the text length if there is no such token.
func (s *source) offsetOf(toks []token, i int) int {
	if i < len(toks) {
		return toks[i].start
	}
	return len(s.text)
}

// Command is a statement outside PostgreSQL's grammar, such as one that manages tags, legal holds
// or masks.
type Command struct {
	Name  string       // the command's keywords, such as CREATE TAG or VERIFY
	Table *pg.RangeVar // nil if the command names no table
	Tag   string       // the name of a tag or a legal hold
	// At is the system time to tag or roll back to. A nil Node means now. Valid is the valid time
	// of a tag. For a legal hold, Valid and Until bound the held range.
	At, Valid, Until TimePoint
	Message          string // the MESSAGE clause, or the REASON of a legal hold
	// From and To are the commit range of VERIFY and CREATE HOLD, where 0 means unbounded. For
	// REPEAT AUDIT, From is the number of the audit log entry.
	From, To uint64
	// Where is the condition of CREATE HOLD and ERASE as text, "" for none.
	Where string
	// Query is the text of the query in RECEIPT FOR. From is the commit of its AT VERSION clause.
	Query string
	// Hold is set by CREATE TAG … HOLD, and DryRun by EXPIRE … DRY RUN.
	Hold, DryRun bool
	Retain       Retention // set by ALTER TABLE … RETAIN
	// PartitionBy is set only by ALTER TABLE … PARTITION BY.
	PartitionBy []PartitionTerm
	Mask        *MaskClause // set by CREATE MASK and DROP MASK
	Segments    []string    // set by FREEZE SEGMENTS
	Versioning  *Versioning // set by ALTER TABLE … ADD SYSTEM VERSIONING and ADD PERIOD
}

// Retention holds the clause RETAIN SYSTEM_TIME 'period' VALID_TIME 'period'. A field is nil if its
// time axis is omitted, and "" for FOREVER.
type Retention struct{ System, Valid *string }

// command returns the rule for a Command. read receives the index of the token after the command's
// keywords and returns the index of the first token that it did not consume.
func command(name string, words []string, read func(s *source, toks []token, i int, c *Command) (int, error)) rule {
	return func(s *source, toks []token, i int) (int, error) {
		if !s.begins(toks, i) || !s.follows(toks, i, words...) {
			return 0, nil
		}
		c := &Command{Name: name}
		end, err := read(s, toks, i+1+len(words), c)
		if err != nil {
			return 0, err
		}
		if !s.ends(toks, end) {
			return 0, sqlerr.New(sqlerr.SyntaxError, "syntax error at or near %q", s.text[toks[end].start:toks[end].end]).At(toks[end].start)
		}
		s.extend(toks[i].start, extension{Kind: extCommand, Start: toks[i].start, End: toks[end-1].end, Command: c})
		copy(s.parse[toks[i].start:], "show a") // a placeholder statement that Parse replaces
		return end - i, nil
	}
}

// tableName reads the table of a command.
func (s *source) tableName(toks []token, i int, c *Command) (int, error) {
	names, next := s.dotted(toks, i)
	if len(names) == 0 || len(names) > 2 {
		return i, sqlerr.New(sqlerr.SyntaxError, "%s requires a table name", c.Name).At(s.offsetOf(toks, i))
	}
	c.Table = &pg.RangeVar{Relname: names[len(names)-1], Inh: true, Location: int32(toks[i].start)}
	if len(names) == 2 {
		c.Table.Schemaname = names[0]
	}
	return next, nil
}

// tagName reads the name of a tag.
func (s *source) tagName(toks []token, i int, c *Command) (int, error) {
	if i >= len(toks) || toks[i].kind != tokString {
		return i, sqlerr.New(sqlerr.SyntaxError, "%s requires a tag name as a string literal", c.Name).At(s.offsetOf(toks, i))
	}
	c.Tag = s.literal(toks[i])
	return i + 1, nil
}

// message parses an optional MESSAGE 'text'.
func (s *source) message(toks []token, i int, c *Command) int {
	if s.is(toks, i, "message") && i+1 < len(toks) && toks[i+1].kind == tokString {
		c.Message = s.literal(toks[i+1])
		return i + 2
	}
	return i
}

func readCreateTag(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tagName(toks, i, c)
	if err == nil && s.is(toks, i, "on") {
		i, err = s.tableName(toks, i+1, c)
	}
	if err == nil && s.is(toks, i, "at") {
		i, err = s.timePoint(toks, i+1, &c.At)
	}
	if err == nil && s.is(toks, i, "valid_time") {
		i, err = s.timePoint(toks, i+1, &c.Valid)
	}
	if err == nil && s.is(toks, i, "with") && s.is(toks, i+1, "hold") {
		i++
	}
	if err == nil && s.is(toks, i, "hold") {
		c.Hold = true
		i++
	}
	return s.message(toks, i, c), err
}

func readDropTag(s *source, toks []token, i int, c *Command) (int, error) {
	return s.tagName(toks, i, c)
}

func readRollback(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tableName(toks, i, c)
	switch {
	case err != nil:
		return i, err
	case !s.is(toks, i, "to"):
		return i, sqlerr.New(sqlerr.SyntaxError, "ROLLBACK TABLE requires TO VERSION n, TO TAG 'name' or TO followed by a timestamp").At(s.offsetOf(toks, i))
	}
	i, err = s.timePoint(toks, i+1, &c.At)
	return s.message(toks, i, c), err
}

func readVerify(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tableName(toks, i, c)
	if err == nil && s.is(toks, i, "from") {
		if c.From, i, err = s.count(toks, i+1); err == nil && s.is(toks, i, "to") {
			c.To, i, err = s.count(toks, i+1)
		}
	}
	return i, err
}

// readRepeat parses the audit log entry number that follows REPEAT AUDIT.
func readRepeat(s *source, toks []token, i int, c *Command) (int, error) {
	n, next, err := s.count(toks, i)
	if err != nil {
		return i, sqlerr.New(sqlerr.SyntaxError, "REPEAT AUDIT requires an entry number from system.audit").At(s.offsetOf(toks, i))
	}
	c.From = n
	return next, nil
}

// readReceipt reads the rest of RECEIPT [AT VERSION n] FOR query.
func readReceipt(s *source, toks []token, i int, c *Command) (_ int, err error) {
	if s.is(toks, i, "at") && s.is(toks, i+1, "version") {
		if c.From, i, err = s.count(toks, i+2); err != nil {
			return i, err
		}
		if c.From == 0 {
			return i, sqlerr.New(sqlerr.UnknownCommit, "commit 0 does not exist")
		}
	}
	if !s.is(toks, i, "for") || s.ends(toks, i+1) {
		return i, sqlerr.New(sqlerr.SyntaxError, "RECEIPT requires a query, as in RECEIPT FOR SELECT …").At(s.offsetOf(toks, i))
	}
	end := i + 1
	for !s.ends(toks, end) {
		end++
	}
	c.Query = s.text[toks[i+1].start:toks[end-1].end]
	return end, nil
}

// setTime parses SET [LOCAL | SESSION] SYSTEM_TIME or VALID_TIME with a multi-token value. The tree
// gets only the first token. Statement.TimeSetting returns the full value.
func setTime(s *source, toks []token, i int) (int, error) {
	k := i + 1
	if s.is(toks, k, "local") || s.is(toks, k, "session") {
		k++
	}
	if !s.begins(toks, i) || !s.is(toks, k, "system_time") && !s.is(toks, k, "valid_time") || k+3 >= len(toks) {
		return 0, nil
	}
	first, end := k+2, k+3
	if s.ends(toks, end) {
		return 0, nil
	}
	for !s.ends(toks, end) {
		end++
	}
	s.extend(toks[i].start, extension{Kind: extSetTime, Start: toks[i].start, End: toks[i].start, Text: s.text[toks[first].start:toks[end-1].end]})
	s.blank(toks[first+1].start, toks[end-1].end)
	return end - i, nil
}

// TimeSetting returns the multi-token value of SET SYSTEM_TIME or SET VALID_TIME, or "" if the tree
// holds the whole value.
func (s *Statement) TimeSetting() string {
	e, _ := s.within(extSetTime)
	return e.Text
}

// readNothing parses a command without arguments.
func readNothing(_ *source, _ []token, i int, _ *Command) (int, error) { return i, nil }

// skipUnchanged parses SKIP UNCHANGED at the end of a PUT INTO statement.
func skipUnchanged(s *source, toks []token, i int) (int, error) {
	if !s.follows(toks, i, "unchanged") || !s.ends(toks, i+2) {
		return 0, nil
	}
	for k := i - 1; k >= 0 && toks[k].kind != ';'; k-- {
		if e := s.exts[toks[k].start]; e.Kind == extPut && e.Start == toks[k].start {
			e.Text = "skip unchanged"
			s.exts[e.Start] = e
			s.blank(toks[i].start, toks[i+1].end)
			return 2, nil
		}
	}
	return 0, sqlerr.New(sqlerr.SyntaxError, "SKIP UNCHANGED is only allowed after the VALUES list or query of PUT INTO").At(toks[i].start)
}

// SkipsUnchanged reports whether a PUT INTO has the SKIP UNCHANGED option.
func (s *Statement) SkipsUnchanged() bool {
	e, _ := s.within(extPut)
	return e.Text != ""
}
