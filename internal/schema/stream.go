package schema

import (
	"strings"
	"time"
)

// GapPolicy specifies what a consumer does if records have expired from the stream before it could
// read them.
type GapPolicy string

// The gap policies.
const (
	GapStop   GapPolicy = "stop"   // stop consuming (the default)
	GapResume GapPolicy = "resume" // resume at the earliest offset and record the gap
)

// StreamConfig names a stream and how to consume it.
type StreamConfig struct {
	Kind  string // one of StreamKinds
	Topic string // topic, stream name, or s3://bucket/prefix
	// Decoder is the format of records: json, avro, protobuf, csv or debezium.
	Decoder string
	Format  RecordFormat `json:",omitzero"`
	// Metadata makes each record's headers and its position in the stream available to ingestion.
	// It is Pinot's metadata.populate.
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
	// Commits configures how the stream records of a temporal or Writable table are batched into
	// commits.
	Commits StreamCommits `json:",omitzero"`
	// Properties holds the remaining keys of the stream config, which are passed to the Kafka,
	// Kinesis or S3 client.
	Properties map[string]string
}

// StreamCommits configures how stream records are batched into commits. A record never spans
// commits.
type StreamCommits struct {
	// Buffered records are committed when they amount to Rows rows, or when Time has passed since
	// the first of them, whichever comes first, but never within a transaction of the source. Zero means
	// the default. If Marker is set, Rows is zero, and Time is how long a marker waits for the markers of
	// the other partitions, or zero to wait forever.
	Rows int
	Time time.Duration
	// Marker, if set, is the field of the records that end a delivery, one in each partition. A delivery
	// becomes one commit, whose message is the value of the field.
	Marker string
	// TransactionTopic, if set, is the stream of Debezium's transaction metadata.
	TransactionTopic string `json:",omitempty"`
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

// RecordFormat holds a decoder's format-specific options.
type RecordFormat struct {
	// Schema is the Avro schema or .proto source, if no registry is used. Message is the Protobuf
	// message name; "" means the first.
	Schema, Message string
	// Skip is the number of bytes before the value in each record.
	Skip int
	// Registry is true if records carry schema registry IDs.
	Registry bool
	// Glue is true if the schema IDs in records refer to the AWS Glue Schema Registry.
	Glue bool `json:",omitempty"`
	// Compression is the compression of each record's value: "gzip", "zstd", "auto" for either or
	// none, or "" for none.
	Compression string `json:",omitempty"`
	// CloudWatchLogs is true if records are messages of a CloudWatch Logs subscription.
	CloudWatchLogs bool `json:",omitempty"`
	// Header is the CSV header line; "" means that each record starts with one.
	Header string
	// Delimiter separates CSV fields, ListDelimiter (0 for none) separates values within a field, and Quote
	// encloses fields.
	Delimiter, ListDelimiter, Quote byte
	// Null is the CSV NULL string. An unquoted empty field is always NULL.
	Null string
}

// Wrapped reports whether record values must be decompressed or unwrapped before they are decoded.
func (f *RecordFormat) Wrapped() bool { return f.Glue || f.Compression != "" || f.CloudWatchLogs }

// RegistryURL is the decoder property that holds the schema registry's URLs.
const RegistryURL = "schema.registry.rest.url"

// DecoderPrefix returns the key prefix of decoder properties.
func (s *StreamConfig) DecoderPrefix() string { return "stream." + s.Kind + ".decoder.prop." }

// MaxTopics limits the streams per table and TopicPartitions the partitions per stream. As in
// Pinot, partition p of stream i is table partition i × TopicPartitions + p.
const (
	MaxTopics       = 64
	TopicPartitions = 10_000
)

// WithTransactionTopic returns the config from which to open the source. The transaction topic, if any, is
// its second stream, so that the table commits its offsets like those of other partitions.
func (s *StreamConfig) WithTransactionTopic() *StreamConfig {
	if s.Commits.TransactionTopic == "" {
		return s
	}
	both, metadata := *s, *s
	metadata.Topic, both.Others = s.Commits.TransactionTopic, []*StreamConfig{&metadata}
	return &both
}

// SameSubscription reports whether two configs have the same topic and start position. It is false if either is nil.
func (s *StreamConfig) SameSubscription(other *StreamConfig) bool {
	return s != nil && other != nil && s.Kind == other.Kind && s.Topic == other.Topic && s.Start == other.Start
}

// PartitionSubset returns Kafka's property partition.ids, under any of its spellings.
func (s *StreamConfig) PartitionSubset() (ids string) {
	for key, value := range s.Properties {
		if strings.HasSuffix(key, "partition.ids") || key == "stream.partition_ids" {
			ids = max(ids, value)
		}
	}
	return ids
}

// S3PropertyName returns the key of an S3 stream's property without the optional prefixes "stream." and "s3.".
func S3PropertyName(key string) string {
	return strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(key), "stream."), "s3.")
}

// All returns s followed by its additional streams.
func (s *StreamConfig) All() []*StreamConfig { return append([]*StreamConfig{s}, s.Others...) }
