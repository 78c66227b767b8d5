package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
)

// liveRelations holds the builders of relations that show runtime state or need the querying
// session. Their rows are never cached.
var liveRelations = map[string]func(*Catalog, *fn.Context, *relationDef) (*column.Batch, error){
	"pg_catalog.pg_roles":                 rolesRows,
	"pg_catalog.pg_user":                  userRows,
	"pg_catalog.pg_authid":                rolesRows,
	"pg_catalog.pg_shadow":                userRows,
	"pg_catalog.pg_locks":                 lockRows,
	"pg_catalog.pg_stat_ssl":              statSSLRows,
	"pg_catalog.pg_stat_gssapi":           statGSSAPIRows,
	"pg_catalog.pg_stat_database":         statDatabaseRows,
	"pg_catalog.pg_settings":              pgSettingsRows,
	"pg_catalog.pg_cursors":               cursorRows,
	"pg_catalog.pg_sequences":             pgSequencesRows,
	"pg_catalog.pg_prepared_statements":   preparedRows,
	"pg_catalog.pg_stat_activity":         activityRows,
	"pg_catalog.pg_timezone_names":        timezoneNameRows,
	"pg_catalog.pg_timezone_abbrevs":      timezoneAbbrevRows,
	"information_schema.enabled_roles":    enabledRoleRows,
	"information_schema.applicable_roles": applicableRoleRows,

	"information_schema.administrable_role_authorizations": administrableRoleRows,
	"information_schema.view_column_usage":                 viewColumnRows,
	"information_schema.routine_column_usage":              routineColumnRows,

	"system.materialized_views":   systemMaterializedViews,
	"system.dropped_tables":       systemDroppedTables,
	"system.instances":            systemInstances,
	"system.consumers":            systemConsumers,
	"system.remote_reads":         systemRemoteReads,
	"system.ingestion_gaps":       systemGaps,
	"system.ingestion_mismatches": systemMismatches,
	"system.stream_reads":         systemStreamReads,
	"system.queries":              systemQueries,
	"system.query_rules":          systemRules,
	"system.routes":               systemRoutes,
	"system.settings":             systemSettings,
	"system.cluster_settings":     systemClusterSettings,
	"system.table_versions":       systemVersions,
	"system.jobs":                 systemJobs,
	"system.tags":                 systemTags,
	"system.holds":                systemHolds,
	"system.usage":                systemUsage,
	"system.quotas":               systemQuotas,
}

// optional maps "" to NULL.
func optional(s string) any {
	if s == "" {
		return nil
	}
	return s
}
