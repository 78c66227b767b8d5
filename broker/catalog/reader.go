package catalog

import (
	"context"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// Reader is a session's view of the catalog. It resolves names for the planner and backs the SQL
// catalog functions.
type Reader interface {
	plan.Catalog
	fn.Describer
	PrivilegeReader
	// Version changes whenever a name may resolve differently; it keys cached
	// plans.
	Version() uint64
	// Bytes estimates the memory of this view of the catalog. It grows as queries read system tables.
	Bytes() int64
	LookupRegclass(searchPath []string, name string) (oid uint32, ok bool)
	RegclassName(searchPath []string, oid uint32) (name string, ok bool)
	LookupRegtype(searchPath []string, name string) (oid uint32, ok bool)
	RegtypeName(searchPath []string, oid uint32) (name string, ok bool)
	LookupRegproc(name string) (oid uint32, ok bool)
	RegprocName(oid uint32) (name string, ok bool)
	LookupRegnamespace(name string) (oid uint32, ok bool)
	RegnamespaceName(oid uint32) (name string, ok bool)
	TableVisible(searchPath []string, oid uint32) bool
	SettingsOf(role string) map[string]string
	ViewDefIn(searchPath []string, oid uint32) (string, bool)
	ConstraintDefIn(searchPath []string, oid uint32) (string, bool)
	RoleName(oid uint32) (string, bool)
	LookupRole(name string) (oid uint32, ok bool)
	DescribeCommit(ctx *fn.Context, commit uint64) (author, message string, err error)
	// In returns a view of the catalog that resolves unqualified names with the given search path.
	In(path []string) plan.Catalog
	DefinitionReader
}

// PrivilegeReader is the part of Reader that authorization uses.
type PrivilegeReader interface {
	Access() *access.Model
	ProtectedTable(raw string) (access.Object, bool)
	Protected(oid uint32) (access.Object, bool)
	ProtectedStorage(table uint32) (access.Object, bool)
	ProtectedIn(space string, kind access.Kind) []access.Object
	Allowed(*access.EffectivePrivileges, fn.PrivilegeCheck) (allowed, known bool)
	CanViewSize(privileges *access.EffectivePrivileges, oid uint32) bool
	DatabaseBytes(*access.EffectivePrivileges) int64
	MaterializedSources(oid uint32) ([]access.Object, *plan.Relation, error)
	RefreshSources(oid uint32) []access.Object
	FirstEncrypted(ids []uint32) *schema.Table
	Policy(id uint32) (*pb.SQLObject, *PolicyDefinition, error)
	PolicySQL(p *access.Policy, text string, t *schema.Table) string
	Rule(p *access.Policy, text string, t *schema.Table) (*plan.RowRule, error)
}

// DefinitionReader is the part of Reader that DDL uses.
type DefinitionReader interface {
	Find(ctx context.Context, path []string, schemaName, name string) (*ResolvedRelation, error)
	ByID(id uint32) *ResolvedRelation
	ByTableID(id uint32) *ResolvedRelation
	Objects() []*pb.SQLObject
	Tags() clusterview.Tags
	Object(id uint32) *pb.SQLObject
	TableID(raw string) uint32
	HasRelation(space, name string) bool
	TableOfIndex(space, name string) uint32
	ObjectNamed(kind, raw string) *pb.SQLObject
	MayUseColumn(o *pb.SQLObject, table, column uint32) bool
	Dependents(id uint32) []*pb.SQLObject
	TableNames(space string) []string
	TableSummaries() []TableSummary
	TemporalTableIDs() []uint32
	ColumnSummaries(oid uint32) []ColumnSummary
	CreateTableSQL(oid uint32, rollups []*schema.StarTreeConfig) (string, error)
	FunctionByID(id uint32) *plan.Function
	Endpoint(space, name string) *Endpoint
	Endpoints() []*Endpoint
	ViewDefinition(id uint32) (*ViewDefinition, error)
	DefinitionOf(view *ResolvedRelation) (*ViewDefinition, error)
	Rollups(table uint32) []*ViewDefinition
	Sequence(oid uint32) *ResolvedSequence
	SequenceOf(table uint32, f *schema.Field) *ResolvedSequence
	SequencesOf(table, column uint32) []*ResolvedSequence
	ExpressionUses(objects ...*pb.SQLObject) []ExpressionUse
	Referring(table string) []Referrer
	DroppedTables(ctx context.Context, names []string) ([]*pb.DroppedTableInfo, error)
}
