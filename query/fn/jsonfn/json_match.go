package jsonfn

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerJSONMatch registers json_match(document, condition).
func registerJSONMatch(r *fn.Registry) {
	for _, t := range []string{"json", "jsonb", "text"} {
		r.Row("json_match("+t+",text) bool", jsonMatch)
	}
	r.Alias("json_match", "jsonmatch")
}

// ParseJSONMatch parses the condition of json_match.
func ParseJSONMatch(ctx *fn.Context, cond string) (*jsonmatch.Cond, error) {
	return fn.Compile(ctx, func() (*jsonmatch.Cond, error) {
		c, err := jsonmatch.Parse(cond)
		if err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid JSON_MATCH condition: %w", err)
		}
		return c, nil
	})
}

func jsonMatch(c *fn.Call, i int) error {
	m, err := fn.Memoize(c, func() (*jsonmatch.Matcher, error) {
		cond, err := ParseJSONMatch(c.Ctx, c.Str(1, i))
		if err != nil {
			return nil, err
		}
		return jsonmatch.NewMatcher(cond, c.CancelCheck()), nil
	}, 1)
	if err != nil {
		return err
	}
	return PutMatch(c, m, c.Bytes(0, i))
}

// PutMatch appends whether m matches the document.
func PutMatch(c *fn.Call, m *jsonmatch.Matcher, doc []byte) error {
	ok, err := m.Match(doc)
	if errors.Is(err, jsonmatch.ErrTooManyForms) {
		return sqlerr.New(sqlerr.StatementTooComplex, "JSON_MATCH: %w", err)
	} else if err != nil {
		return err
	}
	return c.PutBool(ok)
}
