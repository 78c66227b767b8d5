package pinotconf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Keys of streamConfigs. All but keyRate are Alluvium extensions.
const (
	keyOnGap     = "alluvium.on.gap"
	keyMaxRecord = "alluvium.max.record.bytes"
	// keyRate limits records per second across the topic.
	keyRate = "topic.consumption.rate.limit"
	// These keys configure how stream records are batched into commits. See schema.StreamCommits.
	keyCommitRows   = "alluvium.commit.rows"
	keyCommitTime   = "alluvium.commit.time"
	keyCommitMarker = "alluvium.commit.marker"
	keyTransactions = "alluvium.commit.transaction.topic"
	keyOp           = "alluvium.op"
	keyWritable     = "alluvium.writable"
)

const (
	flushPrefix     = "realtime.segment.flush."
	keyIteratorType = "shardIteratorType"
)

// readStream builds StreamConfig from r.stream.
func (r *tableReader) readStream(root *object) {
	o := r.stream
	switch {
	case o == nil && r.typ == schema.Realtime:
		root.fail("tableIndexConfig.streamConfigs", "a REALTIME table needs a stream")
		return
	case o == nil:
		return
	case r.typ == schema.Offline:
		o.doc.fail(o.path, "an OFFLINE table cannot have a stream")
		return
	}
	s := &schema.StreamConfig{Decoder: "json", Properties: map[string]string{}}
	r.cfg.Stream = s
	s.Kind, _ = o.str("streamType")
	s.Kind = strings.ToLower(s.Kind)
	if !slices.Contains(schema.StreamKinds(), s.Kind) {
		o.fail("streamType", "%q is not supported; use %s", s.Kind, schema.FormatStreamKinds(""))
		return
	}
	if s.Topic = r.streamKey(o, "topic.name"); s.Topic == "" {
		o.fail("stream."+s.Kind+".topic.name", "is missing")
	}
	r.readDecoder(o)
	r.readConsumer(o)
	r.readStart(o)
	r.readFlush(o)
	r.readPolicies(o)
	r.readCommits(o)
	s.Metadata = o.boolean("stream."+s.Kind+".metadata.populate", false)
	r.keepProperties(o)
	r.readOthers(root)
	if s.Kind == "kafka" && brokersOf(s.Properties) == "" {
		o.fail("stream.kafka.broker.list", "is missing")
	}
}

// brokersOf returns the Kafka broker list, under any property prefix.
func brokersOf(properties map[string]string) (list string) {
	for k, v := range properties {
		if strings.HasSuffix(k, "broker.list") || strings.HasSuffix(k, "bootstrap.servers") {
			list = max(list, v)
		}
	}
	return list
}

// streamKey reads stream.<kind>.<name>.
func (r *tableReader) streamKey(o *object, name string) string {
	v, _ := o.str("stream." + r.cfg.Stream.Kind + "." + name)
	return v
}

func (r *tableReader) readConsumer(o *object) {
	key := "stream." + r.cfg.Stream.Kind + ".consumer.type"
	switch kind, ok := o.str(key); {
	case !ok || strings.EqualFold(kind, "lowlevel") || strings.EqualFold(kind, "simple") || strings.EqualFold(kind, "partition"):
	default:
		o.fail(key, "consumer type %q is not supported; use lowlevel", kind)
	}
	for _, name := range []string{"consumer.factory.class.name", "hlc.group.id", "hlc.zk.connect.string", "zk.broker.url"} {
		o.ignore("stream." + r.cfg.Stream.Kind + "." + name)
	}
}

// readStart reads the start position of new partitions. For Kinesis, shardIteratorType can also set
// it; the stream source interprets that key.
func (r *tableReader) readStart(o *object) {
	key := "stream." + r.cfg.Stream.Kind + ".consumer.prop.auto.offset.reset"
	v, ok := o.str(key)
	if !ok {
		// Do not mark the key as read, so that the Kinesis source receives it and can handle the other values.
		iterator, _ := scalarText(o.keys[keyIteratorType])
		r.cfg.Stream.Start = kinesisStart(iterator)
		return
	}
	switch low := strings.ToLower(v); {
	case low == "smallest" || low == "earliest" || low == "":
		r.cfg.Stream.Start = "smallest"
	case low == "largest" || low == "latest":
		r.cfg.Stream.Start = "largest"
	case strings.HasPrefix(low, "offset:") && len(v) > len("offset:"):
		r.cfg.Stream.Start = "offset:" + v[len("offset:"):]
	case isTimestamp(v):
		r.cfg.Stream.Start = v
	default:
		o.fail(key, "%q must be smallest, largest, a timestamp such as 2024-05-01T00:00:00Z, or offset:<position>", v)
	}
}

func isTimestamp(v string) bool {
	if _, err := strconv.ParseInt(v, 10, 64); err == nil {
		return true
	}
	_, err := time.Parse(time.RFC3339Nano, v)
	return err == nil
}

// kinesisStart converts the shardIteratorType values LATEST and TRIM_HORIZON to a start position.
func kinesisStart(iterator string) string {
	switch strings.ToUpper(iterator) {
	case "LATEST":
		return "largest"
	case "TRIM_HORIZON":
		return "smallest"
	}
	return ""
}

// readFlush reads the thresholds that seal a consuming segment.
func (r *tableReader) readFlush(o *object) {
	s := r.cfg.Stream
	for _, name := range []string{"threshold.rows", "threshold.segment.rows"} {
		if n, ok := o.integer(flushPrefix+name, 0); ok && n > 0 {
			s.FlushRows = n
		}
	}
	if v, ok := o.str(flushPrefix + "threshold.time"); ok {
		d, err := parsePeriod(v)
		if err != nil {
			o.fail(flushPrefix+"threshold.time", "%v", err)
		}
		s.FlushTime = d
	}
	if v, ok := o.str(flushPrefix + "threshold.segment.size"); ok {
		s.FlushBytes = r.readSize(o, flushPrefix+"threshold.segment.size", v)
	}
	r.readOldSize(o)
	o.ignore(flushPrefix+"autotune.initialRows", flushPrefix+"desired.size.segment.size",
		flushPrefix+"threshold.variance.percentage", "realtime.segment.commit.timeoutSeconds",
		"realtime.segment.serverUploadToDeepStore", "realtime.segment.pauseless.download.timeoutSeconds")
}

// readOldSize reads Pinot's legacy flush setting threshold.size. Despite its name, a plain number
// is a row count. A value with a unit, such as 200M, is a size in bytes.
func (r *tableReader) readOldSize(o *object) {
	key := flushPrefix + "threshold.size"
	v, ok := o.str(key)
	if !ok {
		return
	}
	n, err := strconv.Atoi(strings.TrimSpace(v))
	switch {
	case err != nil:
		r.cfg.Stream.FlushBytes = r.readSize(o, key, v)
	case n < 0:
		o.fail(key, "must not be negative")
	case n > 0:
		o.warn(key, "the value has no unit, so it is treated as a row count")
		r.cfg.Stream.FlushRows = n
	}
}

func (r *tableReader) readSize(o *object, key, v string) int64 {
	n, err := parseDataSize(v)
	if err != nil {
		o.fail(key, "%v", err)
	}
	return n
}

func (r *tableReader) readPolicies(o *object) {
	if v, ok := o.str(keyOnGap); ok {
		switch p := schema.GapPolicy(strings.ToLower(v)); p {
		case schema.GapStop, schema.GapResume:
			r.cfg.OnGap = p
		default:
			o.fail(keyOnGap, `%q must be "stop" or "resume"`, v)
		}
	}
	if v, ok := o.str(keyRate); ok {
		n, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
		if err != nil || n <= 0 || math.IsInf(n, 0) || math.IsNaN(n) {
			o.fail(keyRate, "%q is not a valid number of records per second", v)
		}
		r.cfg.Stream.RowsPerSecond = n
	}
	if v, ok := o.str(keyMaxRecord); ok {
		n := r.readSize(o, keyMaxRecord, v)
		if n > math.MaxInt32 {
			o.fail(keyMaxRecord, "must be less than 2G")
		}
		r.cfg.MaxRecordSize = int(n)
	}
}

// readCommits reads the settings that batch the stream records of a temporal or writable upsert
// table into commits.
func (r *tableReader) readCommits(o *object) {
	c := &r.cfg.Stream.Commits
	c.Rows, _ = o.integer(keyCommitRows, 1)
	if v, ok := o.str(keyCommitTime); ok {
		d, err := parsePeriod(v)
		if err == nil && d <= 0 {
			err = fmt.Errorf("%q must be a positive duration", v)
		}
		if err != nil {
			o.fail(keyCommitTime, "%v", err)
		}
		c.Time = d
	}
	c.Marker, _ = o.str(keyCommitMarker)
	c.TransactionTopic, _ = o.str(keyTransactions)
	c.Op, _ = o.str(keyOp)
	r.cfg.Stream.Writable = o.boolean(keyWritable, false)
}

// commitBoundaries validates the settings that let the source decide where commits end.
func (v *validator) commitBoundaries(cfg *schema.TableConfig) {
	switch s := cfg.Stream; {
	case s == nil:
	case s.Commits.TransactionTopic != "" && (!cfg.AppliesChanges() || s.Kind != "kafka"):
		v.fail("streamConfigs: stream.transaction_topic requires an upsert or system-versioned table that reads Debezium events from Kafka")
	case s.Commits.TransactionTopic != "" && s.PartitionSubset() != "":
		v.fail("streamConfigs: stream.transaction_topic cannot be combined with a subset of the partitions")
	case s.Commits.Marker == "":
	case cfg.ReadsChanges():
		v.fail("streamConfigs: stream.commit_marker is not supported with the debezium decoder")
	case s.Format.Wrapped():
		v.fail("streamConfigs: commit markers are not supported with compressed records or the Glue Schema Registry")
	case s.Commits.Rows > 0:
		v.fail("streamConfigs: stream.commit_rows cannot be combined with stream.commit_marker, because a delivery is one commit")
	}
}

// keepProperties copies the unread keys to StreamConfig.Properties. The stream source interprets
// them and reports unknown keys.
func (r *tableReader) keepProperties(o *object) {
	for k := range o.keys {
		if o.taken[k] {
			continue
		}
		if v, ok := o.str(k); ok {
			r.cfg.Stream.Properties[k] = v
		}
	}
}

// periodUnits are the units of a period such as "1d6h".
var periodUnits = map[string]time.Duration{
	"d": 24 * time.Hour, "h": time.Hour, "m": time.Minute, "s": time.Second, "ms": time.Millisecond,
}

// parsePeriod reads "6h", "1d12h", "30m", "90s", "500ms" or a bare number of
// milliseconds. Zero means the default.
func parsePeriod(text string) (time.Duration, error) {
	rest := strings.ToLower(strings.ReplaceAll(strings.TrimSpace(text), " ", ""))
	bad := fmt.Errorf("%q is not a period such as 6h, 30m or 1d12h", text)
	if n, err := strconv.ParseInt(rest, 10, 64); err == nil {
		rest = strconv.FormatInt(n, 10) + "ms"
	}
	if rest == "" {
		return 0, bad
	}
	var total time.Duration
	for rest != "" {
		digits := len(rest) - len(strings.TrimLeft(rest, "0123456789"))
		letters := len(rest[digits:]) - len(strings.TrimLeft(rest[digits:], "dhms"))
		n, err := strconv.ParseInt(rest[:digits], 10, 64)
		unit, ok := periodUnits[rest[digits:digits+letters]]
		if err != nil || !ok || n > int64((math.MaxInt64-total)/unit) {
			return 0, bad
		}
		total += time.Duration(n) * unit
		rest = rest[digits+letters:]
	}
	return total, nil
}

// parseDataSize reads "150M", "1.5G", "200MB" or a bare number of bytes;
// units are powers of 1024.
func parseDataSize(text string) (int64, error) {
	t := strings.ToUpper(strings.TrimSpace(text))
	digits := len(t) - len(strings.TrimLeft(t, "0123456789."))
	n, err := strconv.ParseFloat(t[:digits], 64)
	unit := strings.TrimSuffix(strings.TrimSpace(t[digits:]), "B")
	shift := map[string]uint{"": 0, "K": 10, "M": 20, "G": 30, "T": 40}
	s, ok := shift[unit]
	if err != nil || !ok || n*float64(uint64(1)<<s) > math.MaxInt64/2 {
		return 0, fmt.Errorf("%q is not a size such as 150M or 1G", text)
	}
	return int64(n * float64(uint64(1)<<s)), nil
}
