package adhoc

import (
	"embed"
	"fmt"

	"github.com/alluviumdb/alluvium/bench/data"
)

// The workload families supply the tables and queries. The tables have no table configs, so they
// measure the defaults.

//go:embed queries/*.sql
var queryFiles embed.FS

// family is a schema with the queries that are typical for it.
type family struct {
	Name   string
	scale  float64
	tables []*table
}

// families returns all families. At scale 1, each has between 2 and 6 million rows.
func families(scale float64) []family {
	n := max(int(scale*1_000_000), 10_000)
	return []family{
		{"product", scale, productTables(n)}, {"ticks", scale, tickTables(n)}, {"metrics", scale, metricTables(n)},
		{"h2o", scale, h2oTables(n)}, {"logs", scale, logTables(n)}, {"orders", scale, orderTables(n)},
		{"social", scale, socialTables(n)},
	}
}

// Tables returns the generators of the family's tables.
func (f family) Tables() (out []data.Table) {
	for _, t := range f.tables {
		out = append(out, t.generator(fmt.Sprintf("families-%g", f.scale)))
	}
	return out
}

// Templates returns the family's hand-written queries.
func (f family) Templates() []template {
	file, err := queryFiles.ReadFile("queries/" + f.Name + ".sql")
	if err != nil {
		panic(err) // every family has an embedded file
	}
	return parseTemplates(string(file))
}

const (
	countries = "US|DE|IN|GB|BR|FR|JP|CA|ES|IT|MX|NL|PL|SE|AU"
	resources = "cart|search|account|invoice|catalog|payment|review|session"
)

func productTables(n int) []*table {
	users := &table{name: "users", rows: n / 5, columns: []column{
		idColumn("user_id", n/5, cyclic), timeColumn("signed_up", n/5, 1), enumColumn("tier", "free|pro|team|enterprise"),
		labelColumn("company", "company-", n/100, skewed), intColumn("seats", 200, zipf),
	}}
	return []*table{users, {name: "events", rows: 4 * n, entity: "user_id", sequence: "ts", references: []*table{users}, columns: []column{
		timeColumn("ts", 4*n, 1), idColumn("user_id", n/5, skewed), labelColumn("session_id", "s-", n/2, clustered(8, 200)),
		enumColumn("event", "view|click|search|add_to_cart|checkout|purchase|signup|share"), enumColumn("country", countries),
		enumColumn("device", "mobile|desktop|tablet"), labelColumn("campaign", "campaign-", 60, zipf).withNulls(),
		textColumn("url", resources, 3000, "https://shop.example.com/%s/%d", "https://m.example.com/%s/%d?ref=mail"),
		intColumn("duration_ms", 60_000, skewed).withNulls(), moneyColumn("revenue", 500),
	}}}
}

func tickTables(n int) []*table {
	symbols := &table{name: "symbols", rows: 500, columns: []column{
		labelColumn("symbol", "S", 500, cyclic), labelColumn("sector", "sector-", 11, uniform), intColumn("lot", 100, uniform),
	}}
	symbol, venue := labelColumn("symbol", "S", 500, skewed), enumColumn("venue", "XNAS|XNYS|ARCX|BATS|IEXG")
	return []*table{symbols,
		{name: "trades", rows: 3 * n, entity: "symbol", sequence: "ts", references: []*table{symbols}, columns: []column{
			timeColumn("ts", 3*n, 1), symbol, venue, enumColumn("side", "buy|sell"), floatColumn("price", 500, 2, uniform), intColumn("size", 5000, zipf),
		}},
		{name: "quotes", rows: 2 * n, entity: "symbol", sequence: "ts", references: []*table{symbols}, columns: []column{
			timeColumn("ts", 2*n, 1), symbol, venue, floatColumn("bid", 500, 2, uniform), floatColumn("spread", 4, 2, skewed), intColumn("depth", 900, skewed),
		}},
	}
}

func metricTables(n int) []*table {
	host := labelColumn("host", "host-", 1000, cyclic)
	hosts := &table{name: "hosts", rows: 1000, columns: []column{
		host, labelColumn("team", "team-", 25, skewed), enumColumn("os", "debian|ubuntu|alpine"), intColumn("cores", 64, uniform),
	}}
	return []*table{hosts, {name: "samples", rows: 4 * n, entity: "host", sequence: "ts", references: []*table{hosts}, columns: []column{
		timeColumn("ts", 4*n, 1000), host, labelColumn("region", "region-", 8, cyclic), labelColumn("service", "service-", 50, cyclic),
		floatColumn("cpu", 100, 3, skewed), floatColumn("mem", 100, 1, uniform), floatColumn("disk", 100, 2, uniform).withNulls(),
		intColumn("net_bytes", 1_000_000, skewed), intColumn("procs", 400, uniform),
	}}}
}

// h2oTables follows the column cardinalities of H2O.ai's db-benchmark.
func h2oTables(n int) []*table {
	dimension := func(name string, key column, rows int) *table {
		return &table{name: "h2o_" + name, rows: rows, columns: []column{
			key, labelColumn(name+"_class", "c", 20, uniform), floatColumn(name+"_value", 100, 6, uniform),
		}}
	}
	groups := n / 25
	small := dimension("small", idColumn("id4", 90, cyclic), 90)
	medium := dimension("medium", labelColumn("id3", "id", groups, cyclic), groups*9/10)
	big := dimension("big", idColumn("id7", n, cyclic), n*9/10)
	return []*table{small, medium, big, {name: "h2o", rows: 4 * n, entity: "id6", sequence: "seq", references: []*table{small, medium, big}, columns: []column{
		idColumn("seq", 4*n, cyclic), labelColumn("id1", "id", 100, uniform), labelColumn("id2", "id", 100, uniform),
		labelColumn("id3", "id", groups, uniform), idColumn("id4", 100, uniform), idColumn("id5", 100, uniform),
		idColumn("id6", groups, uniform), idColumn("id7", n, uniform),
		intColumn("v1", 5, uniform), intColumn("v2", 15, uniform), floatColumn("v3", 100, 6, uniform),
	}}}
}

func logTables(n int) []*table {
	return []*table{{name: "logs", rows: 2 * n, entity: "pod", sequence: "ts", columns: []column{
		timeColumn("ts", 2*n, 1), enumColumn("level", "INFO|DEBUG|WARN|ERROR|FATAL"), labelColumn("service", "service-", 40, zipf),
		labelColumn("pod", "pod-", 2000, skewed), labelColumn("trace_id", "4bf92f3577b34da6", n/2, clustered(4, 50)),
		enumColumn("status", "200|204|304|404|401|500|503"), labelColumn("tenant", "tenant-", 5000, zipf).withNulls(),
		textColumn("path", resources, 2000, "/api/v1/%s/%d", "/api/v2/%s/%d/items"),
		textColumn("message", resources, 1_000_000, "Request for %s/%d completed successfully", "Cache miss for key %s/%d, reading from the database",
			"Slow query on %s/%d exceeded the threshold", "Connection timeout while calling %s/%d, retrying with backoff",
			"Permission denied for %s/%d: token expired", "Unhandled exception in handler %s/%d: connection reset by peer"),
		floatColumn("latency_ms", 2000, 2, zipf), intColumn("bytes", 100_000, skewed),
	}}}
}

// orderTables is a normalized order tracking schema in the style of RTABench.
func orderTables(n int) []*table {
	count := n * 2 / 5
	customers := &table{name: "customers", rows: n / 25, columns: []column{
		idColumn("customer_id", n/25, cyclic),
		labelColumn("customer_name", "Customer ", n/25, cyclic),
		enumColumn("country", countries),
		intColumn("age", 90, uniform),
	}}
	products := &table{name: "products", rows: 9000, columns: []column{
		idColumn("product_id", 9000, cyclic), labelColumn("category", "category-", 30, skewed), moneyColumn("price", 900), intColumn("stock", 1000, uniform),
	}}
	orders := &table{name: "orders", rows: count, entity: "customer_id", sequence: "created_at", references: []*table{customers}, columns: []column{
		idColumn("order_id", count, cyclic), idColumn("customer_id", n/25, skewed), timeColumn("created_at", count, 1),
		enumColumn("channel", "web|app|phone|store"), moneyColumn("shipping", 40),
	}}
	return []*table{customers, products, orders,
		{name: "order_items", rows: 3 * count, entity: "product_id", sequence: "item_id", references: []*table{orders, products}, columns: []column{
			idColumn("item_id", 3*count, cyclic), idColumn("order_id", count, clustered(3, 2)), idColumn("product_id", 9000, skewed),
			labelColumn("warehouse", "warehouse-", 12, skewed), intColumn("amount", 10, skewed), moneyColumn("discount", 20),
		}},
		{name: "order_events", rows: 10 * count, entity: "order_id", sequence: "ts", references: []*table{orders}, columns: []column{
			timeColumn("ts", 10*count, 1), idColumn("order_id", count, clustered(10, count/200)),
			enumColumn("event_type", "Departed|Created|Shipped|Delivered|Delayed|Returned|Cancelled"), labelColumn("terminal", "terminal-", 20, skewed),
			labelColumn("processor", "processor-", 300, uniform), labelColumn("backup", "processor-", 300, uniform).withNulls(),
			floatColumn("satisfaction", 10, 1, uniform),
		}},
	}
}

// socialTables has the properties that simple estimates and fast paths do not expect: dominant and
// correlated keys, a many-to-many relationship, arrays and long random IDs.
func socialTables(n int) []*table {
	count := n / 10
	accounts := &table{name: "accounts", rows: count, columns: []column{
		idColumn("account_id", count, cyclic), hashColumn("handle", count, cyclic), enumColumn("plan", "free|plus|business").withNulls(),
		intColumn("reputation", 5000, zipf),
	}}
	follows := &table{name: "follows", rows: n / 2, columns: []column{idColumn("follower", count, uniform), idColumn("followee", count, skewed)}}
	return []*table{accounts, follows, {name: "posts", rows: 2 * n, entity: "account_id", sequence: "ts", references: []*table{accounts}, columns: []column{
		timeColumn("ts", 2*n, 1), idColumn("post_id", 2*n, cyclic), idColumn("account_id", count, zipf), hashColumn("device_id", n/2, skewed),
		labelColumn("country", "country-", 20, nested), labelColumn("region", "region-", 200, nested), labelColumn("city", "city-", 4000, nested).withNulls(),
		enumColumn("kind", "text|photo|video|link|poll"), tagsColumn("tags", "tag-", 5000),
		intColumn("likes", 10_000, zipf), intColumn("views", 30_000, skewed), moneyColumn("cost", 200), moneyColumn("tips", 100_000),
	}}}
}
