package controller

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// summaryRoutes returns the routes whose responses stay small in large clusters.
func (h *clusterapiService) summaryRoutes() []route {
	return []route{
		{method: "GET", path: "/v1/status", summary: "Get a cluster summary: instance status, data size and problems", out: clusterStatus{}, handle: h.getStatus},
		{method: "GET", path: "/v1/tables", summary: "List tables with their size and problems, with pagination", out: tablePage{}, handle: h.tablePage,
			params: [][2]string{{"name", "filter by exact table name"}, {"search", "filter by words in the name"}, {"problem", "if true, list only tables with a problem"},
				{"sort", "sort key: name (default), type, rows, bytes, segments or lag; prefix with - for descending order"}, {"offset", "number of results to skip"}, {"limit", "maximum number of results; default 100"}}},
		{method: "GET", path: "/v1/instances", summary: "List all instances with their state, health and load", out: instanceInfos{}, handle: h.instanceInfos},
		{method: "GET", path: "/v1/overview", summary: "Get cluster-wide counters and lists", out: overview{}, handle: h.overview},
	}
}

type instanceInfos struct {
	Instances []instanceInfo `json:"instances"`
}

func (h *clusterapiService) instanceInfos(r *http.Request) (any, error) {
	observed, leader := h.Liveness.observed(r.Context()), h.Cluster.leader()
	out := instanceInfos{[]instanceInfo{}}
	for in := range h.Cluster.State().Instances() {
		out.Instances = append(out.Instances, infoOf(in, observed[in.Id], leader))
	}
	return out, nil
}

// summary holds the size and health of all tables. It is shared and must not be modified.
type summary struct {
	at     time.Time
	tables []tableInfo // by name
	sum    tableInfo
}

// summaries caches the summary, which takes a scan of all tables and reports.
type summaries struct {
	mu   sync.Mutex // also held while computing a summary
	last *summary
	took time.Duration
}

// summaryShare is the cache lifetime as a multiple of the computation time. It caps the cost at a
// tenth of a core.
const summaryShare = 10

// summed returns a recent summary of all tables.
func (rp *reporterService) summed(ctx context.Context) *summary {
	s := &rp.summaries
	s.mu.Lock()
	defer s.mu.Unlock()
	begun := rp.Now()
	if s.last == nil || begun.Sub(s.last.at) >= summaryShare*s.took {
		s.last = rp.sumUp(ctx)
		s.last.at, s.took = begun, rp.Now().Sub(begun)
	}
	return s.last
}

func (rp *reporterService) sumUp(ctx context.Context) *summary {
	st, observed := rp.Cluster.State(), rp.Liveness.observed(ctx)
	reported, consumption := unsealedReports(observed), consumptionOf(observed)
	faults, lost := streamFaultsOf(observed), lostByTable(st, observed)
	superseded := supersededRows(st, observed)
	out := &summary{tables: []tableInfo{}, sum: tableInfo{Lag: -1, Freshness: -1}}
	for t := range st.Tables() {
		info := rp.tableInfo(t, reported)
		info.Rows -= min(superseded[t.Id], info.Rows)
		info.Problem = cmp.Or(rp.problemOf(st, t, faults), lost[t.Id].problem(observed))
		if of := consumption[t.Id]; of != nil {
			info.RowsPerSecond, info.Lag, info.Freshness = of.sums()
		}
		out.tables = append(out.tables, info)
		out.sum.add(&info)
	}
	slices.SortFunc(out.tables, func(a, b tableInfo) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type)) })
	return out
}

func (t *tableInfo) add(o *tableInfo) {
	t.Segments, t.Consuming, t.Uncounted = t.Segments+o.Segments, t.Consuming+o.Consuming, t.Uncounted+o.Uncounted
	t.Rows, t.Bytes, t.RowsPerSecond = t.Rows+o.Rows, t.Bytes+o.Bytes, t.RowsPerSecond+o.RowsPerSecond
	t.Lag, t.Freshness = max(t.Lag, o.Lag), max(t.Freshness, o.Freshness)
}

// supersededRows returns, by table ID, the number of rows that upserts or deduplication hide from
// queries and that the state does not already record as deleted.
func supersededRows(st *state.State, observed map[string]observation) map[uint32]uint64 {
	bySegment := map[string]uint64{}
	for _, o := range observed {
		for _, s := range o.beat.GetSegments() {
			if s.SupersededRows > bySegment[s.Name] {
				bySegment[s.Name] = s.SupersededRows
			}
		}
	}
	byTable := map[uint32]uint64{}
	for name, n := range bySegment {
		if seg := st.Segment(name); seg != nil && api.Visible(seg) {
			byTable[seg.TableId] += n - min(api.DeadRows(seg), n)
		}
	}
	return byTable
}

// unsealedReports groups the reports of live instances by segment, omitting sealed segments.
func unsealedReports(observed map[string]observation) map[string][]observedReport {
	out := map[string][]observedReport{}
	for id, o := range observed {
		if !o.alive {
			continue
		}
		for _, s := range o.beat.GetSegments() {
			if s.State != "ONLINE" {
				out[s.Name] = append(out[s.Name], observedReport{id, s})
			}
		}
	}
	return out
}

// consumption holds the report of the most advanced replica of each partition of a table.
type consumption map[uint32]*pb.ConsumerReport

func consumptionOf(observed map[string]observation) map[uint32]consumption {
	out := map[uint32]consumption{}
	for _, o := range observed {
		if !o.alive {
			continue
		}
		for _, r := range o.beat.GetConsumers() {
			of := out[r.TableId]
			if of == nil {
				of = consumption{}
				out[r.TableId] = of
			}
			if best := of[r.Partition]; best == nil || r.Rows > best.Rows {
				of[r.Partition] = r
			}
		}
	}
	return out
}

// sums returns the total rows per second, and the maximum lag and freshness in milliseconds (-1 if
// unknown).
func (c consumption) sums() (rate float64, lag, freshness int64) {
	lag, freshness = -1, -1
	for _, r := range c {
		rate += r.RowsPerSecond
		lag, freshness = max(lag, r.LagMillis), max(freshness, r.FreshnessMillis)
	}
	return rate, lag, freshness
}

type tablePage struct {
	AsOf   int64       `json:"asOfMillis"`
	Total  int         `json:"total"` // matches across all pages
	Tables []tableInfo `json:"tables"`
}

var tableOrders = map[string]func(a, b *tableInfo) int{
	"name":     func(a, b *tableInfo) int { return cmp.Compare(a.Name, b.Name) },
	"type":     func(a, b *tableInfo) int { return cmp.Compare(a.Type, b.Type) },
	"rows":     func(a, b *tableInfo) int { return cmp.Compare(a.Rows, b.Rows) },
	"bytes":    func(a, b *tableInfo) int { return cmp.Compare(a.Bytes, b.Bytes) },
	"segments": func(a, b *tableInfo) int { return cmp.Compare(a.Segments, b.Segments) },
	"lag":      func(a, b *tableInfo) int { return cmp.Compare(a.Lag, b.Lag) },
}

func (h *clusterapiService) tablePage(r *http.Request) (any, error) {
	q := r.URL.Query()
	problem, err := boolParam(r, "problem", false)
	if err != nil {
		return nil, err
	}
	sum := h.Reporter.summed(r.Context())
	words := strings.Fields(strings.ToLower(q.Get("search")))
	found := []tableInfo{}
	for _, t := range sum.tables {
		if (!problem || t.Problem != "") && hasWords(t.Name, words) && (q.Get("name") == "" || q.Get("name") == t.Name) {
			found = append(found, t)
		}
	}
	if err := sortBy(found, q.Get("sort"), tableOrders); err != nil {
		return nil, err
	}
	page, err := pageOf(r, found, 100)
	return tablePage{AsOf: sum.at.UnixMilli(), Total: len(found), Tables: page}, err
}

func hasWords(name string, words []string) bool {
	name = strings.ToLower(name)
	return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(name, w) })
}

// sortBy sorts rows by the key by, descending if it starts with "-". An empty key keeps the order.
func sortBy[T any](rows []T, by string, orders map[string]func(a, b *T) int) error {
	if by == "" {
		return nil
	}
	name, down := strings.CutPrefix(by, "-")
	order := orders[name]
	if order == nil {
		return invalid("parameter sort: invalid value %q; valid values: %s", name, strings.Join(slices.Sorted(maps.Keys(orders)), ", "))
	}
	slices.SortStableFunc(rows, func(a, b T) int {
		if down {
			a, b = b, a
		}
		return order(&a, &b)
	})
	return nil
}

// pageOf applies the offset and limit parameters. def is the default limit, and 0 means unlimited.
func pageOf[T any](r *http.Request, rows []T, def int) ([]T, error) {
	offset, err := countParam(r, "offset", 0)
	if err != nil {
		return nil, err
	}
	limit, err := countParam(r, "limit", def)
	if err != nil {
		return nil, err
	}
	rows = rows[min(offset, len(rows)):]
	if limit > 0 {
		rows = rows[:min(limit, len(rows))]
	}
	return rows, nil
}

func countParam(r *http.Request, name string, def int) (int, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return def, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 {
		return 0, invalid("parameter %s must be a non-negative number, not %q", name, v)
	}
	return n, nil
}
