package httpapi

import "strings"

// Unsupported lists the Pinot operations that return 501, with their alternatives.
var Unsupported = []struct {
	Why string
	Ops []string // method and path
}{
	{"A materialized view is a table with isMaterializedView set. Use the /tables endpoints to view or delete it.", []string{
		"GET /materializedViews", "GET /materializedViews/{view}", "DELETE /materializedViews/{view}"}},
	{"Time series query languages are not supported. Use GROUP BY DATETRUNC(…) in SQL (POST /sql).", []string{
		"GET /timeseries/api/v1/query_range", "POST /query/timeseries"}},
	{"Groovy is not supported, so there is no static analyzer to configure.", []string{
		"GET /cluster/configs/groovy/staticAnalyzerConfig",
		"POST /cluster/configs/groovy/staticAnalyzerConfig",
		"GET /cluster/configs/groovy/staticAnalyzerConfig/default",
	}},
	{"An upsert table uses about 23 bytes of memory per primary key. For actual memory usage, see the metric alluvium_server_keys_bytes.",
		[]string{"POST /upsert/estimateHeapUsage", "GET /tables/{table}/validDocIdsMetadata"}},
	{"Copying a table from another cluster is not supported. " +
		"Instead, read the config from the source cluster with GET /tableConfigs/{table}, and send it to POST /tableConfigs on this cluster. " +
		"Then read the source cluster's offsets with GET /tables/{table}/consumerWatermarks, and set them here with POST /v1/tables/{table}/offsets.",
		[]string{"POST /tables/{table}/copy"}},
	{"The config recommender is not supported. Use system.query_log and EXPLAIN ANALYZE to see what queries read. " +
		"To derive a table config from files, use alluvium ingest --create.",
		[]string{"PUT /tables/recommender"}},
	{"Pinot's DDL dialect is not supported. Send PostgreSQL-style CREATE TABLE to POST /sql, or Pinot JSON configs to POST /tableConfigs.",
		[]string{"POST /sql/ddl"}},
	{`To limit a workload, use workload queues (lanes). Each queue is defined by a cluster setting, for example: POST /cluster/configs {"alluvium.query.lane.NAME":"application=APP; slots=4; queue=100"}.`, []string{
		"GET /queryWorkloadConfigs", "POST /queryWorkloadConfigs", "GET /queryWorkloadConfigs/{workload}", "DELETE /queryWorkloadConfigs/{workload}",
		"GET /queryWorkloadConfigs/instance/{instance}", "POST /queryWorkloadConfigs/refresh"}},
	{`To limit an application, use workload queues (lanes). Each queue is defined by a cluster setting, for example: POST /cluster/configs {"alluvium.query.lane.NAME":"application=APP; slots=4; queue=100"}.`, []string{
		"GET /applicationQuotas", "GET /applicationQuotas/{application}", "POST /applicationQuotas/{application}"}},
	{"Query rate limits apply per table, not per database. Set quota.maxQueriesPerSecond in the table config.",
		[]string{"GET /databases/{database}/quotas", "POST /databases/{database}/quotas"}},
	{"A table's query quota is shared by all brokers, so it cannot be disabled for a single broker. Change quota.maxQueriesPerSecond in the table config.",
		[]string{"POST /brokers/instances/{instance}/qps"}},
	{"Processes log to standard error and have no log files to list or download. Use journalctl or kubectl logs.", []string{
		"GET /loggers/files", "GET /loggers/download", "GET /loggers/instances", "GET /loggers/instances/{instance}",
		"GET /loggers/instances/{instance}/download"}},
	{"ZooKeeper paths are a read-only view of the cluster state. Make changes through /tables, /schemas, /instances and /cluster/configs.",
		[]string{"POST /zk/create", "PUT /zk/put", "PUT /zk/putChildren", "DELETE /zk/delete"}},
	{"Servers re-ingest a lost segment from its stream automatically. Use POST /segments/{table}/{segment}/reset to retry immediately.",
		[]string{"POST /segments/reingested"}},
}

// UnsupportedRoutes returns a 501 route for each operation in Unsupported.
func UnsupportedRoutes() []Route {
	var out []Route
	for _, l := range Unsupported {
		for _, op := range l.Ops {
			method, path, _ := strings.Cut(op, " ")
			out = append(out, Route{Method: method, Path: path, Unsupported: l.Why})
		}
	}
	return out
}
