package sysfn

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// HistoryCheckName names the function that the planner adds to as-of joins. The function fails if a row
// refers to a point in time whose history has expired.
const HistoryCheckName = "_must_know"

// TagCheckName names the function that the planner adds if a relation cannot be read at some tags. The
// function fails with its second argument as the reason if its first argument is true, and otherwise
// returns false.
const TagCheckName = "_reject_tag"

func registerHistory(r *fn.Registry) {
	r.Row(TagCheckName+"(bool,text) bool", func(c *fn.Call, i int) error {
		if c.Bool(0, i) {
			return sqlerr.New(sqlerr.ObjectNotInState, "%s", c.Str(1, i)).WithHint("Exclude such tags with WHERE, or write the name of the tag as a literal.")
		}
		return c.PutBool(false)
	})
	r.Row(HistoryCheckName+"(int8,int8) bool null", func(c *fn.Call, i int) error {
		if !c.IsNull(0, i) && c.Int64(0, i) < c.Int64(1, i) {
			return historyExpiredError("the history at commit %d has expired: the earliest readable commit is %d", c.Int64(0, i), c.Int64(1, i))
		}
		return c.PutBool(true)
	})
	r.Row(HistoryCheckName+"(timestamptz,timestamptz) bool null", func(c *fn.Call, i int) error {
		if !c.IsNull(0, i) && c.Int64(0, i) < c.Int64(1, i) {
			text := func(arg int) string { return time.UnixMicro(c.Int64(arg, i)).UTC().Format(time.RFC3339Nano) }
			return historyExpiredError("the history at %s has expired: the earliest readable time is %s", text(0), text(1))
		}
		return c.PutBool(true)
	})
	r.Row("_commit_author(int8) text session", commitText(func(author, _ string) string { return author }))
	r.Row("_commit_message(int8) text session", commitText(func(_, message string) string { return message }))
	r.Row("erasures_since_tag(text) int8[] session", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			list, err := s.ErasuresSinceTag(c.Str(0, i))
			if err != nil {
				return err
			}
			for _, n := range list {
				c.Out.Elems.Append(column.IntValue(schema.Int64, int64(n)))
			}
			return c.EndList()
		})
	})
}

// commitText returns a row function that takes a commit number. It looks up each commit once per
// batch.
func commitText(pick func(author, message string) string) func(*fn.Call, int) error {
	return func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			if c.Memo == nil {
				c.Memo = map[int64]string{}
			}
			known, commit := c.Memo.(map[int64]string), c.Int64(0, i)
			text, ok := known[commit]
			if !ok {
				author, message, err := s.DescribeCommit(c.Ctx, uint64(commit))
				if err != nil {
					return err
				}
				text = pick(author, message)
				known[commit] = text
			}
			if text == "" {
				return c.PutNull()
			}
			return c.PutStr(text)
		})
	}
}

func historyExpiredError(message string, args ...any) error {
	return sqlerr.New(sqlerr.HistoryExpired, message, args...).
		WithHint("Each row of the joined table supplies its own AS OF time. Use WHERE to exclude rows whose time is older than the retained history.")
}
