package sysfn

import (
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// ServerVersion is the PostgreSQL version that Alluvium emulates.
const ServerVersion = "15.0"

// VersionText is the result of version().
const VersionText = "PostgreSQL " + ServerVersion + " (Alluvium)"

// registerSession registers the session information functions.
func registerSession(r *fn.Registry) {
	user := func(c *fn.Call, i int) error { return c.PutStr(c.Ctx.User) }
	for _, name := range []string{"current_user", "user", "current_role"} {
		r.Row(name+"() name stable", user)
	}
	r.Row("session_user() name stable", func(c *fn.Call, i int) error {
		if c.Ctx.Session != nil {
			return c.PutStr(c.Ctx.Session.SessionUser())
		}
		return user(c, i)
	})
	r.Row("version() text stable", func(c *fn.Call, i int) error { return c.PutStr(VersionText) })
	database := func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error { return c.PutStr(s.Database()) })
	}
	r.Row("current_database() name session", database)
	r.Row("current_catalog() name session", database)
	r.Row("current_schema() name session", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			for _, name := range s.SearchPath() {
				if _, exists := s.LookupRegnamespace(pgtype.QuoteIdent(name)); exists {
					return c.PutStr(name)
				}
			}
			return c.PutNull()
		})
	})
	r.Row("current_schemas(bool) name[] session", currentSchemas)
	registerSettings(r)
	registerBackend(r)
	registerConstants(r)
}

// withSession calls f with the session, which only a broker has.
func withSession(c *fn.Call, f func(fn.Session) error) error {
	if c.Ctx == nil || c.Ctx.Session == nil {
		return sqlerr.Unsupported("calling a session function in this context")
	}
	return f(c.Ctx.Session)
}

func currentSchemas(c *fn.Call, i int) error {
	return withSession(c, func(s fn.Session) error {
		var list []string
		path := s.SearchPath()
		explicit := false
		for _, name := range path {
			explicit = explicit || name == "pg_catalog"
		}
		if c.Bool(0, i) && !explicit {
			list = append(list, "pg_catalog")
		}
		for _, name := range path {
			if name != `"$user"` && (c.Bool(0, i) || name != "pg_catalog") {
				list = append(list, name)
			}
		}
		return c.PutStrings(list)
	})
}

func registerSettings(r *fn.Registry) {
	get := func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			v, ok := s.Setting(strings.ToLower(c.Str(0, i)))
			switch {
			case ok:
				return c.PutStr(v)
			case len(c.Args) > 1 && c.Bool(1, i):
				return c.PutNull()
			}
			return sqlerr.New(sqlerr.UndefinedObject, "unrecognized configuration parameter %q", c.Str(0, i))
		})
	}
	r.Row("current_setting(text) text session", get)
	r.Row("current_setting(text,bool) text session", get)
	set := r.Row("set_config(text,text,bool) text session null", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			if c.IsNull(0, i) {
				return sqlerr.New("22004", "SET requires parameter name")
			}
			name := strings.ToLower(c.Str(0, i))
			value := ""
			if !c.IsNull(1, i) {
				value = c.Str(1, i)
			}
			if err := s.SetSetting(name, value, !c.IsNull(2, i) && c.Bool(2, i)); err != nil {
				return err
			}
			v, _ := s.Setting(name)
			return c.PutStr(v)
		})
	})
	set.Volatility = fn.Volatile
}

func registerBackend(r *fn.Registry) {
	r.Row("pg_backend_pid() int4 session", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error { return c.PutInt32(s.BackendPID()) })
	})
	for name, session := range map[string]bool{"pg_cancel_backend": false, "pg_terminate_backend": true} {
		f := r.Row(name+"(int4) bool session", func(c *fn.Call, i int) error {
			return withSession(c, func(s fn.Session) error { return c.PutBool(s.EndBackend(c.Int32(0, i), session)) })
		})
		f.Volatility = fn.Volatile
	}
	r.Row("pg_sleep(float8) void volatile", func(c *fn.Call, i int) error {
		t := time.NewTimer(time.Duration(min(c.Float64(0, i), 86400) * float64(time.Second)))
		defer t.Stop()
		select {
		case <-t.C:
			return c.PutStr("")
		case <-c.Ctx.Done():
			return sqlerr.Canceled(c.Ctx.Context)
		}
	})
	r.Row("pg_notify(text,text) void volatile null", func(c *fn.Call, i int) error {
		text := func(arg int) string {
			if c.IsNull(arg, i) {
				return ""
			}
			return c.Str(arg, i)
		}
		return withSession(c, func(s fn.Session) error {
			if err := s.Notify(text(0), text(1)); err != nil {
				return err
			}
			return c.PutStr("")
		})
	})
	r.Set("pg_listening_channels() setof (pg_listening_channels text) volatile", func(ctx *fn.Context, _ []column.Value) (*column.Batch, error) {
		out := column.New(schema.Text, 0)
		if ctx.Session != nil {
			for _, name := range ctx.Session.ListeningChannels() {
				out.AppendString(name)
			}
		}
		return fn.OneColumn(out), nil
	})
	r.Row("pg_stat_reset() void volatile", func(c *fn.Call, i int) error { return c.PutStr("") })
	registerAdvisoryLocks(r)
}

// registerConstants registers information functions that need no session. Most return a constant.
func registerConstants(r *fn.Registry) {
	r.Row("pg_is_in_recovery() bool stable", func(c *fn.Call, i int) error { return c.PutBool(false) })
	r.Row("pg_is_wal_replay_paused() bool stable", func(c *fn.Call, i int) error { return c.PutBool(false) })
	r.Row("pg_my_temp_schema() oid stable", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	r.Row("pg_is_other_temp_schema(oid) bool stable", func(c *fn.Call, i int) error { return c.PutBool(false) })
	r.Row("getdatabaseencoding() name stable", func(c *fn.Call, i int) error { return c.PutStr("UTF8") })
	r.Row("pg_client_encoding() name stable", func(c *fn.Call, i int) error { return c.PutStr("UTF8") })
	r.Row("pg_encoding_to_char(int4) name stable", func(c *fn.Call, i int) error {
		switch c.Int32(0, i) {
		case 6:
			return c.PutStr("UTF8")
		case 0:
			return c.PutStr("SQL_ASCII")
		}
		return c.PutStr("")
	})
	r.Row("pg_char_to_encoding(name) int4 stable", func(c *fn.Call, i int) error {
		switch strings.ToLower(strings.NewReplacer("-", "", "_", "").Replace(c.Str(0, i))) {
		case "utf8", "unicode":
			return c.PutInt32(6)
		case "sqlascii":
			return c.PutInt32(0)
		}
		return c.PutInt32(-1)
	})
	null := func(c *fn.Call, i int) error { return c.PutNull() }
	for _, sig := range []string{"inet_server_addr() text", "inet_client_addr() text", "inet_server_port() int4", "inet_client_port() int4"} {
		r.Row(sig+" stable", null)
	}
	r.Row("txid_current() int8 stable", func(c *fn.Call, i int) error { return c.PutInt64(1) })
	r.Row("pg_conf_load_time() timestamptz stable", func(c *fn.Call, i int) error { return c.PutInt64(c.Ctx.NowMicros) })
	r.Row("pg_postmaster_start_time() timestamptz stable", func(c *fn.Call, i int) error { return c.PutInt64(c.Ctx.NowMicros) })
	r.Row("pg_column_size(any) int4 stable", func(c *fn.Call, i int) error {
		if n := c.Args[0].Type.Size(); n > 0 {
			return c.PutInt32(int32(n))
		}
		return c.PutInt32(int32(len(textio.FormatText(nil, c.Ctx, c.Args[0], i)) + 4))
	})
	r.Row("pg_size_pretty(int8) text", func(c *fn.Call, i int) error { return c.PutStr(sizePretty(c.Int64(0, i))) })
	r.Row("pg_size_pretty(numeric) text", func(c *fn.Call, i int) error {
		n, err := pgtype.NumericToInt(c.Numeric(0, i), schema.Int64)
		if err != nil {
			return err
		}
		return c.PutStr(sizePretty(n))
	})
}

// sizePretty implements pg_size_pretty, which switches to the next unit at 10,240.
func sizePretty(n int64) string {
	units := []string{"bytes", "kB", "MB", "GB", "TB", "PB"}
	limit := int64(10 * 1024)
	abs := func(x int64) int64 { return max(x, -x) }
	// For kB and larger units, n counts half units, so that it can be rounded.
	half := false
	for u, name := range units {
		if abs(n) < limit || u == len(units)-1 {
			if half {
				n = halfRounded(n)
			}
			return strconv.FormatInt(n, 10) + " " + name
		}
		// Keep one bit for rounding.
		if u == 0 {
			n >>= 9
			half = true
		} else {
			n >>= 10
		}
		limit = 20*1024 - 1
	}
	return ""
}

func halfRounded(n int64) int64 {
	if n < 0 {
		return (n - 1) / 2
	}
	return (n + 1) / 2
}
