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
	shown   *Table // see Shown; nil for the table itself
}

// NameWithType is Pinot's physical table name, such as "events_REALTIME".
func (t *Table) NameWithType() string { return t.Name + "_" + string(t.Type) }

// FillsDefault reports whether a record without a value for a field is stored with the
// field's defaultNullValue: where one is declared and, as in Pinot, NULLs are not kept
// (nullHandlingEnabled of the table, or notNull of the field where the schema says that
// columns decide). Elsewhere the value is NULL, also in a metric that aggregates another
// value: a record that lacks that one contributes nothing.
//
// A notNull field of a schema without ColumnNulls gets a default, as in Pinot, unless it identifies
// the row or its time, or is merged with other records. SQL sets ColumnNulls, so its NOT NULL
// rejects the record.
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
	Retention    time.Duration // 0 means for ever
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
	// Dimension is Pinot's isDimTable: a small table whose rows others look up by its primary key.
	Dimension     bool       `json:",omitempty"`
	Quota         Quota      `json:",omitzero"`
	Encryption    Encryption `json:",omitzero"`
	MaxRecordSize int        // bytes of one stream record; 0 means 1 MiB × 8
	// Hourly tells that files are loaded every hour, not every day: the last hour, or
	// day, of the OFFLINE half of a hybrid table counts as incomplete.
	Hourly bool `json:",omitzero"`
	// UniqueKey tells that no two rows have the same values in the schema's primary key.
	// Only tables that SQL writes to have that: streams and files bring rows as they are.
	UniqueKey bool `json:",omitempty"`
	// Upsert and Dedup say what becomes of rows whose primary key was there before; both
	// are nil where all rows stay.
	Upsert *UpsertConfig `json:",omitempty"`
	Dedup  *DedupConfig  `json:",omitempty"`
	// Temporal is not nil for tables that keep all that was ever written to them.
	Temporal *Temporal `json:",omitempty"`
	// Selector says how queries choose among replicas.
	Selector InstanceSelector `json:",omitempty"`
	// SnapshotRetention is how long the past of the table can be read; nil means as long as that
	// of the cluster.
	SnapshotRetention *time.Duration `json:",omitempty"`
	// ImportWatermark is, while alluvium import copies a hybrid table, the time in ms before which Pinot has moved
	// its rows to the OFFLINE half; else 0.
	ImportWatermark int64 `json:",omitempty"`
	// Tasks are the background tasks that the config asks for, by type.
	Tasks map[string]TaskConfig `json:",omitempty"`
	Raw   json.RawMessage
}

// Consumes tells whether the partitions of the table are those of a stream, so that its rows come from
// there alone. The stream of a temporal table is committed to it, as what SQL writes is.
func (c *TableConfig) Consumes() bool {
	return c.Stream != nil && c.Temporal == nil && !c.Stream.Writable
}

// GapPolicy says what a partition does when its next offset has fallen out of
// the stream's retention.
type GapPolicy string

// The gap policies.
const (
	GapStop   GapPolicy = "stop"   // the default: stop with a clear state
	GapResume GapPolicy = "resume" // go on at the earliest offset, with a durable gap record
)

// IndexingConfig says how columns are stored and indexed.
type IndexingConfig struct {
	SortedColumn string
	Inverted     []string
	NoDictionary []string
	Dictionary   []string               // forced dictionary
	Range        []string               // buckets of ascending values
	Bloom        map[string]BloomConfig // by column
	JSON         map[string]JSONIndexConfig
	Text         []string                     `json:",omitempty"` // words of texts
	FST          []string                     `json:",omitempty"` // a dictionary for LIKE
	Geo          map[string]GeoIndexConfig    `json:",omitempty"`
	Vector       map[string]VectorIndexConfig `json:",omitempty"`
	Timestamps   map[string][]Granularity     `json:",omitempty"` // by column: times kept truncated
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
	FPP      float64 // share of absent values that pass; 0 means 0.05
	MaxBytes int     // 0 means no bound
}

// StreamConfig names a stream and how to consume it.
type StreamConfig struct {
	Kind  string // "kafka", "kinesis" or "s3"
	Topic string // topic, stream name, or s3://bucket/prefix
	// Decoder is the format of records: json, avro, protobuf, csv or debezium.
	Decoder string
	Format  RecordFormat `json:",omitzero"`
	// Metadata asks for the headers of records and their places in the stream.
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
	// RowsPerSecond bounds how fast all partitions of the topic are read
	// together; 0 means no bound.
	RowsPerSecond float64
	// Writable tells of an upsert table that SQL writes to it as well. Its records are committed like rows of SQL,
	// which gives all of them one order.
	Writable bool `json:",omitempty"`
	// Commits says how the records of a temporal or Writable table become commits.
	Commits StreamCommits `json:",omitzero"`
	// Properties are the remaining stream keys, for the source.
	Properties map[string]string
}

// StreamCommits says how records of a stream become commits of a temporal table. A record, with all
// rows that it has, is in one commit.
type StreamCommits struct {
	// Rows and Time end a commit, whichever comes first; Time counts from its first record. Zero means
	// DefaultCommitRows and DefaultCommitTime, but with a Marker: no such end.
	Rows int
	Time time.Duration
	// Marker is the key of records that end a commit of all before them in their partition. They give no
	// rows; the text that such a record has there is the commit's message. "" means that there are none.
	Marker string
	// Op is the path of what a row does: PUT, DELETE or CLOSE. "" means op.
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

// NewTable puts a table together from its documents: what the config says of
// columns (arrival time, bounds) is taken over into a copy of the schema.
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
