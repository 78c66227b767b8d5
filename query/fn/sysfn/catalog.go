package sysfn

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/pgname"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// describer returns the session as a Describer. It returns false on servers, which have no session.
func describer(c *fn.Call) (fn.Describer, bool) {
	if c.Ctx == nil || c.Ctx.Session == nil {
		return nil, false
	}
	return c.Ctx.Session, true
}

// registerCatalogInfo registers the functions about catalog objects.
func registerCatalogInfo(r *fn.Registry) {
	registerVisible(r)
	registerDefinitions(r)
	registerPrivileges(r)
	registerSizes(r)
	registerLookups(r)
	r.Row("format_type(oid,int4) text session null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutNull()
		}
		mod := int32(-1)
		if !c.IsNull(1, i) {
			mod = c.Int32(1, i)
		}
		if c.Int64(0, i) == 0 {
			return c.PutStr("-")
		}
		name, ok := pgtype.FormatType(uint32(c.Int64(0, i)), mod)
		if !ok {
			name, ok = textio.RegtypeName(c.Ctx, uint32(c.Int64(0, i)))
		}
		if !ok {
			name = "???"
		}
		return c.PutStr(name)
	})
	r.Row("pg_get_userbyid(oid) name session", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error {
			if name, ok := s.RoleName(uint32(c.Int64(0, i))); ok {
				return c.PutStr(name)
			}
			return c.PutStr("unknown (OID=" + strconv.FormatInt(c.Int64(0, i), 10) + ")")
		})
	})
	r.Set("pg_get_keywords() setof (word text, catcode char, barelabel bool, catdesc text, baredesc text)", keywordSet)
	r.Set("pg_timezone_names() setof (name text, abbrev text, utc_offset interval, is_dst bool) stable", timezoneNames)
	r.Set("pg_partition_ancestors(regclass) setof (relid regclass)", partitionAncestors)
	r.Set("pg_partition_tree(regclass) setof (relid regclass, parentrelid regclass, isleaf bool, level int4)", emptySet)
	r.Set("pg_options_to_table(text[]) setof (option_name text, option_value text)", optionsTable)
	r.Set("aclexplode(aclitem[]) setof (grantor oid, grantee oid, privilege_type text, is_grantable bool) session", explodeACL)
	tree := r.Base["pg_partition_tree"][0].Func
	tree.EvalSet = emptyOf(tree.SetCols)
}

// emptySet is a temporary implementation for registering a set-returning stub. It is replaced by
// emptyOf, which needs the result columns of the registered function.
func emptySet(*fn.Context, []column.Value) (*column.Batch, error) { return &column.Batch{}, nil }

func emptyOf(cols []fn.SetCol) fn.SetFunc {
	return func(*fn.Context, []column.Value) (*column.Batch, error) {
		b := &column.Batch{}
		for _, c := range cols {
			b.Cols = append(b.Cols, column.New(c.Type, 0))
		}
		return b, nil
	}
}

func registerVisible(r *fn.Registry) {
	r.Row("pg_table_is_visible(oid) bool session", func(c *fn.Call, i int) error {
		return withSession(c, func(s fn.Session) error { return c.PutBool(s.TableVisible(uint32(c.Int64(0, i)))) })
	})
	for _, what := range []string{"type", "function", "operator", "opclass", "opfamily", "collation", "conversion",
		"ts_config", "ts_dict", "ts_parser", "ts_template", "statistics_obj"} {
		r.Row("pg_"+what+"_is_visible(oid) bool stable", func(c *fn.Call, i int) error { return c.PutBool(true) })
	}
	r.Row("pg_relation_is_publishable(regclass) bool stable", func(c *fn.Call, i int) error { return c.PutBool(false) })
}

func registerDefinitions(r *fn.Registry) {
	// The catalog stores expressions as SQL text, so they need no deparsing.
	expr := func(c *fn.Call, i int) error {
		// Client tools recognize a serial column by comparing its default expression with the
		// sequence name as printed by regclass. That name omits the schema if the search path finds
		// the sequence, so omit it here too.
		if sequence, rest, ok := pgname.CutNextval(c.Str(0, i)); ok && c.Ctx != nil && c.Ctx.Session != nil {
			oid, _ := c.Ctx.Session.LookupRegclass(sequence)
			if name, ok := c.Ctx.Session.RegclassName(oid); ok {
				return c.PutStr("nextval(" + sqlquote.Literal(name) + rest)
			}
		}
		return c.PutBytes(c.Bytes(0, i))
	}
	r.Row("pg_get_expr(text,oid) text session", expr)
	r.Row("pg_get_expr(text,oid,bool) text session", expr)
	index := func(c *fn.Call, i int) error {
		n := 0
		if len(c.Args) > 1 {
			n = int(c.Int32(1, i))
		}
		if d, ok := describer(c); ok {
			if s, ok := d.IndexDef(uint32(c.Int64(0, i)), n); ok {
				return c.PutStr(s)
			}
		}
		return c.PutNull()
	}
	r.Row("pg_get_indexdef(oid) text session", index)
	r.Row("pg_get_indexdef(oid,int4,bool) text session", index)
	constraint := func(c *fn.Call, i int) error {
		if d, ok := describer(c); ok {
			if s, ok := d.ConstraintDef(uint32(c.Int64(0, i))); ok {
				return c.PutStr(s)
			}
		}
		return c.PutNull()
	}
	r.Row("pg_get_constraintdef(oid) text session", constraint)
	r.Row("pg_get_constraintdef(oid,bool) text session", constraint)
	viewDef := func(c *fn.Call, oid uint32) error {
		if d, ok := describer(c); ok {
			if s, ok := d.ViewDef(oid); ok {
				return c.PutStr(s)
			}
		}
		return c.PutNull()
	}
	view := func(c *fn.Call, i int) error { return viewDef(c, uint32(c.Int64(0, i))) }
	r.Row("pg_get_viewdef(oid) text session", view)
	r.Row("pg_get_viewdef(oid,bool) text session", view)
	r.Row("pg_get_viewdef(oid,int4) text session", view)
	viewByName := func(c *fn.Call, i int) error {
		oid, err := textio.LookupReg(c.Ctx, c.Str(0, i), schema.TypeRegclass)
		if err != nil {
			return err
		}
		return viewDef(c, oid)
	}
	r.Row("pg_get_viewdef(text) text session", viewByName)
	r.Row("pg_get_viewdef(text,bool) text session", viewByName)
	describe := func(sub int) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			n := int32(0)
			if sub > 0 {
				n = c.Int32(sub, i)
			}
			if d, ok := describer(c); ok {
				if s, ok := d.Description(uint32(c.Int64(0, i)), n); ok {
					return c.PutStr(s)
				}
			}
			return c.PutNull()
		}
	}
	for sig, part := range map[string]fn.FunctionPart{
		"pg_get_function_arguments(oid) text": fn.FunctionArguments, "pg_get_function_identity_arguments(oid) text": fn.FunctionIdentity,
		"pg_get_function_result(oid) text": fn.FunctionResult, "pg_get_functiondef(oid) text": fn.FunctionDefinition,
	} {
		r.Row(sig+" session", func(c *fn.Call, i int) error {
			if d, ok := describer(c); ok {
				if s, ok := d.FunctionText(uint32(c.Int64(0, i)), part); ok {
					return c.PutStr(s)
				}
			}
			return c.PutNull()
		})
	}
	r.Row("obj_description(oid,name) text session", describe(0))
	r.Row("obj_description(oid) text session", describe(0))
	r.Row("col_description(oid,int4) text session", describe(1))
	registerStubs(r)
	registerSequences(r)
}

// registerStubs registers stubs for objects that Alluvium does not have, such as triggers, rules
// and partitions.
func registerStubs(r *fn.Registry) {
	null := func(c *fn.Call, i int) error { return c.PutNull() }
	for _, sig := range []string{
		"shobj_description(oid,name) text",
		"pg_get_partkeydef(oid) text", "pg_get_partition_constraintdef(oid) text",
		"pg_get_statisticsobjdef(oid) text", "pg_get_statisticsobjdef_columns(oid) text",
		"pg_get_ruledef(oid) text", "pg_get_ruledef(oid,bool) text", "pg_get_triggerdef(oid) text",
		"pg_get_triggerdef(oid,bool) text", "pg_get_function_sqlbody(oid) text",
		"pg_tablespace_location(oid) text", "pg_describe_object(oid,oid,int4) text",
		"pg_get_replica_identity_index(regclass) regclass", "pg_relation_filenode(regclass) oid",
	} {
		r.Row(sig+" stable", null)
	}
	for _, sig := range []string{"pg_stat_get_numscans(oid) int8", "pg_stat_get_live_tuples(oid) int8", "pg_stat_get_dead_tuples(oid) int8"} {
		r.Row(sig+" stable", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	}
}

func registerSizes(r *fn.Registry) {
	relation := func(c *fn.Call, i int) error {
		if d, ok := describer(c); ok {
			return c.PutInt64(d.RelationBytes(uint32(c.Int64(0, i))))
		}
		return c.PutInt64(0)
	}
	r.Row("pg_relation_size(regclass) int8 session", relation)
	r.Row("pg_relation_size(regclass,text) int8 session", relation)
	r.Row("pg_total_relation_size(regclass) int8 session", relation)
	r.Row("pg_table_size(regclass) int8 session", relation)
	r.Row("pg_indexes_size(regclass) int8 session", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	r.Row("pg_tablespace_size(oid) int8 session", func(c *fn.Call, i int) error { return c.PutInt64(0) })
	database := func(c *fn.Call, i int) error {
		if _, ok := describer(c); ok {
			return c.PutInt64(c.Ctx.Session.DatabaseBytes())
		}
		return c.PutInt64(0)
	}
	r.Row("pg_database_size(name) int8 session", database)
	r.Row("pg_database_size(oid) int8 session", database)
}

// registerLookups registers to_regclass and its siblings, which return NULL for an unknown name.
func registerLookups(r *fn.Registry) {
	for _, id := range []struct {
		name string
		id   schema.TypeID
	}{{"regclass", schema.TypeRegclass}, {"regtype", schema.TypeRegtype}, {"regproc", schema.TypeRegproc}, {"regnamespace", schema.TypeRegnamespace}} {
		r.Row("to_"+id.name+"(text) "+id.name+" session", func(c *fn.Call, i int) error {
			oid, err := textio.LookupReg(c.Ctx, strings.TrimSpace(c.Str(0, i)), id.id)
			if err != nil {
				if sqlerr.Code(err) == sqlerr.FeatureNotSupported {
					return err
				}
				return c.PutNull()
			}
			return c.PutInt64(int64(oid))
		})
	}
}

// namedZones loads the zones of pg_timezone_names on first use.
var namedZones = sync.OnceValue(func() (zones []*time.Location) {
	for _, name := range pgtime.ZoneNames {
		if loc, err := time.LoadLocation(name); err == nil {
			zones = append(zones, loc)
		}
	}
	return zones
})

func timezoneNames(ctx *fn.Context, _ []column.Value) (*column.Batch, error) {
	name, abbrev := column.New(schema.Text, 0), column.New(schema.Text, 0)
	offset, dst := column.New(schema.Interval, 0), column.New(schema.Bool, 0)
	for _, loc := range namedZones() {
		now := time.UnixMicro(ctx.NowMicros).In(loc)
		short, secs := now.Zone()
		name.AppendString(loc.String())
		abbrev.AppendString(short)
		offset.Append(column.Value{Type: schema.Interval, Iv: column.Interval{Micros: int64(secs) * pgtime.MicrosPerSecond}})
		dst.Append(column.BoolValue(now.IsDST()))
	}
	return &column.Batch{N: name.N, Cols: []*column.Vector{name, abbrev, offset, dst}}, nil
}

func partitionAncestors(_ *fn.Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Type{ID: schema.TypeRegclass}, 1)
	if !args[0].Null {
		out.Append(column.IntValue(out.Type, args[0].I))
	}
	return fn.OneColumn(out), nil
}

var keywordClasses = map[byte]string{
	'U': "unreserved", 'C': "unreserved (cannot be function or type name)",
	'T': "reserved (can be function or type name)", 'R': "reserved",
}

func keywordSet(_ *fn.Context, _ []column.Value) (*column.Batch, error) {
	word, code := column.New(schema.Text, 0), column.New(schema.Type{ID: schema.TypeInternalChar}, 0)
	bare, desc, bareDesc := column.New(schema.Bool, 0), column.New(schema.Text, 0), column.New(schema.Text, 0)
	for _, k := range pgtype.Keywords {
		word.AppendString(k.Word)
		code.AppendBytes([]byte{k.Class})
		bare.Append(column.BoolValue(k.Bare))
		desc.AppendString(keywordClasses[k.Class])
		if k.Bare {
			bareDesc.AppendString("can be bare label")
		} else {
			bareDesc.AppendString("requires AS")
		}
	}
	return &column.Batch{N: word.N, Cols: []*column.Vector{word, code, bare, desc, bareDesc}}, nil
}
