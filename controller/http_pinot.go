package controller

import (
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// pinotRoutes are operations of Pinot's controller that its scripts and tools call.
// docs/reference/pinot-controller-api.md lists all of them; a test writes it from the routes.
func (c *Controller) pinotRoutes() []route {
	return slices.Concat(
		c.disableRoutes(),
		c.keyRoutes(),
		c.careRoutes(),
		c.fileRoutes(),
		c.replaceRoutes(),
		c.ingestRoutes(),
		c.consumerRoutes(),
		c.indexRoutes(),
		c.clusterViewRoutes(),
		c.logicalRoutes(),
		c.announceRoutes(),
		c.tenantPartsRoutes(),
		c.zkRoutes(),
		lackingRoutes(),
	)
}

// forTable makes an operation on the table that a request names.
func (c *Controller) forTable(f func(*http.Request, *pb.Table) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		tab, err := c.table(r)
		if err != nil {
			return nil, err
		}
		return f(r, tab)
	}
}

// lacking are Pinot's operations about what does not exist here, with what there is
// in its place.
var lacking = []struct {
	why string
	ops []string // method and path
}{
	{"A materialized view is a table with isMaterializedView: the routes of tables show and delete it.", []string{
		"GET /materializedViews", "GET /materializedViews/{view}", "DELETE /materializedViews/{view}"}},
	{"There is no language for time series yet: GROUP BY DATETRUNC(…) in SQL gives them (POST /sql).", []string{
		"GET /timeseries/api/v1/query_range", "POST /query/timeseries"}},
	{"Groovy is never run, so that there is nothing to analyse.", []string{
		"GET /cluster/configs/groovy/staticAnalyzerConfig", "POST /cluster/configs/groovy/staticAnalyzerConfig", "GET /cluster/configs/groovy/staticAnalyzerConfig/default"}},
	{"A key of an upsert table takes some 20 bytes; the metrics alluvium_server_keys… of servers tell what is kept.", []string{"POST /upsert/estimateHeapUsage", "GET /tables/{table}/validDocIdsMetadata"}},
	{"Tables of another cluster are not fetched from it: send the answer of its GET /tableConfigs/{table} to POST /tableConfigs here, and let partitions begin where its GET /tables/{table}/consumerWatermarks stands with POST /v1/tables/{table}/offsets.",
		[]string{"POST /tables/{table}/copy"}},
	{"Nothing recommends configs from queries: system.query_stats and EXPLAIN ANALYZE tell what queries read, and alluvium ingest --create proposes a config for files.",
		[]string{"PUT /tables/recommender"}},
	{"Pinot's dialect of definitions is not read: POST /sql takes CREATE TABLE as PostgreSQL has it, and POST /tableConfigs takes Pinot's documents.", []string{"POST /sql/ddl"}},
	{"Workloads are bounded by lanes, which are cluster settings: POST /cluster/configs {\"alluvium.query.lane.NAME\":\"application=APP; slots=4; queue=100\"}.", []string{
		"GET /queryWorkloadConfigs", "POST /queryWorkloadConfigs", "GET /queryWorkloadConfigs/{workload}", "DELETE /queryWorkloadConfigs/{workload}",
		"GET /queryWorkloadConfigs/instance/{instance}", "POST /queryWorkloadConfigs/refresh"}},
	{"Applications are bounded by lanes, which are cluster settings: POST /cluster/configs {\"alluvium.query.lane.NAME\":\"application=APP; slots=4; queue=100\"}.", []string{
		"GET /applicationQuotas", "GET /applicationQuotas/{application}", "POST /applicationQuotas/{application}"}},
	{"Queries per second are bounded for each table (quota.maxQueriesPerSecond of its config), not for a database.", []string{"GET /databases/{database}/quotas", "POST /databases/{database}/quotas"}},
	{"The quota of a table is shared by all brokers and cannot be lifted at one of them: change quota.maxQueriesPerSecond of the table's config.",
		[]string{"POST /brokers/instances/{instance}/qps"}},
	{"Processes log to their standard error, which the system keeps (journalctl, kubectl logs); they have no log files to list or load down.", []string{
		"GET /loggers/files", "GET /loggers/download", "GET /loggers/instances", "GET /loggers/instances/{instance}", "GET /loggers/instances/{instance}/download"}},
	{"What stands at Pinot's paths in ZooKeeper is a view of this cluster's state and is not written there: change tables with /tables, schemas with /schemas, instances with /instances, settings with /cluster/configs.",
		[]string{"POST /zk/create", "PUT /zk/put", "PUT /zk/putChildren", "DELETE /zk/delete"}},
	{"Servers read a lost segment again from its stream by themselves; POST /segments/{table}/{segment}/reset lets them try at once.", []string{"POST /segments/reingested"}},
}

func lackingRoutes() []route {
	var out []route
	for _, l := range lacking {
		for _, op := range l.ops {
			method, path, _ := strings.Cut(op, " ")
			out = append(out, route{method: method, path: path, lacks: l.why})
		}
	}
	return out
}
