package pinotconf

import (
	"cmp"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// decoderClasses maps decoder names and Pinot's simple class names to formats. A trailing +
// requires a schema registry.
var decoderClasses = map[string]string{
	"": "json", "json": "json", "debezium": "debezium", "avro": "avro", "protobuf": "protobuf", "csv": "csv",
	cloudWatchDecoder:    "json",
	"jsonmessagedecoder": "json", "kafkajsonmessagedecoder": "json", "csvmessagedecoder": "csv",
	"simpleavromessagedecoder": "avro", "protobufmessagedecoder": "protobuf", "protobufcodegenmessagedecoder": "protobuf",
	"kafkaconfluentschemaregistryavromessagedecoder":     "avro+",
	"kafkaconfluentschemaregistryprotobufmessagedecoder": "protobuf+",
	"kafkaconfluentschemaregistryjsonmessagedecoder":     "json+",
}

const cloudWatchDecoder = "cloudwatch_logs"

// readDecoder reads the decoder class and its options.
func (r *tableReader) readDecoder(o *object) {
	s := r.cfg.Stream
	key, prefix := "stream."+s.Kind+".decoder.class.name", s.DecoderPrefix()
	class, _ := o.str(key)
	short := strings.ToLower(class[strings.LastIndexByte(class, '.')+1:])
	format, known := decoderClasses[short]
	if !known && strings.HasSuffix(short, "jsonmessagedecoder") {
		format, known = "json", true
	}
	if !known {
		o.fail(key, "decoder %q is not supported; use json, avro, protobuf, csv, debezium or cloudwatch_logs", class)
		return
	}
	if format == "json" && short != "" && short != "json" && short != cloudWatchDecoder {
		o.warn(key, "records are read by the built-in JSON decoder")
	}
	format, registered := strings.CutSuffix(format, "+")
	url, _ := scalarText(o.keys[prefix+schema.RegistryURL]) // read without consuming the key, because the registry client needs it in Properties
	s.Decoder, s.Format.Registry = format, url != "" && format != "csv"
	s.Format.CloudWatchLogs = short == cloudWatchDecoder
	readPayloadFormat(o, s)
	switch {
	case s.Kind == "s3" && (registered || s.Format.Wrapped() || url != "" || format != "json" && format != "debezium"):
		o.fail(key, "this decoder configuration does not apply to an S3 stream, because the format is detected from each file")
	case registered && url == "":
		o.fail(prefix+schema.RegistryURL, "is missing")
	case format == "csv":
		readCSVFormat(o, prefix, &s.Format)
	case !s.Format.Registry && (format == "avro" || format == "protobuf"):
		readFixedSchema(o, prefix, &s.Format)
	}
}

// readPayloadFormat reads the type of the schema registry and the compression of record values.
func readPayloadFormat(o *object, s *schema.StreamConfig) {
	f, key := &s.Format, s.DecoderPrefix()+"schema.registry.type"
	switch kind, _ := o.str(key); strings.ToLower(kind) {
	case "", "confluent":
	case "glue":
		if f.Registry || s.Decoder == "csv" {
			o.fail(key, "the Glue Schema Registry cannot be combined with %s or the csv decoder", schema.RegistryURL)
		}
		f.Registry, f.Glue = true, true
	default:
		o.fail(key, "%q is not supported; use confluent or glue", kind)
	}
	key = s.DecoderPrefix() + "compression"
	switch name, _ := o.str(key); strings.ToLower(name) {
	case "", "none":
	case "auto", "gzip", "zstd":
		f.Compression = strings.ToLower(name)
	default:
		o.fail(key, "%q is not supported; use auto, gzip, zstd or none", name)
	}
	if f.CloudWatchLogs {
		f.Compression = "auto"
	}
	if f.Registry && f.Compression != "" {
		o.fail(key, "compression cannot be configured together with a schema registry (Glue records are decompressed automatically)")
	}
}

// readFixedSchema reads the record schema that is given in the table config instead of in a schema
// registry.
func readFixedSchema(o *object, prefix string, f *schema.RecordFormat) {
	f.Schema, _ = o.str(prefix + "schema")
	f.Message, _ = o.str(prefix + "protoClassName")
	f.Skip, _ = o.integer(prefix+"leading.bytes.to.strip", 0)
	for _, key := range []string{"descriptorFile", "jarFile"} {
		if _, ok := o.take(prefix + key); ok {
			o.fail(prefix+key, "is not supported, because the file could differ between servers; supply the contents of the .proto file in %sschema", prefix)
			return
		}
	}
	if f.Schema == "" {
		o.fail(prefix+"schema", "is required unless %s%s is set", prefix, schema.RegistryURL)
	}
}

func readCSVFormat(o *object, prefix string, f *schema.RecordFormat) {
	delimiter := byte(',')
	switch kind, _ := o.str(prefix + "fileFormat"); strings.ToUpper(kind) {
	case "", "DEFAULT", "EXCEL", "RFC4180":
	case "TDF":
		delimiter = '\t'
	default:
		o.fail(prefix+"fileFormat", "%q is not supported; use DEFAULT, EXCEL, RFC4180 or TDF", kind)
	}
	one := func(key string, def byte) byte {
		text, _ := o.str(prefix + key)
		if len(text) > 1 || text == "\n" || text == "\r" {
			o.fail(prefix+key, "%q must be a single byte other than a line break", text)
		}
		return cmp.Or(text, string(def))[0]
	}
	f.Delimiter, f.ListDelimiter, f.Quote = one("delimiter", delimiter), one("multiValueDelimiter", 0), one("quoteCharacter", '"')
	f.Header, _ = o.str(prefix + "header")
	f.Null, _ = o.str(prefix + "nullStringValue")
	for _, key := range []string{"commentMarker", "escapeCharacter", "skipHeader", "ignoreSurroundingSpaces", "recordSeparator"} {
		o.reject(prefix + key)
	}
}

// readOthers parses the second and later streams of a table. They may differ from the first stream
// only in their topic and connection properties.
func (r *tableReader) readOthers(root *object) {
	first := r.cfg.Stream
	if len(r.others) >= schema.MaxTopics {
		r.others[0].doc.fail("ingestionConfig.streamIngestionConfig.streamConfigMaps", "a table can have at most %d streams", schema.MaxTopics)
		return
	}
	for _, o := range r.others {
		own := tableReader{cfg: &schema.TableConfig{}, typ: r.typ, stream: o}
		own.readStream(root)
		s := own.cfg.Stream
		differs := func(is bool, what string) {
			if is {
				o.doc.fail(o.path, "%s must be the same for all streams of the table", what)
			}
		}
		if s.Kind == "s3" {
			o.doc.fail(o.path, "a table can read only one S3 prefix")
		}
		differs(s.Kind != first.Kind, "streamType")
		differs(s.Decoder != first.Decoder || s.Format != first.Format, "the decoder")
		differs(s.Start != first.Start, "the start position (auto.offset.reset)")
		differs(s.Metadata != first.Metadata, "metadata.populate")
		differs(s.FlushRows != 0 && s.FlushRows != first.FlushRows || s.FlushTime != 0 && s.FlushTime != first.FlushTime ||
			s.FlushBytes != 0 && s.FlushBytes != first.FlushBytes, "a flush threshold")
		differs(s.RowsPerSecond != 0 && s.RowsPerSecond != first.RowsPerSecond, keyRate)
		differs(own.cfg.OnGap != "" && own.cfg.OnGap != r.cfg.OnGap, keyOnGap)
		differs(own.cfg.MaxRecordSize != 0 && own.cfg.MaxRecordSize != r.cfg.MaxRecordSize, keyMaxRecord)
		for _, before := range first.All() {
			if before.Topic == s.Topic && brokersOf(before.Properties) == brokersOf(s.Properties) {
				o.doc.fail(o.path, "topic %q is listed twice, which would duplicate its records", s.Topic)
			}
		}
		first.Others = append(first.Others, s)
	}
}
