package sql

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// CommitClause is what COMMIT says of the commit that it makes:
// COMMIT MESSAGE 'text' TOKEN 'text' IF HEAD = n, in any order.
type CommitClause struct {
	Message, Token string
	HasHead        bool
	Head           uint64
}

// CommitClause returns that of a COMMIT, nil without one.
func (s *Statement) CommitClause() *CommitClause {
	e, _ := s.within(ExtCommit)
	return e.Commit
}

// commitClause reads what stands behind COMMIT [WORK | TRANSACTION].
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
		case s.is(toks, k, "if") && s.is(toks, k+1, "head"):
			n, next, err := s.count(toks, k+2)
			if err != nil {
				return 0, err
			}
			c.HasHead, c.Head, k = true, n, next
		case k == start:
			return 0, nil
		default:
			s.extend(toks[i].start, Extension{Kind: ExtCommit, Start: toks[i].start, End: toks[i].start, Commit: c})
			s.blank(toks[start].start, toks[k-1].end)
			return k - i, nil
		}
	}
}

// literal returns the value of a text.
func (s *source) literal(t token) string {
	v := s.text[t.start:t.end]
	if len(v) >= 2 && v[0] == '\'' {
		return strings.ReplaceAll(v[1:len(v)-1], "''", "'")
	}
	return v
}

// count reads a whole number, with = before it or not.
func (s *source) count(toks []token, i int) (uint64, int, error) {
	if i < len(toks) && s.text[toks[i].start:toks[i].end] == "=" {
		i++
	}
	if i >= len(toks) || toks[i].kind != tokNumber {
		return 0, i, sqlerr.New(sqlerr.SyntaxError, "expected a commit number").At(s.place(toks, i))
	}
	n, err := strconv.ParseUint(s.text[toks[i].start:toks[i].end], 10, 63)
	if err != nil {
		return 0, i, sqlerr.New(sqlerr.SyntaxError, "%q is not a valid commit number", s.text[toks[i].start:toks[i].end]).At(toks[i].start)
	}
	return n, i + 1, nil
}

// place is where token i begins, or the end of the text.
func (s *source) place(toks []token, i int) int {
	if i < len(toks) {
		return toks[i].start
	}
	return len(s.text)
}

// Command is a statement about versions of temporal tables, or about masks, of which the grammar knows nothing.
type Command struct {
	Name  string       // as it is written: CREATE TAG, ROLLBACK TABLE, VERIFY, …
	Table *pg.RangeVar // nil without one
	Tag   string       // the name of a tag or a hold
	// At is the state that is tagged, or returned to; the present where Node is nil. Valid is the
	// valid time that a tag has beside it, or the beginning of what a hold keeps, up to Until.
	At, Valid, Until TimePoint
	Message          string // also the REASON of a hold
	From, To         uint64 // of VERIFY and CREATE HOLD: commits, 0 for all; From is the entry of REPEAT AUDIT
	// Where is the condition of CREATE HOLD and ERASE as text, "" for none.
	Where string
	// Hold tells that CREATE TAG makes a hold as well, DryRun that EXPIRE only tells what it would do.
	Hold, DryRun bool
	Retain       Retention // of ALTER TABLE … RETAIN
	// PartitionBy is that of ALTER TABLE … PARTITION BY, nil for other commands.
	PartitionBy []PartitionTerm
	Mask        *MaskClause // of CREATE MASK and DROP MASK
}

// Retention is RETAIN SYSTEM_TIME 'period' VALID_TIME 'period': nil where a time is not named, "" for FOREVER.
type Retention struct{ System, Valid *string }

// command makes a rule of a function that reads a command from the token behind its name on, and
// returns the one behind it.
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
		s.extend(toks[i].start, Extension{Kind: ExtCommand, Start: toks[i].start, End: toks[end-1].end, Command: c})
		copy(s.parse[toks[i].start:], "show a") // a statement for the grammar; Parse puts another in its place
		return end - i, nil
	}
}

// tableName reads the table of a command.
func (s *source) tableName(toks []token, i int, c *Command) (int, error) {
	names, next := s.dotted(toks, i)
	if len(names) == 0 || len(names) > 2 {
		return i, sqlerr.New(sqlerr.SyntaxError, "%s requires a table name", c.Name).At(s.place(toks, i))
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
		return i, sqlerr.New(sqlerr.SyntaxError, "%s requires a tag name as a string literal", c.Name).At(s.place(toks, i))
	}
	c.Tag = s.literal(toks[i])
	return i + 1, nil
}

// message reads MESSAGE 'text' where it stands.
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
		return i, sqlerr.New(sqlerr.SyntaxError, "ROLLBACK TABLE requires TO VERSION n, TO TAG 'name' or TO followed by a timestamp").At(s.place(toks, i))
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

// readRepeat reads the rest of REPEAT AUDIT: the number of an entry.
func readRepeat(s *source, toks []token, i int, c *Command) (int, error) {
	n, next, err := s.count(toks, i)
	if err != nil {
		return i, sqlerr.New(sqlerr.SyntaxError, "REPEAT AUDIT requires an entry number from system.audit").At(s.place(toks, i))
	}
	c.From = n
	return next, nil
}

// setTime is SET [LOCAL | SESSION] SYSTEM_TIME or VALID_TIME to something that is more than a literal:
// the tree has its first word, and Statement.TimeSetting all of it.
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
	s.extend(toks[i].start, Extension{Kind: ExtSetTime, Start: toks[i].start, End: toks[i].start, Text: s.text[toks[first].start:toks[end-1].end]})
	s.blank(toks[first+1].start, toks[end-1].end)
	return end - i, nil
}

// TimeSetting returns the value of SET SYSTEM_TIME or SET VALID_TIME, "" for one that the tree has.
func (s *Statement) TimeSetting() string {
	e, _ := s.within(ExtSetTime)
	return e.Text
}

// readNothing is of commands that are their name alone.
func readNothing(_ *source, _ []token, i int, _ *Command) (int, error) { return i, nil }

// skipUnchanged is SKIP UNCHANGED at the end of a PUT INTO.
func skipUnchanged(s *source, toks []token, i int) (int, error) {
	if !s.follows(toks, i, "unchanged") || !s.ends(toks, i+2) {
		return 0, nil
	}
	for k := i - 1; k >= 0 && toks[k].kind != ';'; k-- {
		if e := s.exts[toks[k].start]; e.Kind == ExtPut && e.Start == toks[k].start {
			e.Text = "skip unchanged"
			s.exts[e.Start] = e
			s.blank(toks[i].start, toks[i+1].end)
			return 2, nil
		}
	}
	return 0, sqlerr.New(sqlerr.SyntaxError, "SKIP UNCHANGED is only allowed after the VALUES list or query of PUT INTO").At(toks[i].start)
}

// SkipsUnchanged reports whether a PUT INTO leaves out rows that say what is known already.
func (s *Statement) SkipsUnchanged() bool {
	e, _ := s.within(ExtPut)
	return e.Text != ""
}
