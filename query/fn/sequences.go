package fn

import "github.com/alluviumdb/alluvium/internal/sqlerr"

// Sequences is the part of Session that uses sequences, which are named by their object IDs.
type Sequences interface {
	// NextValue implements nextval.
	NextValue(ctx *Context, oid uint32) (int64, error)
	// CurrentValue implements currval, or lastval if oid is 0.
	CurrentValue(oid uint32) (int64, error)
	// SetValue implements setval. If called is false, the next nextval returns value itself.
	SetValue(ctx *Context, oid uint32, value int64, called bool) error
	// SequenceState returns last_value and is_called of a sequence.
	SequenceState(ctx *Context, oid uint32) (last int64, called bool, err error)
	// SequenceOf returns the name of the sequence of a serial or identity column, or "".
	SequenceOf(table, column string) (string, error)
}

func sequences(ctx *Context) (Sequences, error) {
	if ctx != nil && ctx.Session != nil {
		return ctx.Session, nil
	}
	return nil, sqlerr.Unsupported("using sequences in this context")
}

// SequenceState returns last_value and is_called of a sequence. It fails if ctx has no session.
func SequenceState(ctx *Context, oid uint32) (last int64, called bool, err error) {
	s, err := sequences(ctx)
	if err != nil {
		return 0, false, err
	}
	return s.SequenceState(ctx, oid)
}

func registerSequences(r *registry) {
	with := func(f func(s Sequences, c *call, i int) error) rowFunc {
		return func(c *call, i int) error {
			s, err := sequences(c.ctx)
			if err != nil {
				return err
			}
			return f(s, c, i)
		}
	}
	number := func(c *call, v int64, err error) error {
		if err != nil {
			return err
		}
		return c.PutInt64(v)
	}
	set := func(s Sequences, c *call, i int) error {
		v := c.Int64(1, i)
		return number(c, v, s.SetValue(c.ctx, uint32(c.Int64(0, i)), v, len(c.args) < 3 || c.bool(2, i)))
	}
	for _, f := range []*Func{
		r.row("nextval(regclass) int8 session", with(func(s Sequences, c *call, i int) error {
			v, err := s.NextValue(c.ctx, uint32(c.Int64(0, i)))
			return number(c, v, err)
		})),
		r.row("currval(regclass) int8 session", with(func(s Sequences, c *call, i int) error {
			v, err := s.CurrentValue(uint32(c.Int64(0, i)))
			return number(c, v, err)
		})),
		r.row("lastval() int8 session", with(func(s Sequences, c *call, _ int) error {
			v, err := s.CurrentValue(0)
			return number(c, v, err)
		})),
		r.row("setval(regclass,int8) int8 session", with(set)),
		r.row("setval(regclass,int8,bool) int8 session", with(set)),
	} {
		f.Volatility = Volatile
	}
	r.row("pg_get_serial_sequence(text,text) text session", with(func(s Sequences, c *call, i int) error {
		name, err := s.SequenceOf(c.str(0, i), c.str(1, i))
		switch {
		case err != nil:
			return err
		case name == "":
			return c.PutNull()
		}
		return c.putStr(name)
	}))
}
