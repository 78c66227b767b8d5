package tables

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// checkIngestionSupport rejects ingestion settings that a node on the previous release would
// ignore. Such a node would produce different rows from the same records.
func (mgr *Manager) checkIngestionSupport(t *schema.Table) error {
	feature := newIngestionFeature(t)
	if feature == "" {
		return nil
	}
	if in := nodeWithoutRecordFormats(mgr.Cluster.State()); in != nil {
		return fmt.Errorf("%s cannot be used until every node has been upgraded: %s runs release %s", feature, in.Id, in.Build)
	}
	return nil
}

// supportsVerbatimJSON reports whether every node honors pb.Table.VerbatimJson.
func (mgr *Manager) supportsVerbatimJSON() bool {
	if mgr.Cluster.Node == nil { // a table definition may be parsed before the Raft node has started
		return false
	}
	st := mgr.Cluster.State()
	return nodeWithoutRecordFormats(st) == nil
}

// nodeWithoutRecordFormats returns a node that predates cmdversion.WithRecordFormats, or nil.
func nodeWithoutRecordFormats(st *state.State) *pb.Instance {
	for in := range st.Instances() {
		if in.Build != "" && !in.Removed && in.CommandVersion < cmdversion.Newest {
			return in
		}
	}
	return nil
}

// newIngestionFeature names a feature of t that requires cmdversion.WithRecordFormats, or returns "".
func newIngestionFeature(t *schema.Table) string {
	if x := t.Temporal(); x != nil && (x.SystemOnly() || x.PeriodName != "" || x.RowStart != "" || x.RowEnd != "") {
		return "system versioning without valid time, named periods and ROW START or ROW END columns"
	}
	isJSONB := func(f schema.Field) bool { return f.Type.ID == schema.TypeJSONB }
	switch s := t.Config.Stream; {
	case t.Buckets() > 1:
		return "more than one bucket"
	case t.Schema.UnknownFieldsColumn() >= 0:
		return "a column for unknown fields"
	case len(t.Config.Indexing.JSONPaths) > 0:
		// Replicas on different releases would build segments with different layouts.
		return "indexes on JSON paths"
	case t.Config.Ingestion.Avro != schema.AvroResolution{}:
		return "Avro aliases and defaults"
	case t.Temporal() != nil && len(t.Config.Placement.Tiers) > 0:
		return "tiers in a temporal table"
	case s == nil:
	case t.Temporal() != nil && t.Config.ReadsChanges():
		return "the debezium decoder in a temporal table"
	case s.Format.Wrapped():
		return "compressed records and the Glue Schema Registry"
	case slices.ContainsFunc(t.Schema.Fields, isJSONB):
		return "jsonb columns in a stream table"
	}
	return ""
}
