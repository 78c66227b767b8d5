package fn

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Describer is the part of Session that returns the definitions and sizes of catalog objects.
type Describer interface {
	// IndexDef returns the definition of an index; for column n > 0 the text
	// of that column.
	IndexDef(oid uint32, n int) (string, bool)
	// ConstraintDef returns the definition of a constraint.
	ConstraintDef(oid uint32) (string, bool)
	// ViewDef returns the query of a view.
	ViewDef(oid uint32) (string, bool)
	// Description returns the comment on an object; sub is a column number or 0.
	Description(oid uint32, sub int32) (string, bool)
	// FunctionText returns a part of the definition of a function.
	FunctionText(oid uint32, part FunctionPart) (string, bool)
	// TakesWrites reports whether a relation accepts INSERT, UPDATE and DELETE.
	TakesWrites(oid uint32) bool
	// RelationBytes returns the stored size of a relation.
	RelationBytes(oid uint32) int64
	// DatabaseBytes returns the stored size of all relations.
	DatabaseBytes() int64
}

// FunctionPart selects a part of a function's definition.
type FunctionPart uint8

// The parts of a function's definition.
const (
	FunctionArguments FunctionPart = iota
	FunctionResult
	FunctionDefinition
	FunctionIdentity // the arguments without their defaults
)

// describer returns the session. Only a broker has one.
func describer(c *call) (Describer, bool) {
	if c.ctx == nil || c.ctx.Session == nil {
		return nil, false
	}
	return c.ctx.Session, true
}

// registerCatalogInfo registers the functions about catalog objects.
func registerCatalogInfo(r *registry) {
	registerVisible(r)
	registerDefinitions(r)
	registerPrivileges(r)
	registerSizes(r)
	registerLookups(r)
	r.row("format_type(oid,int4) text stable null", func(c *call, i int) error {
		if c.isNull(0, i) {
			return c.PutNull()
		}
		mod := int32(-1)
		if !c.isNull(1, i) {
			mod = c.Int32(1, i)
		}
		if c.Int64(0, i) == 0 {
			return c.putStr("-")
		}
		name, ok := FormatType(uint32(c.Int64(0, i)), mod)
		if !ok {
			name, ok = regtypeName(c.ctx, uint32(c.Int64(0, i)))
		}
		if !ok {
			name = "???"
		}
		return c.putStr(name)
	})
	r.row("pg_get_userbyid(oid) name session", func(c *call, i int) error {
		return withSession(c, func(s Session) error {
			if name, ok := s.RoleName(uint32(c.Int64(0, i))); ok {
				return c.putStr(name)
			}
			return c.putStr("unknown (OID=" + strconv.FormatInt(c.Int64(0, i), 10) + ")")
		})
	})
	r.set("pg_get_keywords() setof (word text, catcode char, barelabel bool, catdesc text, baredesc text)", keywordSet)
	r.set("pg_timezone_names() setof (name text, abbrev text, utc_offset interval, is_dst bool) stable", timezoneNames)
	r.set("pg_partition_ancestors(regclass) setof (relid regclass)", partitionAncestors)
	r.set("pg_partition_tree(regclass) setof (relid regclass, parentrelid regclass, isleaf bool, level int4)", emptySet)
	r.set("pg_options_to_table(text[]) setof (option_name text, option_value text)", optionsTable)
	r.set("aclexplode(aclitem[]) setof (grantor oid, grantee oid, privilege_type text, is_grantable bool) session", explodeACL)
	tree := r.base["pg_partition_tree"][0].Func
	tree.EvalSet = emptyOf(tree.SetCols)
}

// emptySet is a placeholder until emptyOf has the function's columns.
func emptySet(*Context, []column.Value) (*column.Batch, error) { return &column.Batch{}, nil }

func emptyOf(cols []SetCol) setFunc {
	return func(*Context, []column.Value) (*column.Batch, error) {
		b := &column.Batch{}
		for _, c := range cols {
			b.Cols = append(b.Cols, column.New(c.Type, 0))
		}
		return b, nil
	}
}

func registerVisible(r *registry) {
	r.row("pg_table_is_visible(oid) bool session", func(c *call, i int) error {
		return withSession(c, func(s Session) error { return c.putBool(s.TableVisible(uint32(c.Int64(0, i)))) })
	})
	for _, what := range []string{"type", "function", "operator", "opclass", "opfamily", "collation", "conversion",
		"ts_config", "ts_dict", "ts_parser", "ts_template", "statistics_obj"} {
		r.row("pg_"+what+"_is_visible(oid) bool stable", func(c *call, i int) error { return c.putBool(true) })
	}
	r.row("pg_relation_is_publishable(regclass) bool stable", func(c *call, i int) error { return c.putBool(false) })
}

func registerDefinitions(r *registry) {
	// Expressions of the catalog are stored as their text.
	expr := func(c *call, i int) error {
		// Tools recognize a serial column by comparing its default with the regclass of its
		// sequence, which is unqualified if the search path finds it.
		rest, serial := strings.CutPrefix(c.str(0, i), "nextval('public.")
		if serial && c.ctx != nil && c.ctx.Session != nil && slices.Contains(c.ctx.Session.SearchPath(), "public") {
			return c.putStr("nextval('" + rest)
		}
		return c.putBytes(c.bytes(0, i))
	}
	r.row("pg_get_expr(text,oid) text stable", expr)
	r.row("pg_get_expr(text,oid,bool) text stable", expr)
	index := func(c *call, i int) error {
		n := 0
		if len(c.args) > 1 {
			n = int(c.Int32(1, i))
		}
		if d, ok := describer(c); ok {
			if s, ok := d.IndexDef(uint32(c.Int64(0, i)), n); ok {
				return c.putStr(s)
			}
		}
		return c.PutNull()
	}
	r.row("pg_get_indexdef(oid) text session", index)
	r.row("pg_get_indexdef(oid,int4,bool) text session", index)
	constraint := func(c *call, i int) error {
		if d, ok := describer(c); ok {
			if s, ok := d.ConstraintDef(uint32(c.Int64(0, i))); ok {
				return c.putStr(s)
			}
		}
		return c.PutNull()
	}
	r.row("pg_get_constraintdef(oid) text session", constraint)
	r.row("pg_get_constraintdef(oid,bool) text session", constraint)
	viewDef := func(c *call, oid uint32) error {
		if d, ok := describer(c); ok {
			if s, ok := d.ViewDef(oid); ok {
				return c.putStr(s)
			}
		}
		return c.PutNull()
	}
	view := func(c *call, i int) error { return viewDef(c, uint32(c.Int64(0, i))) }
	r.row("pg_get_viewdef(oid) text session", view)
	r.row("pg_get_viewdef(oid,bool) text session", view)
	r.row("pg_get_viewdef(oid,int4) text session", view)
	viewByName := func(c *call, i int) error {
		oid, err := lookupReg(c.ctx, c.str(0, i), schema.TypeRegclass)
		if err != nil {
			return err
		}
		return viewDef(c, oid)
	}
	r.row("pg_get_viewdef(text) text session", viewByName)
	r.row("pg_get_viewdef(text,bool) text session", viewByName)
	describe := func(sub int) rowFunc {
		return func(c *call, i int) error {
			n := int32(0)
			if sub > 0 {
				n = c.Int32(sub, i)
			}
			if d, ok := describer(c); ok {
				if s, ok := d.Description(uint32(c.Int64(0, i)), n); ok {
					return c.putStr(s)
				}
			}
			return c.PutNull()
		}
	}
	for sig, part := range map[string]FunctionPart{
		"pg_get_function_arguments(oid) text": FunctionArguments, "pg_get_function_identity_arguments(oid) text": FunctionIdentity,
		"pg_get_function_result(oid) text": FunctionResult, "pg_get_functiondef(oid) text": FunctionDefinition,
	} {
		r.row(sig+" session", func(c *call, i int) error {
			if d, ok := describer(c); ok {
				if s, ok := d.FunctionText(uint32(c.Int64(0, i)), part); ok {
					return c.putStr(s)
				}
			}
			return c.PutNull()
		})
	}
	r.row("obj_description(oid,name) text session", describe(0))
	r.row("obj_description(oid) text session", describe(0))
	r.row("col_description(oid,int4) text session", describe(1))
	registerStubs(r)
	registerSequences(r)
}

// registerStubs registers stubs for objects that Alluvium does not have, such as triggers, rules
// and partitions.
func registerStubs(r *registry) {
	null := func(c *call, i int) error { return c.PutNull() }
	for _, sig := range []string{
		"shobj_description(oid,name) text",
		"pg_get_partkeydef(oid) text", "pg_get_partition_constraintdef(oid) text",
		"pg_get_statisticsobjdef(oid) text", "pg_get_statisticsobjdef_columns(oid) text",
		"pg_get_ruledef(oid) text", "pg_get_ruledef(oid,bool) text", "pg_get_triggerdef(oid) text",
		"pg_get_triggerdef(oid,bool) text", "pg_get_function_sqlbody(oid) text",
		"pg_tablespace_location(oid) text", "pg_describe_object(oid,oid,int4) text",
		"pg_get_replica_identity_index(regclass) regclass", "pg_relation_filenode(regclass) oid",
	} {
		r.row(sig+" stable", null)
	}
	for _, sig := range []string{"pg_stat_get_numscans(oid) int8", "pg_stat_get_live_tuples(oid) int8", "pg_stat_get_dead_tuples(oid) int8"} {
		r.row(sig+" stable", func(c *call, i int) error { return c.PutInt64(0) })
	}
}

func registerSizes(r *registry) {
	relation := func(c *call, i int) error {
		if d, ok := describer(c); ok {
			return c.PutInt64(d.RelationBytes(uint32(c.Int64(0, i))))
		}
		return c.PutInt64(0)
	}
	r.row("pg_relation_size(regclass) int8 session", relation)
	r.row("pg_relation_size(regclass,text) int8 session", relation)
	r.row("pg_total_relation_size(regclass) int8 session", relation)
	r.row("pg_table_size(regclass) int8 session", relation)
	r.row("pg_indexes_size(regclass) int8 session", func(c *call, i int) error { return c.PutInt64(0) })
	r.row("pg_tablespace_size(oid) int8 session", func(c *call, i int) error { return c.PutInt64(0) })
	database := func(c *call, i int) error {
		if d, ok := describer(c); ok {
			return c.PutInt64(d.DatabaseBytes())
		}
		return c.PutInt64(0)
	}
	r.row("pg_database_size(name) int8 session", database)
	r.row("pg_database_size(oid) int8 session", database)
}

// registerLookups registers to_regclass and its siblings, which return NULL for an unknown name.
func registerLookups(r *registry) {
	for _, id := range []struct {
		name string
		id   schema.TypeID
	}{{"regclass", schema.TypeRegclass}, {"regtype", schema.TypeRegtype}, {"regproc", schema.TypeRegproc}, {"regnamespace", schema.TypeRegnamespace}} {
		r.row("to_"+id.name+"(text) "+id.name+" session", func(c *call, i int) error {
			oid, err := lookupReg(c.ctx, strings.TrimSpace(c.str(0, i)), id.id)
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

func timezoneNames(ctx *Context, _ []column.Value) (*column.Batch, error) {
	name, abbrev := column.New(schema.Text, 0), column.New(schema.Text, 0)
	offset, dst := column.New(schema.Interval, 0), column.New(schema.Bool, 0)
	for _, zone := range []string{"UTC", "Europe/London", "Europe/Paris", "Europe/Berlin", "America/New_York",
		"America/Chicago", "America/Denver", "America/Los_Angeles", "Asia/Kolkata", "Asia/Tokyo", "Asia/Shanghai", "Australia/Sydney"} {
		loc, err := LoadZone(zone)
		if err != nil {
			continue
		}
		now := time.UnixMicro(ctx.NowMicros).In(loc)
		short, secs := now.Zone()
		name.AppendString(zone)
		abbrev.AppendString(short)
		offset.Append(column.Value{Type: schema.Interval, Iv: column.Interval{Micros: int64(secs) * MicrosPerSecond}})
		dst.Append(column.BoolValue(now.IsDST()))
	}
	return &column.Batch{N: name.N, Cols: []*column.Vector{name, abbrev, offset, dst}}, nil
}

func partitionAncestors(_ *Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Type{ID: schema.TypeRegclass}, 1)
	if !args[0].Null {
		out.Append(column.IntValue(out.Type, args[0].I))
	}
	return oneColumn(out), nil
}
