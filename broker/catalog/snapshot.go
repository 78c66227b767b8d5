package catalog

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// entry is a user relation. The OFFLINE and REALTIME tables of a hybrid table share one entry.
type entry struct {
	namespace string        // schema name
	name      string        // relation name without the schema
	view      *object       // set for a view; the table field then holds the view's columns
	temp      *plan.Virtual // set for a temporary table; the table field then holds its columns
	seq       *object       // the sequence's SQL object; nil for other relations
	store     *schema.Table // backing table of a materialized view, or nil
	table     *schema.Table // table definition that supplies the relation's columns
	realtime  *schema.Table // the REALTIME part of a table, or nil
	offline   *schema.Table
	oid       uint32
	indexes   []*index // the table's indexes, sorted by OID
	// references caches the results of referencesOf by SQL text. Snapshots share it while the table's schema stays the same.
	references *sync.Map
}

// oidsPerTable is the number of OIDs reserved per table. In order, they identify the table, its
// primary key's index and constraint, its row type, the array type, and a view's rule.
const oidsPerTable = 8

func tableOID(id uint32) uint32 { return firstUserOID + id*oidsPerTable }

func (e *entry) indexOID() uint32      { return e.oid + 1 }
func (e *entry) constraintOID() uint32 { return e.oid + 2 }
func (e *entry) rowTypeOID() uint32    { return e.oid + 3 }

// arrayTypeOID returns the OID of the array type of the relation's row type. It must be the row
// type's OID plus one, because schema.RowOf assumes that.
func (e *entry) arrayTypeOID() uint32 { return e.rowTypeOID() + 1 }
func (e *entry) ruleOID() uint32      { return e.oid + 5 }

// primaryKey returns the columns of the table's enforced primary key, if it has one.
func (e *entry) primaryKey() []string {
	if t := e.table.Temporal(); t != nil {
		return ddl.TemporalPrimaryKey(t)
	}
	if e.table.Model().UniquePrimaryKey() {
		return e.table.Schema.PrimaryKey
	}
	return nil
}

func (e *entry) hasPrimaryKey() bool { return len(e.primaryKey()) > 0 }

// keyColumns returns the column numbers of the primary key.
func (e *entry) keyColumns() []int16 { return attributeNumbers(e.table.Schema, e.primaryKey()) }

// snapshot is one version of the catalog. It is immutable except for its caches.
type snapshot struct {
	version  uint64
	tables   []*schema.Table // as Source.Tables has returned them
	entries  []*entry        // sorted by name
	exact    map[string]*entry
	folded   map[string][]*entry   // relations by lower-case name, for case-insensitive lookups
	byOID    map[uint32]*entry     // relations by their own OID and by the OIDs of their primary key and its index
	byPartID map[uint32]*entry     // hybrid tables, by the table IDs of both their OFFLINE and REALTIME parts
	indexed  map[uint32]*entry     // tables by the OIDs of their indexes other than the primary key's
	refers   map[string][]Referrer // foreign keys by referenced table
	// byStoreID holds materialized views by the IDs of their storage tables.
	byStoreID map[uint32]*entry
	// indexNames holds all indexes, including those of keys, by schema.JoinSchema of their names.
	indexNames map[string]*index

	namespaces  []namespace
	namespaceAt map[string]int // indexes into namespaces, by name
	objects     map[uint32]*object
	functions   map[string][]*object // overloads of each user-defined function, by lower-case name
	comments    map[commentKey]string
	owned       map[columnKey][]*object // sequences by their owning columns
	settings    map[string]*object      // session defaults, keyed by "role@database"

	roleSet func() *roleSet
	defs    []*relationDef             // built-in relations
	names   func() map[string][]*entry // tables by their names and those of their indexes

	// bytes estimates the memory of the snapshot and its cached rows, without the shared table definitions.
	bytes atomic.Int64

	mu   sync.Mutex // guards the fields below
	rows map[*relationDef]*cachedRows
	keys map[schema.Type]*column.Vector // cached results of allNames, by vector type
}

// newSnapshot returns a snapshot that shares the decoded definitions of unchanged objects with earlier, which may be nil.
func newSnapshot(tables []*schema.Table, version uint64, objects []*pb.SQLObject, temps []*plan.Virtual, earlier *snapshot) *snapshot {
	s := &snapshot{
		objects:     map[uint32]*object{},
		functions:   map[string][]*object{},
		comments:    map[commentKey]string{},
		owned:       map[columnKey][]*object{},
		settings:    map[string]*object{},
		namespaceAt: map[string]int{},
		version:     version,
		tables:      tables,
		exact:       map[string]*entry{},
		folded:      map[string][]*entry{},
		byOID:       map[uint32]*entry{},
		byPartID:    map[uint32]*entry{},
		byStoreID:   map[uint32]*entry{},
		indexed:     map[uint32]*entry{},
		rows:        map[*relationDef]*cachedRows{},
		defs:        relationDefs(),
		keys:        map[schema.Type]*column.Vector{},
	}
	for _, x := range schemas {
		s.addNamespace(x)
	}
	s.names = sync.OnceValue(s.byName)
	for _, t := range tables {
		s.add(t)
	}
	for raw, e := range s.exact {
		if e.references = earlier.cachedReferences(raw, e.table.Schema); e.references == nil {
			e.references = new(sync.Map)
		}
	}
	s.addObjects(objects, temps, earlier)
	slices.SortFunc(s.entries, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.namespace, b.namespace))
	})
	for _, e := range s.entries {
		low := strings.ToLower(schema.JoinSchema(e.namespace, e.name))
		s.folded[low] = append(s.folded[low], e)
		s.byOID[e.oid] = e
		if e.store != nil {
			s.byStoreID[e.store.ID] = e
		}
		if e.hasPrimaryKey() {
			s.byOID[e.indexOID()], s.byOID[e.constraintOID()] = e, e
		}
	}
	s.addIndexes(earlier)
	s.addReferrers()
	s.bytes.Store(s.estimateBytes(objects, earlier))
	return s
}

// estimateBytes returns the memory of a new snapshot, without what it shares with earlier. A session with temporary
// tables is charged for its own.
func (s *snapshot) estimateBytes(objects []*pb.SQLObject, earlier *snapshot) (bytes int64) {
	const itemBytes = 512 // a relation, object, index, foreign key or column, with its entries in the maps
	items := len(s.entries) + len(objects)
	for _, e := range s.entries {
		items += len(e.indexes) + len(e.table.Schema.ForeignKeys)
		if !e.isTable() && (e.view == nil || earlier.decoded(e.view.SQLObject) == nil) {
			items += len(e.table.Schema.Fields)
		}
	}
	for _, o := range objects {
		if !isDocument(o) && earlier.decoded(o) == nil {
			bytes += 5 * int64(len(o.Definition)) // decoded lists take more than their JSON
		}
	}
	return bytes + itemBytes*int64(items)
}

func (s *snapshot) add(t *schema.Table) {
	e := s.exact[t.Name]
	if e == nil {
		e = &entry{oid: tableOID(t.ID)}
		if e.namespace, e.name = schema.SplitSchema(t.Name); e.namespace == "" {
			e.namespace = schema.PublicSchema
		}
		s.addEntry(t.Name, e)
	}
	e.oid = min(e.oid, tableOID(t.ID))
	if t.Type == schema.Offline {
		e.offline = t
	} else {
		e.realtime = t
	}
	if e.realtime != nil && e.offline != nil {
		s.byPartID[e.realtime.ID], s.byPartID[e.offline.ID] = e, e
	}
	e.table = e.realtime
	if e.table == nil {
		e.table = e.offline
	}
}

// addEntry adds a relation, given its name in the cluster state.
func (s *snapshot) addEntry(raw string, e *entry) {
	s.exact[raw] = e
	s.entries = append(s.entries, e)
	s.addNamespace(impliedNamespace(e.namespace))
}

// displayName returns the name, qualified unless the schema is public.
func (e *entry) displayName() string {
	if e.namespace == schema.PublicSchema {
		return e.name
	}
	return e.namespace + "." + e.name
}

// isTable reports whether the entry is a permanent table.
func (e *entry) isTable() bool { return e.view == nil && e.temp == nil && e.seq == nil }

// sequence returns the definition of a sequence, nil for anything else.
func (e *entry) sequence() *Sequence {
	if e.seq == nil {
		return nil
	}
	return e.seq.Sequence
}

func (e *entry) materialized() bool { return e.view != nil && e.view.Kind == KindMaterialized }

// parts returns the tables that store the relation's rows: its REALTIME and OFFLINE parts, or the
// backing table of a materialized view.
func (e *entry) parts() []*schema.Table {
	return slices.DeleteFunc([]*schema.Table{e.realtime, e.offline, e.store}, func(t *schema.Table) bool { return t == nil })
}

// kind returns the value of pg_class.relkind.
func (e *entry) kind() string {
	if e.materialized() {
		return "m"
	}
	switch {
	case e.view != nil:
		return "v"
	case e.seq != nil:
		return "S"
	}
	return "r"
}

// relation returns the planner's relation for a table.
func (e *entry) relation() *plan.Relation {
	r := &plan.Relation{Table: e.table, OID: e.oid, RowType: e.rowTypeOID()}
	if e.realtime != nil {
		r.Offline = e.offline
	}
	return r
}

// ofType returns only the OFFLINE or REALTIME table of e, or nil if it does not exist.
func (e *entry) ofType(typ schema.TableType) *plan.Relation {
	t := e.realtime
	if typ == schema.Offline {
		t = e.offline
	}
	if t == nil {
		return nil
	}
	return &plan.Relation{Table: t, OID: e.oid}
}

// find resolves a table name. A quoted name must match exactly. An unquoted name matches the
// lower-case name or, failing that, the single name that differs only in case. x_REALTIME and
// x_OFFLINE select one part of the table x.
func (s *snapshot) find(name string, quoted bool) (*entry, *plan.Relation) {
	if e := s.findEntry(name, quoted); e != nil {
		if !e.isTable() {
			return e, nil
		}
		return e, e.relation()
	}
	for _, tableType := range []schema.TableType{schema.Realtime, schema.Offline} {
		suffix := "_" + string(tableType)
		n := len(name) - len(suffix)
		if n <= 0 || !strings.EqualFold(name[n:], suffix) || quoted && name[n:] != suffix {
			continue
		}
		if e := s.findEntry(name[:n], quoted); e != nil && e.ofType(tableType) != nil {
			return e, e.ofType(tableType)
		}
	}
	return nil, nil
}

func (s *snapshot) findEntry(name string, quoted bool) *entry {
	if quoted {
		return s.exact[name]
	}
	space, local := schema.SplitSchema(name)
	if e := s.exact[schema.JoinSchema(space, strings.ToLower(local))]; e != nil {
		return e
	}
	// If the schema exists, one whose name differs only in case is another schema.
	_, exists := s.namespaceOID(space)
	if l := s.folded[strings.ToLower(name)]; len(l) == 1 && (!exists || l[0].namespace == space) {
		return l[0]
	}
	return nil
}

// cachedRows holds the rows of one relation.
type cachedRows struct {
	building cancelableMutex
	rows     atomic.Pointer[column.Batch]
}

// cached returns the rows of d, one of tableRelations, and builds them on first use. It fails if ctx is canceled.
// ctx may be nil.
func (s *snapshot) cached(ctx *fn.Context, c *Catalog, d *relationDef) (*column.Batch, error) {
	s.mu.Lock()
	cache := s.rows[d]
	if cache == nil {
		cache = &cachedRows{building: newCancelableMutex()}
		s.rows[d] = cache
	}
	s.mu.Unlock()
	if b := cache.rows.Load(); b != nil {
		return b, nil
	}
	// Other users wait for these rows, so the build must not wait behind the rest of its own user's work.
	err := plan.Interruptible(ctx.Unthrottled(), func() error {
		cache.building.Lock()
		defer cache.building.Unlock()
		if cache.rows.Load() == nil {
			b := tableRelations[d.Schema+"."+d.Name](c, s, d)
			s.bytes.Add(column.MemoryBytes(b.Cols))
			cache.rows.Store(b)
		}
		return nil
	})
	return cache.rows.Load(), err
}

// cancelableMutex guards slow work whose result statements share. It must be created by newCancelableMutex.
type cancelableMutex chan struct{}

func newCancelableMutex() cancelableMutex { return make(cancelableMutex, 1) }

// Lock waits for the mutex. Inside plan.Interruptible, it aborts the statement if that is canceled first.
func (m cancelableMutex) Lock() {
	select {
	case m <- struct{}{}:
		return // without the cost of plan.Current
	default:
	}
	var done <-chan struct{}
	ctx := plan.Current()
	if ctx != nil && ctx.Context != nil {
		done = ctx.Done()
	}
	select {
	case m <- struct{}{}:
	case <-done:
		sqlerr.Abort(ctx.Canceled())
	}
}

// Unlock releases the mutex.
func (m cancelableMutex) Unlock() { <-m }
