package plan

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// PinotRules are the Pinot query options that change the meaning of a statement. They apply only in
// Pinot's dialect.
type PinotRules struct {
	// Defaults makes queries read NULL as the column's default value, as Pinot does without
	// enableNullHandling. It must not be set for statements that store the rows they read, because
	// their NULLs would be lost.
	Defaults bool
	// Multistage is Pinot's option useMultistageEngine: there is no default LIMIT, and integer
	// arithmetic returns integers. It is implied for queries that only Pinot's multi-stage engine
	// supports.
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
	// Confinement protects the rows that the statement's own predicates hide from its caller.
	Confinement Confinement
	// DefaultLimit is the LIMIT of a query without one; 0 means none.
	DefaultLimit int64
	// Pinot holds the query options of Pinot's dialect.
	Pinot PinotRules
	// Statistics provides table statistics. It may be nil.
	Statistics StatisticsOf
	// KeepSubqueries disables the rules in optrule.Unnesting.
	KeepSubqueries bool
	// DisabledRules are the optimizer rules that must not run.
	DisabledRules optrule.Set
	// ExactFloatSums makes sums and averages of floats independent of the order of the rows. Other
	// aggregates that add floats are then rejected.
	ExactFloatSums bool
	// Portable rejects operations whose results can differ between processors.
	Portable bool
	// SystemTime applies to temporal tables without a FOR SYSTEM_TIME clause; nil means the
	// present. TableAt returns the schema that a temporal table had at a constant point in time. If
	// TableAt is nil, the current schema is used.
	SystemTime *TimeClause
	TableAt    func(ctx *fn.Context, t *schema.Table, at TimePoint) (*schema.Table, error)
	// TableAtSnapshot returns a relation with the definition that it had in the named snapshot, or
	// in the session's snapshot if the name is "". It may be nil.
	TableAtSnapshot func(r *Relation, snapshot string) (*Relation, error)
	// ResolveAtTag returns the definition that a relation had at a tag (a named snapshot), to be
	// used instead of ref.Current. It is called for every relation that the statement reads outside
	// of row policies. It may be nil.
	ResolveAtTag func(ctx *fn.Context, ref RelationRef) (*Relation, error)
	// Tags describes the existing tags. It is set whenever ResolveAtTag is.
	Tags TagCatalog
	// View, if set, plans the statement as the query of a materialized view with these settings.
	View ViewSettings
	// Freeze, if set, plans the query of a live materialized view so that it returns rows for View.Frozen.
	Freeze *Freeze
	// Literals, if set, is called for the string literals of the statement itself, but not for those
	// of the views, functions and policies that the statement uses.
	Literals LiteralObserver
	// DefinitionOnly is true if the plan serves to check or describe a definition, and never reads its tables.
	// It may then refer to unpopulated materialized views.
	DefinitionOnly bool
}

// LiteralObserver is called when the binder reads the string literal text as type t. location is the
// literal's byte offset in the statement, or -1 if the parser did not keep it. An error ends binding.
type LiteralObserver func(ctx *fn.Context, text string, t schema.Type, location int) error

// Freeze selects the rows whose groups a live materialized view is about to store.
type Freeze struct {
	// Into is View.Frozen, and Segments are segments of the base table. If Into is nil, the plan reads
	// all rows, and serves to derive the columns of View.Frozen.
	Into     *schema.Table
	Segments []string
	// Names are the names of the view's columns.
	Names []string
	// If TimeColumn is set, planning fails unless the groups can expire by that column after Retention.
	TimeColumn string
	Retention  time.Duration
	// BucketWidth is set by the binder to the longest time that a group of TimeColumn can span.
	BucketWidth time.Duration
}

// TagCatalog answers the planner's questions about tags (named snapshots).
type TagCatalog interface {
	// GroupByDefinition returns the names of the tags at which a relation, or a view or function that
	// it uses, was defined differently than at the latest commit. The tags of one group share all these
	// definitions, and the first tag of a group can stand for the others in RelationRef.DefinedAt.
	GroupByDefinition(ref RelationRef) [][]string
	// ValidTime returns the valid time of a tag, or "" if it has none. It fails if the tag does not exist.
	ValidTime(name string) (string, error)
}

// RelationRef is a statement's reference to a relation. It is the argument of Options.ResolveAtTag,
// because the relation may have had a different definition at a tag (a named snapshot).
type RelationRef struct {
	Schema, Name string
	Quoted       bool
	// Current is the relation that the name refers to in the current catalog, or nil if there is
	// none.
	Current *Relation
	// Nested is true inside a view or function, whose references are bound by ID instead of by name.
	Nested bool
	// Tag evaluates to the name of the snapshot tag at which the relation is read. It is nil if
	// there is no tag.
	Tag Expr
	// DefinedAt names the tag whose definitions apply if Tag is not a constant. "" selects the
	// definitions at the latest commit.
	DefinedAt string
	// Restated is true if only the definitions come from the tag, and the rows from another commit.
	Restated bool
}
