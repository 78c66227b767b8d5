package clusterstate

// QueryLogTable is the stored table to which brokers log their statements while the cluster setting
// SettingQueryLog is "on".
const (
	QueryLogTable   = "system.query_log"
	SettingQueryLog = "alluvium.query.log"
)

// System tables that servers provide (Server.SystemTable), with their columns
// in order. Times are µs since 1970.
const (
	// SystemIngestionErrors lists stream records that failed to ingest. Its columns are: segment
	// text, partition int8, offset text, time int8, reason text, sample text.
	SystemIngestionErrors = "ingestion_errors"
	// SystemIngestionFields shows how the fields of stream records match table columns. Its columns
	// are: table text, kind text (one of the Field constants), name text, rows read int8, since
	// int8. Rows and time count from when the server began to read the table's stream with the
	// current schema.
	SystemIngestionFields = "ingestion_fields"
	// SystemConsumers has one row per partition consumer. Its columns are: table text, partition
	// int8, segment text, state text, offset text, high watermark text, lag records int8, lag ms
	// int8, rows int8, error text, since int8, time of the stream's last response int8 (0:
	// unknown). A table whose stream was never read has one row, with the partition -1.
	SystemConsumers = "consumers"
	// SystemStreamReads shows the volume and cost of stream reads. Its columns are: stream text,
	// billing text, consumer text, since int8, pushed shards int8, polled shards int8, calls int8,
	// throttled int8, pushed bytes int8, polled bytes int8, shard hours float8, dollars float8,
	// note text.
	SystemStreamReads = "stream_reads"
	// SystemRemoteReads shows reads of segments that are served from the deep store. Its columns
	// are: table text, then as int8 segments, bytes, cached in memory, cached on disk, requests,
	// failed requests, bytes fetched, bytes read from the disk, bytes read from memory; last error
	// text.
	SystemRemoteReads = "remote_reads"
	// SystemJSONPaths lists the paths found in JSON columns. Its columns are: table text, column
	// text, path text, JSON type text, rows int8, first seen int8.
	SystemJSONPaths = "json_paths"
)

// MaxJSONPaths is how many of the most frequent paths a response for SystemJSONPaths has, and how many a broker keeps
// for a table after each response. It applies to all columns together.
const MaxJSONPaths = 20_000

// The kinds of rows in SystemIngestionFields.
const (
	FieldColumnFilled = "column with values"
	FieldColumnEmpty  = "column without values"
	FieldUnmatched    = "field without column"
)
