package textfn

import (
	"github.com/alluviumdb/alluvium/internal/fulltext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerTextMatch registers text_match(text, query).
func registerTextMatch(r *fn.Registry) {
	r.Row("text_match(text,text) bool", textMatch)
	r.Alias("text_match", "textmatch")
}

// ParseTextMatch parses the query of text_match, and reserves the memory of the result in c.
func ParseTextMatch(c *fn.Call, query []byte) (*fulltext.Query, error) {
	if err := c.Reserve(fn.MulSize(len(query), queryWorkFactor)); err != nil {
		return nil, err
	}
	return fn.Compile(c.Ctx, func() (*fulltext.Query, error) {
		q, err := fulltext.Parse(string(query))
		if err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid TEXT_MATCH query: %w", err)
		}
		return q, nil
	})
}

// The bytes of memory for each byte of a query and of a text, if their words have one letter.
const queryWorkFactor, wordsWorkFactor = 64, 16

func textMatch(c *fn.Call, i int) error {
	m, err := fn.Memoize(c, func() (*fulltext.Matcher, error) {
		q, err := ParseTextMatch(c, c.Bytes(1, i))
		if err != nil {
			return nil, err
		}
		return fulltext.NewMatcher(q, c.CancelCheck()), nil
	}, 1)
	if err != nil {
		return err
	}
	if err := c.Reserve(fn.MulSize(c.ArgSize(0, i), wordsWorkFactor)); err != nil {
		return err
	}
	ok, err := m.Match(c.Bytes(0, i))
	if err != nil {
		return err
	}
	return c.PutBool(ok)
}
