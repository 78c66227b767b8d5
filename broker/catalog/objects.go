package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// The kinds of objects in the cluster's state.
const (
	KindSchema   = "schema"
	KindView     = "view"
	KindFunction = "function"
	KindComment  = "comment"
	KindIndex    = "index"
	KindSettings = "settings"
	KindTag      = clusterstate.KindTag
	KindHold     = clusterstate.KindHold

	KindMaterialized = "materialized view"
	KindSequence     = "sequence"
)

// Definition is the JSON form of a SQL object in the cluster state. The object's kind determines
// which fields are set.
type Definition struct {
	SQL string `json:"sql"` // the SELECT statement of a view or function
	// Columns lists the output columns of a view or table function.
	Columns []Column `json:"columns,omitempty"`
	// Named is true if CREATE VIEW had a column list, or a column has been renamed since.
	Named bool `json:"named,omitempty"`
	// Barrier and Invoker are the options security_barrier and security_invoker of a view.
	Barrier bool `json:"barrier,omitempty"`
	Invoker bool `json:"invoker,omitempty"`
	// Refs binds the names in SQL to object IDs, so that the definition survives renames.
	Refs []Ref `json:"refs,omitempty"`

	// Rollup is the ID of the table in whose segments a live materialized view is pre-aggregated. Store is
	// the ID of the table that holds the rows of a stored view, or the frozen groups of a live view with
	// its own retention. Empty is true until the view is populated.
	Store  uint32 `json:"store,omitempty"`
	Rollup uint32 `json:"rollup,omitempty"`
	Empty  bool   `json:"empty,omitempty"`
	// RefreshInterval is the schedule of a stored view, or 0.
	RefreshInterval time.Duration `json:"refreshInterval,omitempty"`
	// ViewSettings are those of the session that created a materialized view.
	plan.ViewSettings
	// BaseColumns lists the IDs of the columns of table Rollup from which frozen groups are computed.
	BaseColumns []uint32 `json:"baseColumns,omitempty"`
	// Retention is that of the frozen groups, and BucketWidth is the longest time that one of them spans.
	Retention   time.Duration `json:"retention,omitempty"`
	BucketWidth time.Duration `json:"bucketWidth,omitempty"`
	// CompleteFromMicros is plan.View.CompleteFromMicros. The state machine sets it when Retention grows.
	CompleteFromMicros int64 `json:"completeFromMicros,omitempty"`

	Sequence *Sequence `json:"sequence,omitempty"`

	Args    []Column `json:"args,omitempty"`
	Returns string   `json:"returns,omitempty"`
	Set     bool     `json:"set,omitempty"`
	// Published makes a function an Endpoint, whose responses may be reused for CacheTime.
	Published bool          `json:"published,omitempty"`
	CacheTime time.Duration `json:"cacheTime,omitempty"`

	Tag  *clusterstate.Tag  `json:"tag,omitempty"`
	Hold *clusterstate.Hold `json:"hold,omitempty"`

	// Settings holds the session defaults for Role in Database. An empty Role or Database matches
	// all.
	Settings map[string]string `json:"settings,omitempty"`
	Role     string            `json:"role,omitempty"`
	Database string            `json:"database,omitempty"`

	// Table and Column identify the target of a comment. Column 0 means the object itself.
	Table  uint32 `json:"table,omitempty"`
	Column uint32 `json:"column,omitempty"`
	Text   string `json:"text,omitempty"`
}

// viewOptions returns the WITH options of a view.
func (d *Definition) viewOptions() (out []string) {
	if d.Barrier {
		out = append(out, "security_barrier=true")
	}
	if d.Invoker {
		out = append(out, "security_invoker=true")
	}
	switch {
	case d.RefreshInterval > 0:
		out = append(out, fmt.Sprintf("refresh=%d minutes", d.RefreshInterval/time.Minute))
	case d.Store != 0:
		out = append(out, "refresh="+d.refreshKind())
	}
	return out
}

// Column is a column or parameter with its SQL type name.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
	// Default is a parameter's default expression, or "".
	Default string `json:"default,omitempty"`
}

// Ref binds a name in a definition to the object that it resolved to at creation.
type Ref struct {
	Schema string `json:"schema,omitempty"` // schema qualifier as written in the SQL, or ""
	Name   string `json:"name"`
	// ID identifies the table or object. It is 0 for a built-in relation.
	ID uint32 `json:"id,omitempty"`
	// TableType identifies the OFFLINE or REALTIME part of a hybrid table if the name has the
	// corresponding suffix, and is otherwise empty.
	TableType schema.TableType `json:"tableType,omitempty"`
	// Columns lists the columns that the referenced table or view had when the definition was
	// created.
	Columns []RefColumn `json:"columns,omitempty"`
}

// RefColumn is the ID of a table's column and the name that it had when a view or function that
// uses the table was created.
type RefColumn struct {
	ID   uint32 `json:"id"`
	Name string `json:"name"`
}

// object is a decoded SQLObject.
type object struct {
	*pb.SQLObject
	Definition
	namespace, name string

	readErr error

	// These two fields are shared with other snapshots.
	columns *schema.Table // of a view; nil for other objects
	trees   *syntaxTrees

	index *index // of a KindIndex whose table exists; see resolveIndex

	rules sync.Map // parsed expressions of a policy: SQL text → weak.Pointer[plan.RowRule]
}

// syntaxTrees caches the parsed query of an object, and the defaults of a function. A syntax tree can be hundreds of
// times larger than its text, so it is kept only while it is in use.
type syntaxTrees struct {
	mu     cancelableMutex // guards byText, and is held during a parse
	byText map[string]weak.Pointer[sql.Statement]

	printed atomic.Pointer[printedSQL] // the last result of definitionSQL, which outlives the trees
}

// decoded returns the snapshot's object for the same version as o, or nil. s may be nil.
func (s *snapshot) decoded(o *pb.SQLObject) *object {
	if s == nil || s.objects[o.Id] == nil || s.objects[o.Id].SQLObject != o {
		return nil
	}
	return s.objects[o.Id]
}

// readObject decodes o, unless earlier already has. The rules of a policy are never shared, because
// they refer to their catalog.
func readObject(o *pb.SQLObject, earlier *snapshot) *object {
	if same := earlier.decoded(o); same != nil {
		return &object{SQLObject: o, Definition: same.Definition, namespace: same.namespace, name: same.name, readErr: same.readErr,
			columns: same.columns, trees: same.trees}
	}
	out := &object{SQLObject: o, trees: &syntaxTrees{mu: newCancelableMutex()}}
	out.namespace, out.name = schema.SplitSchema(o.Name)
	if out.namespace == "" {
		out.namespace = schema.PublicSchema
	}
	if o.Kind == KindFunction { // functions are stored as "name(parameter types)"
		out.name, _, _ = strings.Cut(out.name, "(")
	}
	if o.Kind == access.KindACL || isDocument(o) { // package access decodes ACL definitions itself
		return out
	}
	if err := json.Unmarshal(o.Definition, &out.Definition); err != nil {
		out.readErr = fmt.Errorf("could not read %s %s: %w", o.Kind, o.Name, err)
	}
	if o.Kind == KindView || o.Kind == KindMaterialized {
		cols := make([]plan.OutCol, len(out.Columns))
		for i, c := range out.Columns {
			cols[i] = columnOf(c)
		}
		out.columns = columnsTable(o.Id, o.Name, cols)
	}
	return out
}

// isDocument reports whether o is a dashboard or a saved query. These can be large, and
// snapshots do not decode them.
func isDocument(o *pb.SQLObject) bool {
	return o.Kind == clusterstate.KindDashboard || o.Kind == clusterstate.KindSavedQuery
}

// statement returns the parsed query.
func (o *object) statement() (*sql.Statement, error) { return o.parse(o.SQL) }

// parse returns the syntax tree of a statement that belongs to the definition.
func (o *object) parse(text string) (*sql.Statement, error) {
	o.trees.mu.Lock()
	defer o.trees.mu.Unlock()
	if stmt := o.trees.byText[text].Value(); stmt != nil || o.readErr != nil {
		return stmt, o.readErr
	}
	list, err := plan.ParseStored(text, false)
	if err != nil || len(list) != 1 {
		return nil, sqlerr.New(sqlerr.InternalError, "could not read %s %s: %v", o.Kind, o.SQLObject.Name, err)
	}
	if o.trees.byText == nil {
		o.trees.byText = map[string]weak.Pointer[sql.Statement]{}
	}
	o.trees.byText[text] = weak.Make(&list[0])
	return &list[0], nil
}

func columnOf(c Column) plan.OutCol {
	t, ok := pgtype.ParseTypeName(c.Type)
	if !ok {
		t = schema.Text
	}
	// In SQL, "character" means character(1). Type.String writes it for a type of unlimited length.
	if t.ID == schema.TypeChar && !strings.Contains(c.Type, "(") {
		t.Length = 0
	}
	return plan.OutCol{Name: c.Name, Type: t}
}

// columnsTable wraps columns in a synthetic table definition.
func columnsTable(id uint32, name string, cols []plan.OutCol) *schema.Table {
	s := &schema.Schema{Name: name}
	for i, c := range cols {
		s.Fields = append(s.Fields, schema.Field{ID: uint32(i + 1), Name: c.Name, Type: c.Type})
	}
	return &schema.Table{ID: id, Name: name, Type: schema.Offline, Schema: s, Config: &schema.TableConfig{}}
}

// addObjects adds temporary tables and all objects that are not tables.
func (s *snapshot) addObjects(objects []*pb.SQLObject, temps []*plan.Virtual, earlier *snapshot) {
	for _, raw := range objects {
		o := readObject(raw, earlier)
		s.objects[o.Id] = o
		switch o.Kind {
		case KindSchema:
			s.addNamespace(namespace{o.SQLObject.Name, tableOID(o.Id), o.Id})
		case KindFunction:
			s.functions[strings.ToLower(o.name)] = append(s.functions[strings.ToLower(o.name)], o)
		case KindSettings:
			s.settings[o.SQLObject.Name] = o
		case KindComment:
			s.comments[commentKey{o.Table, o.Definition.Column}] = o.Text
		case KindSequence:
			if o.Sequence == nil {
				continue
			}
			if key := (columnKey{o.Sequence.Table, o.Sequence.Column}); key.table != 0 {
				s.owned[key] = append(s.owned[key], o)
			}
			s.addEntry(o.SQLObject.Name, &entry{
				namespace: o.namespace,
				name:      o.name,
				oid:       tableOID(o.Id),
				table:     columnsTable(o.Id, o.SQLObject.Name, sequenceColumns),
				seq:       o,
			})
		case KindView, KindMaterialized:
			e := &entry{namespace: o.namespace, name: o.name, oid: tableOID(o.Id), table: o.columns, view: o}
			if o.Store != 0 {
				e.store = s.takeStore(o.Store)
			}
			s.addEntry(o.SQLObject.Name, e)
		}
	}
	for _, v := range temps {
		s.addEntry(v.Schema+"."+v.Name, &entry{namespace: v.Schema, name: v.Name, oid: v.OID, table: columnsTable(0, v.Name, v.Cols), temp: v})
	}
	s.entries = slices.DeleteFunc(s.entries, func(e *entry) bool { return e.table == nil })
}

// takeStore returns the table with the given ID, which stores the rows of a materialized view. It
// also removes that table from the snapshot's relations, so that SQL cannot refer to it directly.
func (s *snapshot) takeStore(id uint32) *schema.Table {
	i := slices.IndexFunc(s.entries, func(e *entry) bool { return e.oid == tableOID(id) })
	if i < 0 {
		return nil
	}
	t := s.entries[i].table
	s.entries = slices.Delete(s.entries, i, i+1)
	delete(s.exact, t.Name)
	return t
}

// columnKey identifies a column by its ID and that of its table.
type columnKey struct{ table, column uint32 }

type commentKey struct{ id, column uint32 }

// namespace is a SQL schema.
type namespace struct {
	name string
	oid  uint32
	id   uint32 // ID of the SQL object that CREATE SCHEMA created; 0 for other schemas
}

func (s *snapshot) addNamespace(x namespace) {
	if i, ok := s.namespaceAt[x.name]; ok {
		if x.id != 0 {
			s.namespaces[i] = x
		}
		return
	}
	s.namespaceAt[x.name] = len(s.namespaces)
	s.namespaces = append(s.namespaces, x)
}

// impliedNamespace returns a schema that exists only because a table's name refers to it. This
// happens if the table was created outside SQL, without CREATE SCHEMA. The OID is a hash of the
// name.
func impliedNamespace(name string) namespace {
	h := fnv.New32a()
	h.Write([]byte(name))
	return namespace{name: name, oid: 1<<30 | h.Sum32()>>2}
}

func (s *snapshot) namespaceOID(name string) (uint32, bool) {
	if i, ok := s.namespaceAt[name]; ok {
		return s.namespaces[i].oid, true
	}
	return 0, false
}

func (s *snapshot) namespaceName(oid uint32) (string, bool) {
	for _, x := range s.namespaces {
		if x.oid == oid {
			return x.name, true
		}
	}
	return "", false
}

// view returns the planner's relation for a view or materialized view.
func (c *Catalog) view(e *entry) (rel *plan.Relation, err error) {
	switch {
	case e.view.Store != 0 && e.store == nil:
		return &plan.Relation{OID: e.oid, ReadErr: unpopulatedError(e.name)}, nil
	case e.store != nil && e.view.Rollup == 0:
		rel = &plan.Relation{Table: e.store, OID: e.oid, RowType: e.rowTypeOID(), Name: e.name}
	default:
		rel, err = c.queryOf(e)
	}
	if err == nil && e.view.Empty {
		rel.ReadErr, rel.Unpopulated = unpopulatedError(e.name), true
	}
	return rel, err
}

func unpopulatedError(view string) error {
	return sqlerr.New(sqlerr.ObjectNotInState, "materialized view %q has not been populated", view).
		WithHint("Use the REFRESH MATERIALIZED VIEW command.")
}

// queryOf returns the query of a view as a relation.
func (c *Catalog) queryOf(e *entry) (*plan.Relation, error) {
	stmt, err := e.view.statement()
	if err != nil {
		return nil, err
	}
	v := &plan.View{
		Schema:  e.namespace,
		Name:    e.name,
		OID:     e.oid,
		Stmt:    stmt,
		Catalog: &boundCatalog{c, e.view.Refs},
		Barrier: e.view.Barrier,
		Invoker: e.view.Invoker,
	}
	if e.materialized() {
		v.Materialized, v.Stored, v.Settings = true, e.view.Rollup == 0, e.view.ViewSettings
	}
	if e.view.Rollup != 0 {
		v.Frozen, v.CompleteFromMicros = e.store, e.view.CompleteFromMicros
	}
	for _, col := range e.view.Columns {
		v.Names = append(v.Names, col.Name)
	}
	return &plan.Relation{View: v, OID: e.oid, RowType: e.rowTypeOID()}, nil
}

// Functions implements plan.Catalog. It resolves an unqualified name as if the search path were public.
func (c *Catalog) Functions(schemaName, name string) []*plan.Function {
	return c.functionsOnPath([]string{schema.PublicSchema}, schemaName, name)
}

// functionsOnPath converts the result of overloadsOnPath for the planner.
func (c *Catalog) functionsOnPath(path []string, schemaName, name string) (out []*plan.Function) {
	for _, o := range c.overloadsOnPath(path, schemaName, name) {
		if f := c.function(o); f != nil {
			f.OffPath = schemaName == "" && !slices.ContainsFunc(path, func(space string) bool { return strings.EqualFold(space, o.namespace) })
			out = append(out, f)
		}
	}
	return out
}

// overloadsOnPath returns the overloads of a name in the order of the search path.
//
// Stored expressions such as CHECK constraints do not record the search path that they were written for.
// An unqualified name that is not on the path therefore means the schema that had such a function first.
// Overloads from further schemas would let the owner of any schema take over the calls of other users.
func (c *Catalog) overloadsOnPath(path []string, schemaName, name string) (out []*object) {
	all := c.snapshot().functions[strings.ToLower(name)]
	if len(all) == 0 {
		return nil
	}
	bySchema := map[string][]*object{}
	for _, o := range all {
		space := strings.ToLower(o.namespace)
		bySchema[space] = append(bySchema[space], o)
	}
	if schemaName != "" {
		path = []string{schemaName}
	} else if !slices.ContainsFunc(path, func(space string) bool { return bySchema[strings.ToLower(space)] != nil }) {
		path = []string{slices.MinFunc(all, func(a, b *object) int { return cmp.Compare(a.Id, b.Id) }).namespace}
	}
	for _, space := range path {
		space = strings.ToLower(space)
		out = append(out, bySchema[space]...)
		delete(bySchema, space) // the path may repeat a schema
	}
	return out
}

func (c *Catalog) function(o *object) *plan.Function {
	if o.readErr != nil {
		return nil
	}
	f := FunctionOf(o.name, &o.Definition, o.parse, &boundCatalog{c, o.Refs})
	f.OID = tableOID(o.Id)
	return f
}

// FunctionByID returns a function, nil if there is none.
func (c *Catalog) FunctionByID(id uint32) *plan.Function {
	if o := c.snapshot().objects[id]; o != nil && o.Kind == KindFunction {
		return c.function(o)
	}
	return nil
}

// FunctionOf converts a function definition for the planner. The planner calls parse for the body and the
// defaults that it needs, and resolves their names with c.
func FunctionOf(name string, d *Definition, parse func(text string) (*sql.Statement, error), c plan.Catalog) *plan.Function {
	f := &plan.Function{Name: name, Set: d.Set, Catalog: c, Body: func() (*sql.Statement, error) { return parse(d.SQL) }}
	for _, a := range d.Args {
		arg := plan.FunctionArg{Name: a.Name, Type: columnOf(a).Type}
		if a.Default != "" {
			arg.Default = func() (*sql.Statement, error) { return parse("SELECT " + a.Default) }
		}
		f.Args = append(f.Args, arg)
	}
	for _, col := range d.Columns {
		f.Cols = append(f.Cols, columnOf(col))
	}
	f.Returns = columnOf(Column{Type: d.Returns}).Type
	return f
}

// ObjectID converts a SQL OID to an ID in the cluster state. It returns 0 for OIDs below the user
// range.
func ObjectID(oid uint32) uint32 {
	if oid < firstUserOID {
		return 0
	}
	return (oid - firstUserOID) / oidsPerTable
}

// boundCatalog resolves the names in a stored view, function or policy to the objects that they
// referred to at its creation (see Ref), even if the objects have been renamed.
type boundCatalog struct {
	c    *Catalog
	refs []Ref
}

// Relation implements plan.Catalog.
func (c *boundCatalog) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	for _, r := range c.refs {
		if r.Schema != schemaName || r.Name != name {
			continue
		}
		if r.ID == 0 {
			return c.c.Relation(ctx, schemaName, name, quoted)
		}
		e := c.c.snapshot().entryByID(r.ID)
		if e == nil {
			return nil, nil
		}
		rel, err := c.c.relationOf(e)
		if tableType := r.tableType(); tableType != "" && e.isTable() {
			if rel = e.ofType(tableType); rel == nil {
				return nil, nil
			}
		}
		if err == nil && rel.Table != nil {
			rel.Columns = r.columnsOf(rel.Table.Schema)
		}
		if written, _ := schema.SplitTableName(name); err == nil && !strings.EqualFold(written, e.name) {
			// The relation has been renamed, but the definition qualifies its columns with the old name.
			if rel.Name = foldName(written, quoted); rel.View != nil {
				rel.View.Name = rel.Name
			}
		}
		if err == nil && rel.View != nil && len(r.Columns) > 0 {
			// Leave out the columns that CREATE OR REPLACE VIEW has appended since. The others keep their names,
			// because the policy of a dropped table does not prevent a rename.
			rel.View.Names = make([]string, min(len(r.Columns), len(rel.View.Names)))
			for i := range rel.View.Names {
				rel.View.Names[i] = r.Columns[i].Name
			}
		}
		return rel, err
	}
	return nil, nil
}

// tableType returns whether the reference names the OFFLINE or the REALTIME part of a hybrid table,
// or "" if it names the whole table. If TableType is unset, the name's suffix decides. That is
// unambiguous, because a table's own name cannot end in _OFFLINE or _REALTIME.
func (r *Ref) tableType() schema.TableType {
	if r.TableType != "" {
		return r.TableType
	}
	_, typ := schema.SplitTableName(r.Name)
	return typ
}

// entryByID returns the entry with the given ID, or nil. A hybrid table is found by the ID of either
// its OFFLINE or its REALTIME part.
func (s *snapshot) entryByID(id uint32) *entry {
	if e := s.byOID[tableOID(id)]; e != nil {
		return e
	}
	return s.byPartID[id]
}

// columnsOf returns the columns that the referenced table had when the view or function was
// defined, or nil if its current schema has the same columns.
func (r *Ref) columnsOf(now *schema.Schema) []plan.KnownColumn {
	same := len(now.Fields) == len(r.Columns)
	var out []plan.KnownColumn
	for i, c := range r.Columns {
		same = same && now.Fields[i].ID == c.ID && now.Fields[i].Name == c.Name
		out = append(out, plan.KnownColumn{ID: c.ID, Name: c.Name})
	}
	if same {
		return nil
	}
	return out
}

// RelationNames implements plan.Catalog.
func (c *boundCatalog) RelationNames() []string { return nil }

// Functions implements plan.Catalog.
func (c *boundCatalog) Functions(schemaName, name string) []*plan.Function {
	var out []*plan.Function
	s := c.c.snapshot()
	for _, r := range c.refs {
		if o := s.objects[r.ID]; o != nil && o.Kind == KindFunction && r.Schema == schemaName && r.Name == name {
			if f := c.c.function(o); f != nil {
				out = append(out, f)
			}
		}
	}
	return out
}
