package segmentapi

import (
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

func (h *Handlers) indexRoutes() []httpapi.Route {
	columns := [][2]string{{"type", "realtime or offline"}, {"columns", "comma-separated columns for which to return the cardinality; * for all"}}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/tables/{table}/metadata",
			Summary: "Get the row count, segment count and size of a table",
			Params:  columns,
			Out:     TableMetadata{},
			Handle:  h.Resolve.ForTable(h.tableMetadata),
		},
		{
			Method:  "GET",
			Path:    "/tables/{table}/aggregateMetadata",
			Summary: "Get the row count, segment count and size of a table",
			Params:  columns,
			Out:     TableMetadata{},
			Handle:  h.Resolve.ForTable(h.tableMetadata),
		},
		{
			Method:  "GET",
			Path:    "/tables/{table}/indexes",
			Summary: "For each column and index type, count the sealed segments that have the index",
			Params:  columns[:1],
			Out:     indexCounts{},
			Handle:  h.Resolve.ForTable(h.indexCounts),
		},
		{
			Method:  "GET",
			Path:    "/schemas/fieldSpec",
			Summary: "List the supported column data types",
			Out:     fieldSpecs{},
			Handle:  func(*http.Request) (any, error) { return knownFieldSpecs(), nil },
		},
	}
}

// TableMetadata is Pinot's aggregate metadata of a table.
type TableMetadata struct {
	Table    string `json:"tableName"`
	Bytes    uint64 `json:"diskSizeInBytes"`
	Segments int    `json:"numSegments"`
	Rows     uint64 `json:"numRows"`
	// Cardinality maps each requested column to its mean number of distinct values per sealed
	// segment.
	Cardinality map[string]float64 `json:"columnCardinalityMap,omitempty"`
}

func (h *Handlers) tableMetadata(r *http.Request, tab *pb.Table) (any, error) {
	info := h.Reporter.TableInfo(tab, h.Liveness.ObserveSegments(r.Context(), h.Cluster.State().PendingSegments(tab.Id)))
	out := TableMetadata{Table: lookup.TypedName(tab), Bytes: info.Bytes, Segments: info.Segments, Rows: info.Rows}
	wanted := httpapi.SplitList(r.URL.Query().Get("columns"))
	if len(wanted) == 0 {
		return out, nil
	}
	var err error
	out.Cardinality, err = h.cardinalities(tab, wanted)
	return out, err
}

// cardinalities returns the mean cardinality of each column over the segments that record it.
func (h *Handlers) cardinalities(tab *pb.Table, wanted []string) (map[string]float64, error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	ids := map[string]uint32{}
	for i := range def.Schema.Fields {
		if f := &def.Schema.Fields[i]; slices.Contains(wanted, f.Name) || slices.Contains(wanted, "*") {
			ids[f.Name] = f.ID
		}
	}
	for _, name := range wanted {
		if _, known := ids[name]; !known && name != "*" {
			return nil, apierr.Invalid("parameter columns: table %q has no column %q", tab.Name, name)
		}
	}
	sum, count := map[string]float64{}, map[string]float64{}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if !clusterstate.Visible(seg) || !lookup.HasFile(seg) || len(seg.ColumnStats) == 0 {
			continue
		}
		stats, err := segment.DecodeStats(seg.ColumnStats)
		if err != nil {
			return nil, fmt.Errorf("segment %s: %w", seg.Name, err)
		}
		for name, id := range ids {
			if col := stats.Column(id); col != nil && col.Cardinality > 0 {
				sum[name] += float64(col.Cardinality)
				count[name]++
			}
		}
	}
	for name := range sum {
		sum[name] /= count[name]
	}
	return sum, nil
}

type indexCounts struct {
	Segments int                       `json:"totalOnlineSegments"`
	Columns  map[string]map[string]int `json:"columnToIndexesCount"`
}

// indexCounts counts the segments that have each index. It includes only segments built with the
// current index config, because the controller does not know which indexes older segments have.
func (h *Handlers) indexCounts(r *http.Request, tab *pb.Table) (any, error) {
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed, layouts := h.Liveness.ObserveSegments(r.Context(), segs), lookup.LayoutsOf(tab)
	byVersion := map[uint32]int{} // number of segments per schema version
	out := indexCounts{Columns: map[string]map[string]int{}}
	for seg := range segs {
		online, current := false, false
		for _, o := range members.ReportsOn(observed, seg) {
			if o.Report.State == "ONLINE" && lookup.HasFile(seg) && clusterstate.Visible(seg) {
				online, current = true, current || o.Report.Layout == layouts(seg.SchemaVersion)
			}
		}
		if online {
			out.Segments++
		}
		if current {
			byVersion[seg.SchemaVersion]++
		}
	}
	for version, n := range byVersion {
		def, err := clusterstate.DecodeTableAt(tab, version)
		if err != nil {
			return nil, err
		}
		for column, indexes := range indexesOf(def) {
			if out.Columns[column] == nil {
				out.Columns[column] = map[string]int{}
			}
			for _, index := range indexes {
				out.Columns[column][index] += n
			}
		}
	}
	return out, nil
}

// indexesOf returns the configured indexes by column, using Pinot's names.
func indexesOf(def *schema.Table) map[string][]string {
	out := map[string][]string{}
	for i := range def.Schema.Fields {
		out[def.Schema.Fields[i].Name] = []string{"forward_index"}
	}
	ix := def.Config.Indexing.For(def.Schema)
	for _, t := range indextype.All {
		for _, name := range t.Columns(&ix) {
			out[name] = append(out[name], t.RESTName)
		}
	}
	return out
}

// fieldSpecs is Pinot's description of the types of columns.
type fieldSpecs struct {
	Fields map[string]allowedTypes   `json:"fieldTypes"`
	Types  map[string]typeProperties `json:"dataTypes"`
}

type allowedTypes struct {
	Allowed map[string]nullDefault `json:"allowedDataTypes"`
}

// nullDefault is Pinot's default null value of a data type. It is always JSON null here, because a
// missing value is NULL unless the schema has a default.
type nullDefault struct {
	Value any `json:"nullDefault"`
}

type typeProperties struct {
	Stored  string `json:"storedType"`
	Size    int    `json:"size"` // in bytes; -1 for variable-length types
	Numeric bool   `json:"numeric"`
}

// knownFieldSpecs lists the supported field and data types. It finds them by trying each in the
// schema parser, so the list always matches what the parser accepts.
var knownFieldSpecs = sync.OnceValue(func() fieldSpecs {
	out := fieldSpecs{map[string]allowedTypes{}, map[string]typeProperties{}}
	specs := map[string]string{
		"DIMENSION": `"dimensionFieldSpecs":[{"name":"c","dataType":%q}]`,
		"METRIC":    `"metricFieldSpecs":[{"name":"c","dataType":%q}]`,
		"DATE_TIME": `"dateTimeFieldSpecs":[{"name":"c","dataType":%q,"format":"%s","granularity":"1:MILLISECONDS"}]`,
	}
	for kind, spec := range specs {
		allowed := allowedTypes{map[string]nullDefault{}}
		for _, t := range schema.DataTypes() {
			args := []any{t.Name}
			if kind == "DATE_TIME" {
				args = append(args, map[bool]string{true: "TIMESTAMP", false: "EPOCH"}[t.Type.IsTime()])
			}
			if _, _, err := pinotconf.ParsePinotSchema(fmt.Appendf(nil, `{"schemaName":"s",`+spec+`}`, args...)); err == nil {
				allowed.Allowed[t.Name] = nullDefault{}
			}
			out.Types[t.Name] = typeProperties{t.Stored, t.Size, t.Type.IsNumeric()}
		}
		out.Fields[kind] = allowed
	}
	return out
})
