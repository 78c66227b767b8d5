package ddl

import (
	"regexp"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// configErrorPrefix starts the errors from the validation of a table config.
const configErrorPrefix = "table config: "

// sqlTerms maps the fields and types of Pinot's documents to the options, clauses and types of SQL.
var sqlTerms = func() map[string]string {
	terms := map[string]string{
		"segmentsConfig.timeColumnName":           "time_column",
		"segmentsConfig.retentionTimeValue":       "retention",
		"tableIndexConfig":                        "indexes",
		"fieldConfigList":                         "indexes",
		"tableIndexConfig.sortedColumn":           "sorted_by",
		"tableIndexConfig.streamConfigs":          "stream",
		"tenants.broker":                          "broker_tenant",
		"tierConfigs":                             "tiers",
		"encryptionConfig":                        "encryption",
		"encryptionConfig.key":                    "encryption_key",
		"ingestionConfig.autoColumnLimit":         "auto_column_limit",
		"ingestionConfig.avroConfig.readerSchema": "avro_reader_schema",
		"upsertConfig":                            "upsert mode",
		"upsertConfig.comparisonColumns":          "compare_by",
		"upsertConfig.deleteRecordColumn":         "deleted_by",
		"dedupConfig":                             "dedup mode",
		"primaryKeyColumns":                       "PRIMARY KEY",
		"uniqueKey":                               "enforced PRIMARY KEY",
		"temporalConfig":                          "SYSTEM VERSIONING",
		"temporalConfig.keyColumns":               "KEY",
		"temporalConfig.partitionBy":              "PARTITION BY",
		"temporalConfig.retainValidTime":          "RETAIN VALID_TIME",

		"STRING": "TEXT", "LONG": "BIGINT", "FLOAT": "REAL", "DOUBLE": "DOUBLE PRECISION", "BYTES": "BYTEA", "BIG_DECIMAL": "NUMERIC",
	}
	for option, list := range listOptions {
		terms[list], terms["tableIndexConfig."+list] = option, option
	}
	for _, kind := range schema.StreamKinds() {
		for key, option := range streamOptionsOf(kind) {
			terms[key], terms[`tableIndexConfig.streamConfigs["`+key+`"]`] = option, option
		}
	}
	return terms
}()

// quotedOrPath matches a quoted string, which is the user's own text, or a whole path such as a.b["c"].
var quotedOrPath = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\w+(?:\.\w+)*(?:\["[^"]*"\])?`)

// starTreePath matches the path of a star-tree's dimensions, which in SQL are the keys of a live view.
var starTreePath = regexp.MustCompile(`tableIndexConfig\.starTreeIndexConfigs\[\d+\]\.dimensionsSplitOrder`)

// InSQLTerms rewords an error from the validation of a table config for a SQL client, and returns any
// other message unchanged. A field that has no SQL equivalent keeps its name, because the client has
// written that name in the option config.
func InSQLTerms(message string) string {
	faults, ok := strings.CutPrefix(message, configErrorPrefix)
	if !ok {
		return message
	}
	faults = starTreePath.ReplaceAllString(faults, "keys of a live materialized view or star-tree")
	return quotedOrPath.ReplaceAllStringFunc(faults, func(word string) string {
		if term, ok := sqlTerms[word]; ok {
			return term
		}
		return word
	})
}
