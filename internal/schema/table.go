package schema

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// TableType is REALTIME or OFFLINE, as in Pinot. (TEMPORAL tables are one of
// the two with a Temporal config.)
type TableType string

// The table types.
const (
	Realtime TableType = "REALTIME"
	Offline  TableType = "OFFLINE"
)

// Table is a table as the cluster knows it: identity, schema and config. A
// Table is immutable once published; a change makes a new Version.
type Table struct {
	// BucketLayout identifies the write partitions that hold the buckets.
	BucketLayout BucketLayout `json:",omitempty"`

	// ID is assigned by the controller and never reused.
	ID      uint32
	Version uint32
	Name    string // raw name, without _REALTIME / _OFFLINE
	Type    TableType
	Schema  *Schema
	Config  *TableConfig
	// FormerSortColumns has the IDs of the columns by which earlier configs sorted the table. Rewriting a
	// segment can preserve the order of its rows, so the list never shrinks.
	FormerSortColumns []uint32 `json:"-"`
	// visible is this table without its hidden columns, or nil if it has none. See Visible.
	visible *Table
}

// SortColumns returns the IDs of the columns whose values may have determined the order of stored rows. t may be nil.
func (t *Table) SortColumns() []uint32 {
	if t == nil || t.Config == nil {
		return nil
	}
	if i := t.Schema.Index(t.Config.Indexing.SortedColumn); i >= 0 && !slices.Contains(t.FormerSortColumns, t.Schema.Fields[i].ID) {
		return append(slices.Clip(t.FormerSortColumns), t.Schema.Fields[i].ID)
	}
	return t.FormerSortColumns
}

// NameWithType is Pinot's physical table name, such as "events_REALTIME".
func (t *Table) NameWithType() string { return t.Name + "_" + string(t.Type) }

// DefaultsOmitted reports whether a record that omits f gets the column's DEFAULT, as in an INSERT.
// An explicit null stays NULL.
func (t *Table) DefaultsOmitted(f *Field) bool {
	switch i := t.Schema.Index(f.Name); {
	case i < 0 || f.Identity == GeneratedStored || f.Computed == "" && !(f.HasDefault && t.Schema.PostgresInput):
		return false
	case t.Config == nil:
		return true
	case t.Temporal() != nil && t.Config.ReadsChanges() && f.Name == t.Config.Temporal.ValidTo:
		return false // a version stays valid until the next event for its key
	default:
		return !t.OmittedAsNull(i) && !t.aggregatesOther(f)
	}
}

// aggregatesOther reports whether f is a metric that aggregates another value. It gets no default, so
// that a record without that value contributes nothing.
func (t *Table) aggregatesOther(f *Field) bool {
	a := t.Config.Ingestion.Aggregation(f.Name)
	return a != nil && a.Expression != f.Name
}

// ConstantDefault returns the text of the field's DEFAULT. ok is false if there is none, or if it
// must be evaluated for each row.
func (f *Field) ConstantDefault() (text string, ok bool) {
	// The constant of an array column is stored as a literal with a cast.
	if literal, ok := strings.CutSuffix(f.Computed, "::"+f.Type.String()); ok && f.Type.List && len(literal) > 1 {
		text = sqlquote.Unquote(literal)
		return text, sqlquote.Literal(text) == literal
	}
	return f.Default, f.HasDefault
}

// FillsDefault reports whether a missing or null value of f is stored as a default. That happens only
// with a Pinot schema, in two cases:
//
//   - The field declares a defaultNullValue and null handling is off. With Schema.ColumnNulls, the
//     field's notNull decides that; otherwise the table's nullHandlingEnabled does.
//   - The field is notNull in a schema without ColumnNulls, unless it identifies the row or its
//     time, or is merged with other records.
func (t *Table) FillsDefault(f *Field) bool {
	switch {
	case f.NotNull && t.replacesNull(f):
		return true
	case !f.HasDefault:
		return false
	case t.Schema != nil && t.Schema.ColumnNulls:
		return f.NotNull && !t.Schema.PostgresInput
	case t.Config == nil:
		return true
	}
	return !t.Config.Indexing.KeepNulls && !t.aggregatesOther(f)
}

// replacesNull reports whether a notNull field stores a default instead of rejecting the record.
func (t *Table) replacesNull(f *Field) bool {
	if t.Schema == nil || t.Schema.ColumnNulls || t.Config == nil || t.Temporal() != nil {
		return false
	}
	// Partial upserts, upsert comparison and ingestion aggregation combine this field across
	// records. They would mistake a default for a real value.
	if u := t.Config.Upsert; u != nil && (u.Partial || u.ComparedBy(f.Name)) || t.Config.Ingestion.Aggregation(f.Name) != nil {
		return false
	}
	_, ok := f.NullReplacement()
	return ok && f.Name != t.Config.TimeColumn && !slices.Contains(t.Schema.PrimaryKey, f.Name)
}

// NullReplacement returns the text of the value that Pinot stores for NULL: the field's
// defaultNullValue, or else the default of its type and role. ok is false if there is neither.
func (f *Field) NullReplacement() (text string, ok bool) {
	id := f.Type.Elem().ID
	switch {
	case f.HasDefault:
		return f.Default, true
	case f.Role == DateTime:
		return "", false
	case f.Role == Metric && f.Type.IsNumeric():
		return "0", true
	}
	text, ok = pinotNullValues[id]
	return text, ok
}

var pinotNullValues = map[TypeID]string{
	TypeInt32: "-2147483648", TypeInt64: "-9223372036854775808", TypeFloat32: "-Infinity", TypeFloat64: "-Infinity",
	TypeNumeric: "0", TypeBool: "false", TypeTimestamp: "1970-01-01 00:00:00", TypeText: "null", TypeSymbol: "null",
	TypeJSON: "null", TypeBytea: "",
}

// TableConfig is the typed form of Pinot's table-config JSON. Raw keeps the
// document as the user wrote it.
type TableConfig struct {
	TimeColumn   string
	Replication  int           // number of replicas of each segment; 0 means the cluster default
	Retention    time.Duration // how long data is retained; 0 means forever
	BrokerTenant string        // "" means DefaultTenant
	ServerTenant string        // "" means DefaultTenant
	Placement    PlacementConfig
	Indexing     IndexingConfig
	Stream       *StreamConfig // the stream to ingest from; nil for an OFFLINE table
	OnGap        GapPolicy
	// ArrivalColumns are filled with the record's timestamp in the stream.
	ArrivalColumns []string
	Ingestion      Ingestion `json:",omitzero"`
	// Batch is set if the config specifies files to load.
	Batch *BatchConfig `json:",omitempty"`
	// Dimension is Pinot's isDimTable: a small lookup table with a primary key.
	Dimension     bool       `json:",omitempty"`
	Quota         Quota      `json:",omitzero"`
	Encryption    Encryption `json:",omitzero"`
	MaxRecordSize int        // bytes per stream record; 0 means 8 MiB
	// AutoColumns enables adding a column for each unknown record field, until the table has this
	// many columns.
	AutoColumns int `json:",omitempty"`
	// Hourly is true if OFFLINE data is loaded hourly rather than daily (Pinot's segment push
	// frequency). A hybrid table treats the last hour or day of its OFFLINE data as incomplete.
	Hourly bool `json:",omitzero"`
	// Buckets is the number of write partitions; 0 means 1. See Bucket.
	Buckets int `json:",omitempty"`
	// BucketKey lists the key columns whose hash selects a row's bucket. Empty means all of them.
	BucketKey []string `json:",omitempty"`
	// UniqueKey enforces the primary key. It applies only to tables written by SQL.
	UniqueKey bool `json:",omitempty"`
	// Upsert and Dedup handle rows with an existing primary key. If both are nil, all rows are
	// retained.
	Upsert *UpsertConfig `json:",omitempty"`
	Dedup  *DedupConfig  `json:",omitempty"`
	// Temporal is set for bitemporal tables.
	Temporal *Temporal `json:",omitempty"`
	// Selector says how queries choose among replicas.
	Selector InstanceSelector `json:",omitempty"`
	// SnapshotRetention is how long old snapshots stay readable; nil uses the cluster setting.
	SnapshotRetention *time.Duration `json:",omitempty"`
	// ImportWatermark is set while alluvium import copies a hybrid table. Pinot has moved rows
	// before this time, in Unix ms, to the OFFLINE table.
	ImportWatermark int64 `json:",omitempty"`
	// Tasks holds the settings of the configured background tasks, by task type.
	Tasks map[string]TaskConfig `json:",omitempty"`
	Raw   json.RawMessage
}

// DefaultTenant is the tenant of tables and instances that name none.
const DefaultTenant = "DefaultTenant"

// Bytes estimates the memory of the definition. It returns 0 for a nil table.
func (t *Table) Bytes() int64 {
	// A config's lists of short names take several times as much as their JSON.
	const tableBytes, entryBytes, nameBytes, configCopies = 1 << 10, 320, 32, 6
	if t == nil {
		return 0
	}
	s := t.Schema
	n := tableBytes + entryBytes*(len(s.Fields)+len(s.Checks)+len(s.Uniques)+len(s.UniqueIndexes)+len(s.ForeignKeys))
	for i := range s.Fields {
		f := &s.Fields[i]
		n += len(f.Default) + len(f.Computed) + len(f.Missing) + len(f.Transform) + len(f.Comment)
	}
	for i := range s.Checks {
		n += len(s.Checks[i].Expression)
	}
	for i := range s.UniqueIndexes {
		for _, expression := range s.UniqueIndexes[i].Expressions() {
			n += nameBytes + len(expression)
		}
	}
	for i := range s.Uniques {
		n += nameBytes * len(s.Uniques[i].Columns)
	}
	for i := range s.ForeignKeys {
		n += 2 * nameBytes * len(s.ForeignKeys[i].Columns)
	}
	if t.Config != nil {
		n += configCopies * len(t.Config.Raw)
	}
	return int64(n)
}

// NewTable builds a Table, applying the config's per-column settings to a copy of the schema.
func NewTable(id, version uint32, name string, typ TableType, s *Schema, cfg *TableConfig) *Table {
	c := *s
	c.Fields = append([]Field(nil), s.Fields...)
	for _, col := range cfg.ArrivalColumns {
		if i := c.Index(col); i >= 0 {
			c.Fields[i].FromArrival = true
		}
	}
	t := &Table{ID: id, Version: version, Name: name, Type: typ, Schema: &c, Config: cfg}
	if cfg.Temporal != nil {
		return t.withOp()
	}
	return t
}

// Encryption configures the encryption of a table's files. The zero value uses the defaults of the
// cluster and the deep store.
type Encryption struct {
	// SSE is "AES256" or "aws:kms", as S3 calls them.
	SSE string `json:",omitempty"`
	// KMSKey is the id, ARN or alias of a key; "" means the one that AWS manages.
	KMSKey string `json:",omitempty"`
	// Key is the master key for client-side encryption, such as "vault:transit/orders". "" means
	// the cluster key, if any.
	Key string `json:",omitempty"`
}

// Quota limits a table's resource usage. Zero means unlimited.
type Quota struct {
	// StorageBytes limits total segment size, excluding replication.
	StorageBytes int64 `json:",omitempty"`
	// QueriesPerSecond bounds the queries of all brokers together.
	QueriesPerSecond float64 `json:",omitempty"`
}
