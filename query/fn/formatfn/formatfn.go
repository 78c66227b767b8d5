// Package formatfn implements PostgreSQL's template-based formatting functions: to_char,
// to_timestamp, to_date and to_number.
package formatfn

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// Register registers to_char, to_timestamp, to_date and to_number.
func Register(r *fn.Registry) {
	r.Row("to_char(timestamp,text) text", func(c *fn.Call, i int) error { return putFormattedTime(c, i, false) })
	r.Row("to_char(timestamptz,text) text stable", func(c *fn.Call, i int) error { return putFormattedTime(c, i, true) })
	r.Row("to_char(interval,text) text", func(c *fn.Call, i int) error {
		p := fieldsOfInterval(c.Interval(0, i))
		return putTemplate(c, p, c.Str(1, i))
	})
	r.Row("to_timestamp(text,text) timestamptz stable", func(c *fn.Call, i int) error {
		ts, off, err := readTemplate(c.Str(0, i), c.Str(1, i))
		if err != nil {
			return err
		}
		loc, err := fn.SessionZone(c.Ctx)
		switch {
		case err != nil:
			return err
		case off.set:
			return c.PutInt64(ts - off.secs*pgtime.MicrosPerSecond)
		}
		return c.PutInt64(pgtime.FromLocal(loc, ts))
	})
	r.Row("to_date(text,text) date", func(c *fn.Call, i int) error {
		ts, _, err := readTemplate(c.Str(0, i), c.Str(1, i))
		c.PutInt32(pgtime.TimestampToDate(ts))
		return err
	})
	registerNumberChar(r)
}
