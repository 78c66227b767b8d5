package fn

import (
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

var normalForms = map[string]norm.Form{"NFC": norm.NFC, "NFD": norm.NFD, "NFKC": norm.NFKC, "NFKD": norm.NFKD}

// registerUnicode registers normalize and IS NORMALIZED.
func registerUnicode(r *registry) {
	form := func(c *call, i int) (norm.Form, error) {
		if len(c.args) < 2 {
			return norm.NFC, nil
		}
		f, ok := normalForms[strings.ToUpper(c.str(1, i))]
		if !ok {
			return f, sqlerr.New(sqlerr.InvalidParameter, "invalid normalization form: %s", c.str(1, i))
		}
		return f, nil
	}
	for _, args := range []string{"(text)", "(text,text)"} {
		r.row("normalize"+args+" text", func(c *call, i int) error {
			f, err := form(c, i)
			if err != nil {
				return err
			}
			return c.putBytes(f.Bytes(c.bytes(0, i)))
		})
		r.row("is_normalized"+args+" bool", func(c *call, i int) error {
			f, err := form(c, i)
			if err != nil {
				return err
			}
			return c.putBool(f.IsNormal(c.bytes(0, i)))
		})
	}
}
