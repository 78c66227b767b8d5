package textfn

import (
	"cmp"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

var normalForms = map[string]norm.Form{"NFC": norm.NFC, "NFD": norm.NFD, "NFKC": norm.NFKC, "NFKD": norm.NFKD}

// registerUnicode registers normalize and IS NORMALIZED.
func registerUnicode(r *fn.Registry) {
	form := func(c *fn.Call, i int) (norm.Form, error) {
		if len(c.Args) < 2 {
			return norm.NFC, nil
		}
		f, ok := normalForms[strings.ToUpper(c.Str(1, i))]
		if !ok {
			return f, sqlerr.New(sqlerr.InvalidParameter, "invalid normalization form: %s", c.Str(1, i))
		}
		return f, nil
	}
	for _, args := range []string{"(text)", "(text,text)"} {
		r.Row("normalize"+args+" text", func(c *fn.Call, i int) error {
			f, err := form(c, i)
			if err != nil {
				return err
			}
			var segments norm.Iter // the result can be 11 times as long as the input
			for segments.Init(f, c.Bytes(0, i)); !segments.Done(); {
				next := segments.Next()
				if err := cmp.Or(c.GrowOutput(len(next)), c.CountSteps(len(next))); err != nil {
					return err
				}
				c.Out.Data = append(c.Out.Data, next...)
			}
			return c.EndRow()
		})
		r.Row("is_normalized"+args+" bool", func(c *fn.Call, i int) error {
			f, err := form(c, i)
			if err != nil {
				return err
			}
			return c.PutBool(f.IsNormal(c.Bytes(0, i)))
		})
	}
}
