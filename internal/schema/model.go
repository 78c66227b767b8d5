package schema

// Model says how a table identifies and changes rows. It selects the strategy for SQL writes
// (broker/stmt/dml), routing (broker/scatter) and row visibility (server/visibility). It is derived
// from the config and never stored.
type Model uint8

// The table models.
const (
	// ModelAppend has no enforced primary key. Deleted rows are recorded in delete bitmaps.
	ModelAppend Model = iota
	// ModelKeyed is ModelAppend with a primary key that brokers enforce on write. It has no stream.
	ModelKeyed
	// ModelUpsert stores every row of a stream, and servers select one row per primary key on read.
	// It includes dedup tables, which select the first row instead of the last.
	ModelUpsert
	// ModelTemporal stores events, which servers resolve into versions by valid and system time.
	ModelTemporal
)

// Versioned reports whether a row is changed by appending a new version of it. A row can then be
// superseded by a row in another segment, so all segments of a table partition must be on the same
// server and be read together.
func (m Model) Versioned() bool { return m == ModelUpsert || m == ModelTemporal }

// UniquePrimaryKey reports whether queries never see two rows with the same primary key.
func (m Model) UniquePrimaryKey() bool { return m == ModelKeyed || m == ModelUpsert }

// Source says how rows reach a table's consuming segments, and selects a server's ingestion path
// (server/consume). Files are not a source: a file load adds sealed segments, and tables of every
// source can have them.
type Source uint8

// The table sources.
const (
	// SourceSQL means that the table has no stream and is written with SQL or batch loads. Servers
	// ingest the committed SQL writes from the table's write partitions (see Bucket).
	SourceSQL Source = iota
	// SourceStream has one consumer for each stream partition, and rejects SQL writes.
	SourceStream
	// SourceStreamAndSQL accepts both stream records and SQL writes. Package server/feed commits
	// the records in the same way as SQL writes, which puts both in a single order. Temporal and
	// writable upsert tables use it.
	SourceStreamAndSQL
)

// HasStream reports whether the table ingests from a stream, with or without SQL writes.
func (s Source) HasStream() bool { return s != SourceSQL }

// Model returns the table model, or ModelAppend if c is nil. It is not a cached field because
// configs are also built as literals, and are inspected while they are being parsed.
func (c *TableConfig) Model() Model {
	switch {
	case c == nil:
		return ModelAppend
	case c.Temporal != nil:
		return ModelTemporal
	case c.UniqueKey:
		return ModelKeyed
	case c.Upsert != nil || c.Dedup != nil:
		return ModelUpsert
	}
	return ModelAppend
}

// Source returns the table source, or SourceSQL if c is nil.
func (c *TableConfig) Source() Source {
	switch {
	case c == nil || c.Stream == nil:
		return SourceSQL
	case c.Temporal != nil || c.Stream.Writable:
		return SourceStreamAndSQL
	}
	return SourceStream
}

// Model returns the model of the table's config, or ModelAppend if t is nil.
func (t *Table) Model() Model {
	if t == nil {
		return ModelAppend
	}
	return t.Config.Model()
}

// Source returns the source of the table's config.
func (t *Table) Source() Source { return t.Config.Source() }

// MergesRows reports whether a stored row can contain values of its key's previous row. That is the
// case for partial upserts, multiple comparison columns, and change events that omit values.
func (t *Table) MergesRows() bool {
	u := t.Config.Upsert
	return u != nil && (u.Partial || len(u.Comparisons) > 0 || t.Config.MergesChanges()) && t.Model() == ModelUpsert
}
