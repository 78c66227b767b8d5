package pinotconf

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/bloom"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// NoDictionaryList is the key in tableIndexConfig that lists the columns without a dictionary.
const NoDictionaryList = "noDictionaryColumns"

// columnLists returns the settings that are plain lists of columns, by their keys in tableIndexConfig.
func columnLists(ix *schema.IndexingConfig) map[string]*[]string {
	return map[string]*[]string{
		"invertedIndexColumns": &ix.Inverted, "rangeIndexColumns": &ix.Range, "textIndexColumns": &ix.Text, "fstIndexColumns": &ix.FST,
		NoDictionaryList: &ix.NoDictionary,
	}
}

// ListedColumns returns the columns of a list, which is NoDictionaryList or the ColumnsKey of an
// index type. The list of an index type holds only the indexes that have the default options.
func ListedColumns(ix *schema.IndexingConfig, list string) []string {
	if list == indextype.JSON.ColumnsKey {
		return withDefaults(ix.JSON, schema.JSONIndexConfig{})
	}
	for _, t := range indextype.Pruning {
		if list == t.ColumnsKey {
			return withDefaults(ix.Pruning[t.Name], t.Pruning.DefaultOptions)
		}
	}
	return slices.Clone(*columnLists(ix)[list])
}

// SetListedColumns replaces the columns that ListedColumns returns. An index that has its own
// options keeps them.
func SetListedColumns(ix *schema.IndexingConfig, list string, columns []string) {
	if list == indextype.JSON.ColumnsKey {
		ix.JSON = replaceDefaults(ix.JSON, schema.JSONIndexConfig{}, columns)
		return
	}
	for _, t := range indextype.Pruning {
		if list == t.ColumnsKey {
			if ix.Pruning == nil {
				ix.Pruning = map[string]schema.IndexOptions{}
			}
			ix.Pruning[t.Name] = replaceDefaults(ix.Pruning[t.Name], t.Pruning.DefaultOptions, columns)
			return
		}
	}
	*columnLists(ix)[list] = columns
}

// withDefaults returns the sorted columns whose index has the default options.
func withDefaults[T any](indexes map[string]T, defaults T) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(indexes)), func(column string) bool { return !reflect.DeepEqual(indexes[column], defaults) })
}

// replaceDefaults returns the indexes that have their own options, and default ones for columns.
func replaceDefaults[T any](indexes map[string]T, defaults T, columns []string) map[string]T {
	out := map[string]T{}
	for _, column := range columns {
		out[column] = defaults
	}
	for column, options := range indexes {
		if !reflect.DeepEqual(options, defaults) {
			out[column] = options
		}
	}
	return out
}

var partitionFunctionNames = map[schema.PartitionFunction]string{
	schema.PartitionMurmur: "Murmur", schema.PartitionModulo: "Modulo", schema.PartitionHashCode: "HashCode",
}

// indexFields returns the keys of tableIndexConfig that IndexingConfig holds.
func indexFields(ix *schema.IndexingConfig) fields {
	out := fields{
		"sortedColumn":          withoutEmpty(ix.SortedColumn),
		NoDictionaryList:        ix.NoDictionary,
		"jsonPathIndexes":       ix.JSONPaths,
		"starTreeIndexConfigs":  listOf(ix.StarTrees, starTreeFields),
		"enableDefaultStarTree": ix.DefaultStarTree,
		"nullHandlingEnabled":   ix.KeepNulls,
		"segmentPartitionConfig": fields{"columnPartitionMap": mapOf(ix.Partition, func(p schema.Partitioning) fields {
			return fields{"functionName": partitionFunctionNames[p.Function], "numPartitions": p.Count}
		})},
		indextype.JSON.ConfigsKey: mapOf(replaceDefaults(ix.JSON, schema.JSONIndexConfig{}, nil), func(c schema.JSONIndexConfig) fields {
			return fields{
				"maxLevels": c.MaxLevels, "excludeArray": c.ExcludeArrays,
				"includePaths": c.IncludePaths, "excludePaths": c.ExcludePaths, "excludeFields": c.ExcludeFields,
			}
		}),
	}
	for _, t := range indextype.All {
		if t.ColumnsKey != "" {
			out[t.ColumnsKey] = ListedColumns(ix, t.ColumnsKey)
		}
	}
	out[bloom.Type.ConfigsKey] = mapOf(replaceDefaults(ix.Pruning[bloom.Type.Name], bloom.Type.Pruning.DefaultOptions, nil), func(options any) fields {
		o := options.(bloom.Options)
		return fields{"fpp": o.FPP, "maxSizeInBytes": o.MaxBytes}
	})
	return out
}

// columnFields returns fieldConfigList, which holds the settings that tableIndexConfig has no key for.
func columnFields(ix *schema.IndexingConfig) []fields {
	columns := slices.Concat(slices.Collect(maps.Keys(ix.Compression)), slices.Collect(maps.Keys(ix.Timestamps)),
		slices.Collect(maps.Keys(ix.Geo)), slices.Collect(maps.Keys(ix.Vector)))
	slices.Sort(columns)
	return listOf(slices.Compact(columns), func(column string) fields {
		indexes := fields{"h3": fields{"resolutions": ix.Geo[column].Resolutions}}
		if v, ok := ix.Vector[column]; ok {
			indexes["vector"] = fields{
				"vectorIndexType": "HNSW", "vectorDistanceFunction": v.Distance.String(),
				"vectorDimension": v.Dimensions, "maxCon": v.Links, "beamWidth": v.Breadth,
			}
		}
		return fields{
			"name": column, "compressionCodec": ix.Compression[column], "indexes": indexes,
			"timestampConfig": fields{"granularities": listOf(ix.Timestamps[column], schema.Granularity.String)},
		}
	})
}

func starTreeFields(t schema.StarTreeConfig) fields {
	return fields{
		"dimensionsSplitOrder": t.Dimensions, "skipStarNodeCreationForDimensions": t.SkipStar, "maxLeafRecords": t.MaxLeaf,
		"aggregationConfigs": listOf(t.Metrics, func(m schema.StarTreeMetric) fields {
			return fields{"aggregationFunction": m.Function, "columnName": m.Column, "expression": m.Expression, "functionParameters": paramFields(&m)}
		}),
	}
}

// paramFields is the inverse of readParams.
func paramFields(m *schema.StarTreeMetric) fields {
	names := paramNames
	if len(m.Params) == 1 && strings.HasPrefix(m.Function, "PERCENTILE") {
		names = []string{"percentile"}
	} else if len(m.Params) == 1 && !strings.Contains(m.Function, "HLL") {
		names = []string{"precision"}
	}
	out := fields{}
	for i, value := range m.Params {
		out[names[i]] = value
	}
	return out
}
