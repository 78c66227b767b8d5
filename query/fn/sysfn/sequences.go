package sysfn

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func sequences(ctx *fn.Context) (fn.Sequences, error) {
	if ctx != nil && ctx.Session != nil {
		return ctx.Session, nil
	}
	return nil, sqlerr.Unsupported("using sequences in this context")
}

// SequenceState returns last_value and is_called of a sequence. It fails if ctx has no session.
func SequenceState(ctx *fn.Context, oid uint32) (last int64, called bool, err error) {
	s, err := sequences(ctx)
	if err != nil {
		return 0, false, err
	}
	return s.SequenceState(ctx, oid)
}

func registerSequences(r *fn.Registry) {
	with := func(f func(s fn.Sequences, c *fn.Call, i int) error) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			s, err := sequences(c.Ctx)
			if err != nil {
				return err
			}
			return f(s, c, i)
		}
	}
	ordered := func(function string, f func(s fn.Sequences, c *fn.Call, i int) error) fn.RowFunc {
		return with(func(s fn.Sequences, c *fn.Call, i int) error {
			var oid uint32
			if len(c.Args) > 0 {
				oid = uint32(c.Int64(0, i))
			}
			if err := s.CheckCallOrder(function, oid, i); err != nil {
				return err
			}
			return f(s, c, i)
		})
	}
	number := func(c *fn.Call, v int64, err error) error {
		if err != nil {
			return err
		}
		return c.PutInt64(v)
	}
	set := func(s fn.Sequences, c *fn.Call, i int) error {
		v := c.Int64(1, i)
		return number(c, v, s.SetValue(c.Ctx, uint32(c.Int64(0, i)), v, len(c.Args) < 3 || c.Bool(2, i)))
	}
	for _, f := range []*fn.Func{
		r.Row("nextval(regclass) int8 session", ordered("nextval", func(s fn.Sequences, c *fn.Call, i int) error {
			v, err := s.NextValue(c.Ctx, uint32(c.Int64(0, i)))
			return number(c, v, err)
		})),
		r.Row("currval(regclass) int8 session", ordered("currval", func(s fn.Sequences, c *fn.Call, i int) error {
			v, err := s.CurrentValue(uint32(c.Int64(0, i)))
			return number(c, v, err)
		})),
		r.Row("lastval() int8 session", ordered("currval", func(s fn.Sequences, c *fn.Call, _ int) error {
			v, err := s.CurrentValue(0)
			return number(c, v, err)
		})),
		r.Row("setval(regclass,int8) int8 session", ordered("setval", set)),
		r.Row("setval(regclass,int8,bool) int8 session", ordered("setval", set)),
	} {
		f.Volatility = fn.Volatile
	}
	r.Row("pg_get_serial_sequence(text,text) text session", with(func(s fn.Sequences, c *fn.Call, i int) error {
		name, err := s.SequenceOf(c.Str(0, i), c.Str(1, i))
		switch {
		case err != nil:
			return err
		case name == "":
			return c.PutNull()
		}
		return c.PutStr(name)
	}))
}
