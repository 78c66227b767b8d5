package catalog

import (
	"strings"
	"sync"
)

// emptyRelations lists the relations of pg_catalog and information_schema that never have rows,
// grouped by the reason. Users see the reason as the relation's comment. When Alluvium gains one of
// these features, its relations need a builder in tableRelations or liveRelations instead.
var emptyRelations = []struct{ reason, pgCatalog, informationSchema string }{
	{
		reason:            "Alluvium has no domains, enums or user-defined composite types.",
		pgCatalog:         "pg_enum",
		informationSchema: "attributes column_domain_usage domain_constraints domain_udt_usage domains user_defined_types",
	},
	{
		reason:            "Types and settings have no privileges that could be granted.",
		pgCatalog:         "pg_parameter_acl",
		informationSchema: "role_udt_grants udt_privileges",
	},
	{
		reason:            "Alluvium has no triggers or rules.",
		pgCatalog:         "pg_event_trigger pg_rules pg_trigger",
		informationSchema: "triggered_update_columns triggers",
	},
	{
		reason:            "Alluvium has no procedural languages, and so no transforms for them.",
		pgCatalog:         "pg_transform",
		informationSchema: "transforms",
	},
	{
		reason:    "Alluvium has no foreign-data wrappers.",
		pgCatalog: "pg_foreign_data_wrapper pg_foreign_server pg_foreign_table pg_user_mapping pg_user_mappings",
		informationSchema: `column_options foreign_data_wrapper_options foreign_data_wrappers foreign_server_options foreign_servers
			foreign_table_options foreign_tables user_mapping_options user_mappings`,
	},
	{
		reason:    "Alluvium has no table inheritance or declarative partitioning.",
		pgCatalog: "pg_inherits pg_partitioned_table",
	},
	{
		reason:    "Alluvium has no large objects.",
		pgCatalog: "pg_largeobject pg_largeobject_metadata",
	},
	{
		reason:    "Alluvium has no prepared transactions.",
		pgCatalog: "pg_prepared_xacts",
	},
	{
		reason:    "Roles, databases and tablespaces cannot have security labels.",
		pgCatalog: "pg_shseclabel",
	},
	{
		reason:    "Roles, databases and tablespaces cannot have comments.",
		pgCatalog: "pg_shdescription",
	},
	{
		reason:    "Connections always use UTF8, so there are no encoding conversions.",
		pgCatalog: "pg_conversion",
	},
	{
		reason:    "Alluvium does not implement PostgreSQL's text search. Use TEXT_MATCH.",
		pgCatalog: "pg_ts_config pg_ts_config_map pg_ts_dict pg_ts_parser pg_ts_template",
	},
	{
		reason:    "Indexes are not defined in terms of operator families.",
		pgCatalog: "pg_amop pg_amproc pg_opfamily",
	},
	{
		reason:    "ANALYZE collects nothing, because the optimizer reads the statistics of each segment.",
		pgCatalog: "pg_statistic pg_statistic_ext pg_statistic_ext_data pg_stats pg_stats_ext pg_stats_ext_exprs",
	},
	{
		reason: "Alluvium does not use PostgreSQL's replication. See system.segments and system.consumers.",
		pgCatalog: `pg_publication pg_publication_namespace pg_publication_rel pg_publication_tables pg_replication_origin
			pg_replication_origin_status pg_replication_slots pg_stat_database_conflicts pg_stat_replication pg_stat_replication_slots
			pg_stat_subscription pg_stat_subscription_stats pg_stat_wal_receiver pg_subscription pg_subscription_rel`,
	},
	{
		reason: "Alluvium does not have PostgreSQL's write-ahead log, shared buffers or memory contexts.",
		pgCatalog: `pg_backend_memory_contexts pg_shmem_allocations pg_stat_archiver pg_stat_bgwriter pg_stat_recovery_prefetch pg_stat_slru
			pg_stat_wal pg_statio_all_indexes pg_statio_all_sequences pg_statio_all_tables pg_statio_sys_indexes pg_statio_sys_sequences
			pg_statio_sys_tables pg_statio_user_indexes pg_statio_user_sequences pg_statio_user_tables`,
	},
	{
		reason:    "The system catalogs are computed on demand, and have no storage or indexes.",
		pgCatalog: "pg_stat_sys_indexes pg_stat_sys_tables pg_stat_xact_sys_tables",
	},
	{
		reason:    "Alluvium does not count activity per transaction or per function. See system.query_log.",
		pgCatalog: "pg_stat_user_functions pg_stat_xact_all_tables pg_stat_xact_user_functions pg_stat_xact_user_tables",
	},
	{
		reason: "Statements do not report their progress. See system.queries and system.jobs.",
		pgCatalog: `pg_stat_progress_analyze pg_stat_progress_basebackup pg_stat_progress_cluster pg_stat_progress_copy
			pg_stat_progress_create_index pg_stat_progress_vacuum`,
	},
	{
		reason:    "Alluvium does not have PostgreSQL's build options or configuration files. See system.cluster_settings.",
		pgCatalog: "pg_config pg_file_settings pg_hba_file_rules pg_ident_file_mappings",
	},
	{
		reason:            "Alluvium makes no statement of conformance to the SQL standard.",
		informationSchema: "sql_features sql_implementation_info sql_parts sql_sizing",
	},
}

// emptyReasons holds the reasons of emptyRelations by qualified relation name.
var emptyReasons = sync.OnceValue(func() map[string]string {
	reasons := map[string]string{}
	for _, group := range emptyRelations {
		for name := range strings.FieldsSeq(group.pgCatalog) {
			reasons["pg_catalog."+name] = group.reason
		}
		for name := range strings.FieldsSeq(group.informationSchema) {
			reasons["information_schema."+name] = group.reason
		}
	}
	return reasons
})
