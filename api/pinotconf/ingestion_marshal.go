package pinotconf

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ingestionFields returns ingestionConfig without the streams.
func ingestionFields(cfg *schema.TableConfig) fields {
	ing := &cfg.Ingestion
	arrivals := listOf(cfg.ArrivalColumns, func(column string) schema.Transform {
		return schema.Transform{Column: column, Expression: recordTimestamp}
	})
	out := fields{
		"transformConfigs": listOf(slices.Concat(ing.Transforms, arrivals), func(t schema.Transform) fields {
			return fields{"columnName": t.Column, "transformFunction": t.Expression}
		}),
		"aggregationConfigs": listOf(ing.Aggregations, func(a schema.Aggregation) fields {
			return fields{"columnName": a.Column, "aggregationFunction": strings.ToUpper(a.Combine) + "(" + a.Expression + ")"}
		}),
		"privacyConfigs": listOf(ing.Privacy, func(p schema.Protection) fields {
			return fields{"columnName": p.Column, "treatment": p.Treatment, "key": p.Key, "length": p.Length, "step": p.Step, "erased": p.Erased}
		}),
		"sourceFieldConfigs": listOf(slices.Sorted(maps.Keys(ing.SourceTypes)), func(name string) fields {
			t := ing.SourceTypes[name]
			if t.List {
				return fields{"name": name, "dataType": schema.DataTypeName(t.Elem()) + "_ARRAY"}
			}
			return fields{"name": name, "dataType": schema.DataTypeName(t)}
		}),
		"filterConfig":         fields{"filterFunction": ing.Filter},
		"avroConfig":           fields{"writerAliases": ing.Avro.WriterAliases, "readerSchema": ing.Avro.ReaderSchema},
		"batchIngestionConfig": batchFields(cfg.Batch),
		"continueOnError":      ing.Lenient,
		"autoColumnLimit":      cfg.AutoColumns,
	}
	if c := ing.Complex; c != nil {
		out["complexTypeConfig"] = fields{"delimiter": c.Delimiter, "fieldsToUnnest": c.Unnest, "prefixesToRename": c.Prefixes}
	}
	return out
}

func batchFields(b *schema.BatchConfig) fields {
	if b == nil {
		return nil
	}
	glob := func(pattern string) string {
		if pattern == "" {
			return ""
		}
		return "glob:" + pattern
	}
	out := fields{"batchConfigMaps": listOf(b.Sources, func(s schema.BatchSource) fields {
		return fields{
			"inputDirURI": s.URI, "inputFormat": s.Format, "includeFileNamePattern": glob(s.Include), "excludeFileNamePattern": glob(s.Exclude),
			"recordReader.prop.delimiter": s.Delimiter, "recordReader.prop.header": s.Header, "recordReader.prop.nullStringValue": s.Null,
		}
	})}
	if b.Refresh {
		out["segmentIngestionType"] = "REFRESH"
	}
	return out
}

// streamMaps returns the settings of each stream of a table. As in Pinot, all values are strings.
func streamMaps(cfg *schema.TableConfig) []map[string]string {
	if cfg.Stream == nil {
		return nil
	}
	return listOf(cfg.Stream.All(), func(s *schema.StreamConfig) map[string]string {
		own := "stream." + s.Kind + "."
		all := fields{
			"streamType": s.Kind, own + "topic.name": s.Topic, own + "metadata.populate": s.Metadata,
			flushPrefix + "threshold.rows":         s.FlushRows,
			flushPrefix + "threshold.time":         formatPeriod(s.FlushTime),
			flushPrefix + "threshold.segment.size": formatDataSize(s.FlushBytes),
			keyCommitRows:                          s.Commits.Rows,
			keyCommitTime:                          formatPeriod(s.Commits.Time),
			keyCommitMarker:                        s.Commits.Marker,
			keyTransactions:                        s.Commits.TransactionTopic,
			keyOp:                                  s.Commits.Op,
			keyWritable:                            s.Writable,
			keyOnGap:                               cfg.OnGap,
			keyMaxRecord:                           formatDataSize(int64(cfg.MaxRecordSize)),
		}
		if s.RowsPerSecond > 0 {
			all[keyRate] = strconv.FormatFloat(s.RowsPerSecond, 'f', -1, 64)
		}
		if s.Start != kinesisStart(s.Properties[keyIteratorType]) {
			all[own+"consumer.prop.auto.offset.reset"] = s.Start
		}
		if s.Format.CloudWatchLogs {
			all[own+"decoder.class.name"] = cloudWatchDecoder
		} else if s.Decoder != "json" {
			all[own+"decoder.class.name"] = s.Decoder
		}
		for key, value := range decoderFields(&s.Format) {
			all[s.DecoderPrefix()+key] = value
		}
		out := map[string]string{}
		for key, value := range all.compact() {
			out[key] = fmt.Sprint(value)
		}
		maps.Copy(out, s.Properties)
		return out
	})
}

// decoderFields returns a decoder's properties without their prefix. The URL of a schema registry is
// not among them, because it remains in StreamConfig.Properties.
func decoderFields(f *schema.RecordFormat) fields {
	out := fields{"schema": f.Schema, "protoClassName": f.Message, "leading.bytes.to.strip": f.Skip, "header": f.Header, "nullStringValue": f.Null}
	if f.Glue {
		out["schema.registry.type"] = "glue"
	}
	if !f.CloudWatchLogs { // that decoder implies its compression
		out["compression"] = f.Compression
	}
	if f.Delimiter != 0 {
		out["delimiter"], out["quoteCharacter"] = string(f.Delimiter), string(f.Quote)
		if f.ListDelimiter != 0 {
			out["multiValueDelimiter"] = string(f.ListDelimiter)
		}
	}
	return out
}
