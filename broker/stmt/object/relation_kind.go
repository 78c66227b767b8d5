package object

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// KindName returns the name of a kind of object in lower case, as in "materialized view".
func KindName(kind pg.ObjectType) string { return strings.ToLower(syntax.ObjectTypeName(kind)) }

// KindOf returns the name of a relation's kind, in the form of KindName.
func KindOf(rel *catalog.ResolvedRelation) string {
	if rel.Object != nil {
		return rel.Object.Kind
	}
	return "table"
}

// CheckKind fails with 42809 unless rel is the kind of relation that a statement has named, as in DROP VIEW.
func CheckKind(rel *catalog.ResolvedRelation, kind pg.ObjectType) *sqlerr.Error {
	want, article := KindName(kind), "a"
	if KindOf(rel) == want {
		return nil
	}
	if kind == pg.ObjectType_OBJECT_INDEX {
		article = "an"
	}
	return sqlerr.New(sqlerr.WrongObjectType, "%q is not %s %s", catalog.BaseName(rel.Raw), article, want)
}

// CheckAlteredKind is like CheckKind, for ALTER. As in PostgreSQL, ALTER TABLE accepts every kind of
// relation, which pg_dump and dbt rely on.
func CheckAlteredKind(rel *catalog.ResolvedRelation, kind pg.ObjectType) error {
	if err := CheckKind(rel, kind); err != nil && kind != pg.ObjectType_OBJECT_TABLE {
		return err
	}
	return nil
}
