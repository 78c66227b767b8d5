package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// PinotRules are the Pinot query options that change the meaning of a statement. They apply only in
// Pinot's dialect.
type PinotRules struct {
	// Defaults reads NULL as the column's default value, as Pinot does without enableNullHandling.
	// It must not be set for statements that write what they read.
	Defaults bool
	// Multistage is useMultistageEngine: there is no default LIMIT, and integer arithmetic stays
	// integral. It is implied for queries that only that engine supports.
	Multistage bool
}

// Options configure the planning of a statement.
type Options struct {
	Catalog Catalog
	Dialect fn.Dialect
	// SearchPath lists the schemas in which Catalog looks up unqualified names. A cached plan
	// depends on it.
	SearchPath []string
	// ParamTypes are the declared parameter types. One without a type
	// (schema.TypeInvalid or TypeUnknown) or beyond the end is inferred.
	ParamTypes []schema.Type
	// Guard enforces privileges and row-level security. Nil allows everything.
	Guard Guard
	// DefaultLimit is the LIMIT of a query without one; 0 means none.
	DefaultLimit int64
	// Pinot holds the query options of Pinot's dialect.
	Pinot PinotRules
	// Statistics provides table statistics. It may be nil.
	Statistics StatisticsOf
	// KeepSubqueries disables decorrelation and the other rules that can raise a spurious error.
	KeepSubqueries bool
	// DisabledRules are the optimizer rules that must not run.
	DisabledRules optrule.Set
	// SystemTime applies to temporal tables without a FOR SYSTEM_TIME clause; nil means the
	// present. TableAt returns the schema that a temporal table had at a constant point in time. If
	// TableAt is nil, the current schema is used.
	SystemTime *TimeClause
	TableAt    func(ctx *fn.Context, t *schema.Table, at TimePoint) (*schema.Table, error)
	// ResolveAtTag is called for every relation that the statement reads outside of policies. It
	// returns the relation to use instead of ref.Current. It may be nil.
	ResolveAtTag func(ctx *fn.Context, ref RelationRef) (*Relation, error)
}

// RelationRef is a reference to a relation, which may have had another definition at a tag.
type RelationRef struct {
	Schema, Name string
	Quoted       bool
	// Current is the result of the catalog lookup, or nil.
	Current *Relation
	// Nested is true inside a view or function, whose references are bound by ID instead of by name.
	Nested bool
	// Tag is the name of the tag as of which the relation is read, or nil.
	Tag Expr
}
