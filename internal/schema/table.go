package schema

import (
	"encoding/json"
	"slices"
	"time"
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
	// ID is assigned by the controller and never reused.
	ID      uint32
	Version uint32
	Name    string // raw name, without _REALTIME / _OFFLINE
	Type    TableType
	Schema  *Schema
	Config  *TableConfig
	visible *Table // see Visible; nil if there are no hidden columns
}

// NameWithType is Pinot's physical table name, such as "events_REALTIME".
func (t *Table) NameWithType() string { return t.Name + "_" + string(t.Type) }

// FillsDefault reports whether a record that lacks a value for f is stored with a default instead
// of NULL. There are two cases, both as in Pinot:
//
//   - The field declares a defaultNullValue and null handling is off. With Schema.ColumnNulls, the
//     field's notNull decides that; otherwise the table's nullHandlingEnabled does. A metric that
//     aggregates another value stays NULL, so that a record without that value contributes nothing.
//   - The field is notNull in a schema without ColumnNulls, unless it identifies the row or its
//     time, or is merged with other records. SQL sets ColumnNulls, so its NOT NULL rejects the
//     record.
func (t *Table) FillsDefault(f *Field) bool {
	switch {
	case f.NotNull && t.replacesNull(f):
		return true
	case !f.HasDefault:
		return false
	case t.Schema != nil && t.Schema.ColumnNulls:
		return f.NotNull
	case t.Config == nil:
		return true
	}
	a := t.Config.Ingestion.Aggregation(f.Name)
	return !t.Config.Indexing.KeepNulls && (a == nil || a.Expression == f.Name)
}

// replacesNull reports whether a notNull field stores a default instead of rejecting the record.
func (t *Table) replacesNull(f *Field) bool {
	if t.Schema == nil || t.Schema.ColumnNulls || t.Config == nil || t.Temporal() != nil {
		return false
	}
	// Where rows are merged, a default would corrupt the values of other records.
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
	Replication  int           // 0 means 1
	Retention    time.Duration // 0 means forever
	BrokerTenant string        // "" means DefaultTenant
	ServerTenant string        // "" means DefaultTenant
	Placement    PlacementConfig
	Indexing     IndexingConfig
	Stream       *StreamConfig // nil for OFFLINE
	OnGap        GapPolicy
	// ArrivalColumns take the stream's record timestamp.
	ArrivalColumns []string
	Ingestion      Ingestion `json:",omitzero"`
	// Batch is not nil where the config names files to load.
	Batch *BatchConfig `json:",omitempty"`
	// Dimension is Pinot's isDimTable: a small lookup table with a primary key.
	Dimension     bool       `json:",omitempty"`
	Quota         Quota      `json:",omitzero"`
	Encryption    Encryption `json:",omitzero"`
	MaxRecordSize int        // bytes per stream record; 0 means 8 MiB
	// Hourly selects an hourly rather than daily push frequency. The last such period of a hybrid
	// table's OFFLINE data counts as incomplete.
	Hourly bool `json:",omitzero"`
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
	// Tasks are the background tasks that the config asks for, by type.
	Tasks map[string]TaskConfig `json:",omitempty"`
	Raw   json.RawMessage
}

// Consumes reports whether the table's partitions consume a stream directly. Temporal and writable
// tables instead ingest their stream through transactions.
func (c *TableConfig) Consumes() bool {
	return c.Stream != nil && c.Temporal == nil && !c.Stream.Writable
}

// GapPolicy says what a partition does when its next offset has fallen out of
// the stream's retention.
type GapPolicy string

// The gap policies.
const (
	GapStop   GapPolicy = "stop"   // stop consuming (the default)
	GapResume GapPolicy = "resume" // resume at the earliest offset and record the gap
)

// IndexingConfig says how columns are stored and indexed.
type IndexingConfig struct {
	SortedColumn string
	Inverted     []string
	NoDictionary []string
	Dictionary   []string               // forced dictionary
	Range        []string               // range indexes
	Bloom        map[string]BloomConfig // by column
	JSON         map[string]JSONIndexConfig
	Text         []string                     `json:",omitempty"` // full-text indexes
	FST          []string                     `json:",omitempty"` // a dictionary for LIKE
	Geo          map[string]GeoIndexConfig    `json:",omitempty"`
	Vector       map[string]VectorIndexConfig `json:",omitempty"`
	Timestamps   map[string][]Granularity     `json:",omitempty"` // timestamp indexes, by column
	Compression  map[string]string            // column -> codec of raw chunks
	Partition    map[string]Partitioning      // by column: how rows are spread over partitions
	StarTrees    []StarTreeConfig             `json:",omitempty"`
	// DefaultStarTree asks for a tree whose dimensions are chosen per segment.
	DefaultStarTree bool `json:",omitempty"`
	// KeepNulls is Pinot's nullHandlingEnabled: see Table.FillsDefault.
	KeepNulls bool `json:",omitempty"`
}

// BloomConfig says how large the Bloom filter of a column is.
type BloomConfig struct {
	FPP      float64 // false positive probability; 0 means 0.05
	MaxBytes int     // 0 means no bound
}

// StreamConfig names a stream and how to consume it.
type StreamConfig struct {
	Kind  string // "kafka", "kinesis" or "s3"
	Topic string // topic, stream name, or s3://bucket/prefix
	// Decoder is the format of records: json, avro, protobuf, csv or debezium.
	Decoder string
	Format  RecordFormat `json:",omitzero"`
	// Metadata enables record headers and stream positions.
	Metadata bool `json:",omitempty"`
	// Others are further streams of the table. They differ from this one in topic and properties.
	Others []*StreamConfig `json:",omitempty"`
	// Start is where a new partition begins: "smallest", "largest", a
	// timestamp (RFC 3339 or epoch ms) or "offset:<n>".
	Start string
	// FlushRows, FlushTime and FlushBytes seal a consuming segment, whichever
	// comes first. Zero means the default (5,000,000 rows, 6 h, 200 MiB).
	FlushRows  int
	FlushTime  time.Duration
	FlushBytes int64
	// RowsPerSecond limits the total consumption rate over all partitions; 0 means no limit.
	RowsPerSecond float64
	// Writable allows SQL writes to a stream-fed upsert table. Records are then committed like SQL
	// rows, which gives both a single order.
	Writable bool `json:",omitempty"`
	// Commits says how the records of a temporal or Writable table become commits.
	Commits StreamCommits `json:",omitzero"`
	// Properties are the remaining stream keys, for the source.
	Properties map[string]string
}

// StreamCommits configures how stream records are batched into commits. A record never spans
// commits.
type StreamCommits struct {
	// Rows and Time end a commit, whichever is reached first; Time starts at the first record. Zero
	// means the default, or no limit if Marker is set.
	Rows int
	Time time.Duration
	// Marker, if set, is the field that marks a commit record. Such a record yields no rows,
	// commits the preceding records of its partition and supplies the commit message.
	Marker string
	// Op is the path of the field with the operation: PUT, DELETE or CLOSE. It defaults to "op".
	Op string
}

// Defaults of StreamCommits.
const (
	DefaultCommitRows = 1_000_000
	DefaultCommitTime = 250 * time.Millisecond
)

// Defaults of StreamConfig's thresholds.
const (
	DefaultFlushRows  = 5_000_000
	DefaultFlushTime  = 6 * time.Hour
	DefaultFlushBytes = 200 << 20
)

// DefaultTenant is the tenant of tables and instances that name none.
const DefaultTenant = "DefaultTenant"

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
