package define

import (
	"context"
	"encoding/json"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/object"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

func itoa(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// setComment executes COMMENT ON.
func setComment(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared) (string, error) {
	const tag = "COMMENT"
	c := p.Parsed.Node.GetCommentStmt()
	about, column, err := commentTarget(ctx, env, c)
	if err != nil {
		return tag, err
	}
	if about == 0 {
		ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, "comments on this kind of object are not stored")
		return tag, nil
	}
	return tag, putComment(ctx, env, ex, about, column, c.Comment)
}

// commentName returns the name of the object that stores the comment on an object (column 0) or on
// one of its columns.
func commentName(about, column uint32) string { return itoa(about) + "." + itoa(column) }

// putComment sets a comment, or removes it if text is "".
func putComment(ctx context.Context, env *stmt.Env, ex *stmt.Execution, about, column uint32, text string) error {
	raw := commentName(about, column)
	old := env.Catalog().ObjectNamed(catalog.KindComment, raw)
	if text == "" {
		if old == nil {
			return nil
		}
		return object.Apply(ctx, env, ex, sqlerr.SerializationFailure, ddl.DropObject(old))
	}
	next := &pb.SQLObject{Id: old.GetId(), Version: old.GetVersion(), Kind: catalog.KindComment, Name: raw, Uses: []uint32{about}, Owner: env.Authz.User}
	return object.Put(ctx, env, ex, next, catalog.Definition{Table: about, Column: column, Text: text}, sqlerr.SerializationFailure)
}

// moveComment returns the command that moves the comment on a column to the column that replaces
// it, or nil if there is no comment.
func moveComment(env *stmt.Env, table, from, to uint32) (*pb.Command, error) {
	o := env.Catalog().ObjectNamed(catalog.KindComment, commentName(table, from))
	if o == nil {
		return nil, nil
	}
	var def catalog.Definition
	if err := json.Unmarshal(o.Definition, &def); err != nil {
		return nil, err
	}
	def.Column = to
	return ddl.PutObjectCommand(ddl.CopyObject(o, commentName(table, to)), def)
}

// commentTarget returns the IDs of the object and the column of COMMENT ON. about is 0 if comments
// on the object are not stored.
func commentTarget(ctx context.Context, env *stmt.Env, c *pg.CommentStmt) (about, column uint32, err error) {
	parts := syntax.NameParts(c.Object)
	switch c.Objtype {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_SEQUENCE:
		rel, err := object.RequireRelation(ctx, env, syntax.RangeVarOf(parts))
		if err != nil || rel.ID >= catalog.FirstTempID {
			return 0, 0, err
		}
		if err := object.CheckKind(rel, c.Objtype); err != nil {
			return 0, 0, err
		}
		return rel.ID, 0, nil
	case pg.ObjectType_OBJECT_COLUMN:
		if len(parts) < 2 {
			return 0, 0, sqlerr.New(sqlerr.SyntaxError, "column name must be qualified")
		}
		rel, err := object.RequireRelation(ctx, env, syntax.RangeVarOf(parts[:len(parts)-1]))
		if err != nil || rel.ID >= catalog.FirstTempID {
			return 0, 0, err
		}
		name := parts[len(parts)-1]
		t := rel.Columns
		i := t.Schema.Index(name)
		if i < 0 {
			i, _ = t.Schema.Lookup(name, false)
		}
		if i < 0 {
			return 0, 0, sqlerr.New(sqlerr.UndefinedColumn, "column %q of relation %q does not exist", name, parts[len(parts)-2])
		}
		return rel.ID, t.Schema.Fields[i].ID, nil
	case pg.ObjectType_OBJECT_SCHEMA:
		name := parts[len(parts)-1]
		if _, ok := env.Catalog().LookupRegnamespace(sqlquote.Ident(name)); !ok {
			return 0, 0, sqlerr.New(sqlerr.InvalidSchemaName, "schema %q does not exist", name)
		}
		return env.Catalog().ObjectNamed(catalog.KindSchema, name).GetId(), 0, nil
	case pg.ObjectType_OBJECT_FUNCTION:
		o, err := object.FindFunction(env, c.Object.GetObjectWithArgs())
		return o.GetId(), 0, err
	case pg.ObjectType_OBJECT_INDEX:
		v := syntax.RangeVarOf(parts)
		o := indexNamed(env, v.Schemaname, v.Relname)
		if o == nil && tableOfKeyIndex(env, v) == nil {
			return 0, 0, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", v.Relname)
		}
		return o.GetId(), 0, nil
	}
	return 0, 0, nil
}
