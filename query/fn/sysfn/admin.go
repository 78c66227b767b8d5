package sysfn

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerAdministration registers the system administration functions that client tools call. Most
// are stubs that return NULL, false or zero.
func registerAdministration(r *fn.Registry) {
	null := func(c *fn.Call, i int) error { return c.PutNull() }
	for _, sig := range []string{
		"pg_get_function_arg_default(oid,int4) text", "pg_sequence_last_value(regclass) int8", "pg_collation_actual_version(oid) text",
		"pg_database_collation_actual_version(oid) text", "pg_relation_filepath(regclass) text", "pg_last_wal_receive_lsn() pg_lsn",
		"pg_last_wal_replay_lsn() pg_lsn", "pg_last_xact_replay_timestamp() timestamptz", "txid_current_if_assigned() int8",
		"pg_current_xact_id_if_assigned() xid8", "pg_xact_commit_timestamp(xid) timestamptz", "pg_current_logfile() text",
		"pg_current_logfile(text) text", "pg_stat_get_last_vacuum_time(oid) timestamptz", "pg_stat_get_last_analyze_time(oid) timestamptz",
	} {
		r.Row(sig+" stable", null)
	}
	for _, sig := range []string{"pg_jit_available() bool", "pg_is_in_backup() bool"} {
		r.Row(sig+" stable", func(c *fn.Call, i int) error { return c.PutBool(false) })
	}
	zero32 := func(c *fn.Call, i int) error { return c.PutInt32(0) }
	r.Row("pg_column_is_updatable(regclass,int2,bool) bool session", func(c *fn.Call, i int) error { return c.PutBool(isUpdatable(c, i)) })
	r.Row("pg_relation_is_updatable(regclass,bool) int4 session", func(c *fn.Call, i int) error {
		if !isUpdatable(c, i) {
			return c.PutInt32(0)
		}
		return c.PutInt32(1<<2 | 1<<3 | 1<<4) // UPDATE, INSERT, DELETE
	})
	for _, sig := range []string{"pg_trigger_depth() int4", "mxid_age(xid) int4", "age(xid) int4"} {
		r.Row(sig+" stable", zero32)
	}
	r.Row("pg_encoding_max_length(int4) int4", func(c *fn.Call, i int) error {
		if c.Int32(0, i) == 6 {
			return c.PutInt32(4)
		}
		return c.PutInt32(1)
	})
	r.Row("pg_blocking_pids(int4) int4[] stable", func(c *fn.Call, i int) error { return c.EndList() })
	r.Row("pg_safe_snapshot_blocking_pids(int4) int4[] stable", func(c *fn.Call, i int) error { return c.EndList() })
	r.Row("pg_export_snapshot() text volatile", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			name, err := s.ExportSnapshot(c.Ctx)
			if err != nil {
				return err
			}
			return c.PutStr(name)
		})
	})
	r.Row("pg_current_wal_lsn() pg_lsn stable", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	r.Row("pg_current_wal_insert_lsn() pg_lsn stable", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	r.Row("pg_wal_lsn_diff(pg_lsn,pg_lsn) numeric", func(c *fn.Call, i int) error {
		return c.PutDecimal(column.DecimalFromInt64(c.Int64(0, i)-c.Int64(1, i), 0))
	})
	r.Row("-(pg_lsn,pg_lsn) numeric", func(c *fn.Call, i int) error {
		return c.PutDecimal(column.DecimalFromInt64(c.Int64(0, i)-c.Int64(1, i), 0))
	})
	for _, sign := range []struct {
		op string
		by int64
	}{{"+", 1}, {"-", -1}} {
		r.Row(sign.op+"(pg_lsn,numeric) pg_lsn", func(c *fn.Call, i int) error {
			n, err := pgtype.NumericToInt(c.Numeric(1, i), schema.Int64)
			if err != nil {
				return err
			}
			return c.PutInt64(c.Int64(0, i) + sign.by*n)
		})
	}
	r.Row("pg_current_xact_id() xid8 stable", func(c *fn.Call, i int) error { return c.PutInt64(1) })
	r.Row("pg_notification_queue_usage() float8 stable", func(c *fn.Call, i int) error { return c.PutFloat64(0) })
	for _, sig := range []string{
		"pg_stat_get_backend_idset() setof (pg_stat_get_backend_idset int4)",
		"pg_get_publication_tables(text) setof (relid oid, attrs int2vector)",
		"pg_tablespace_databases(oid) setof (pg_tablespace_databases oid)",
		"pg_sequence_parameters(oid) setof (start_value int8, minimum_value int8, maximum_value int8, increment int8, cycle_option bool, cache_size int8, data_type oid)",
	} {
		f := r.Set(sig, nil)
		f.EvalSet = emptyOf(f.SetCols)
	}
	r.Row("oidvectortypes(oidvector) text stable", func(c *fn.Call, i int) error {
		l := c.List(0, i)
		names := make([]string, l.N)
		for k := range names {
			names[k], _ = pgtype.FormatType(uint32(l.Int64s[k]), -1)
		}
		return c.PutStr(strings.Join(names, ", "))
	})
	r.Row("pg_size_bytes(text) int8", func(c *fn.Call, i int) error { return putSizeBytes(c, c.Str(0, i)) })
	for _, name := range []string{
		"pg_index_has_property(regclass,text)",
		"pg_index_column_has_property(regclass,int4,text)",
		"pg_indexam_has_property(oid,text)",
	} {
		r.Row(name+" bool stable", null)
	}
	registerACL(r)
	registerIdentify(r)
}

// isUpdatable reports whether the relation in argument 0 is updatable.
func isUpdatable(c *fn.Call, i int) bool {
	d, ok := describer(c)
	return ok && d.IsUpdatable(uint32(c.Int64(0, i)))
}

// registerACL registers the functions on access privileges.
func registerACL(r *fn.Registry) {
	r.Row("acldefault(char,oid) aclitem[] session", func(c *fn.Call, i int) error {
		privileges := map[string][2]string{
			"r": {"", "arwdDxt"}, "c": {"", ""}, "s": {"", "rwU"}, "d": {"Tc", "CTc"}, "f": {"X", "X"}, "l": {"U", "U"},
			"L": {"", "rw"}, "n": {"", "UC"}, "t": {"", "C"}, "F": {"", "U"}, "S": {"", "U"}, "T": {"U", "U"}, "p": {"", "sA"},
		}
		p, ok := privileges[c.Str(0, i)]
		if !ok {
			return sqlerr.New(sqlerr.InvalidParameter, "unrecognized object type abbreviation: %s", c.Str(0, i))
		}
		return withSession(c, func(s fn.Session) error {
			owner, _ := s.RoleName(uint32(c.Int64(1, i)))
			var list []string
			if p[0] != "" {
				list = append(list, "="+p[0]+"/"+owner)
			}
			if p[1] != "" {
				list = append(list, owner+"="+p[1]+"/"+owner)
			}
			return c.PutStrings(list)
		})
	})
}

// schemaOfVisible returns the quoted schema of the relation that an unqualified name refers to.
func schemaOfVisible(s fn.Session, name string) string {
	oid, _ := s.LookupRegclass(name)
	for _, space := range append([]string{"pg_catalog", "pg_temp"}, s.SearchPath()...) {
		space = pgtype.QuoteIdent(space)
		if found, ok := s.LookupRegclass(space + "." + name); ok && found == oid {
			return space
		}
	}
	return schema.PublicSchema
}

// registerIdentify registers the functions that name objects of the catalog.
func registerIdentify(r *fn.Registry) {
	r.Set("pg_identify_object(oid,oid,int4) setof (type text, schema text, name text, identity text) session",
		func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
			kind, namespace, name, identity := column.New(schema.Text, 1), column.New(schema.Text, 1), column.New(schema.Text, 1), column.New(schema.Text, 1)
			b := &column.Batch{N: 1, Cols: []*column.Vector{kind, namespace, name, identity}}
			full, ok := "", false
			if !fn.AnyNull(args) && ctx.Session != nil {
				full, ok = ctx.Session.RegclassName(uint32(args[1].I))
			}
			if !ok {
				for _, v := range b.Cols {
					v.AppendNull()
				}
				return b, nil
			}
			schemaName, table, qualified := strings.Cut(full, ".")
			if !qualified {
				schemaName, table = schemaOfVisible(ctx.Session, full), full
			}
			kind.AppendString("table")
			namespace.AppendString(schemaName)
			name.AppendString(table)
			identity.AppendString(schemaName + "." + table)
			return b, nil
		})
	r.Row("current_query() text session", func(c *fn.Call, i int) error { return c.PutNull() })
}

// putSizeBytes implements pg_size_bytes for a size such as "1.5 GB".
func putSizeBytes(c *fn.Call, s string) error {
	text := strings.TrimSpace(s)
	end := strings.IndexFunc(text, func(r rune) bool { return r != '.' && r != '-' && r != '+' && (r < '0' || r > '9') })
	number, unit := text, ""
	if end >= 0 {
		number, unit = text[:end], strings.ToLower(strings.TrimSpace(text[end:]))
	}
	shift := map[string]uint{"": 0, "b": 0, "bytes": 0, "kb": 10, "mb": 20, "gb": 30, "tb": 40, "pb": 50}
	by, ok := shift[unit]
	if !ok {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid size: %q", s).WithDetail("Invalid size unit: %q.", strings.TrimSpace(text[end:])).
			WithHint(`Valid units are "bytes", "B", "kB", "MB", "GB", "TB", and "PB".`)
	}
	x, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid size: %q", s)
	}
	return c.PutInt64(int64(x * float64(int64(1)<<by)))
}
