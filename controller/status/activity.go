package status

import (
	"bufio"
	"context"
	"io"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
)

// The sampling interval and the number of samples that the leader retains.
const (
	activityPeriod  = 5 * time.Second
	activitySamples = 720 // an hour
)

// ActivitySample is the cluster's load at one time. Rates cover the interval since the previous
// sample; -1 means unknown.
type ActivitySample struct {
	Time          int64   `json:"timeMillis"`
	RowsPerSecond float64 `json:"rowsPerSecond"`
	Lag           int64   `json:"lagMillis"`
	Freshness     int64   `json:"freshnessMillis"`
	Queries       float64 `json:"queriesPerSecond"`
	Failed        float64 `json:"failedPerSecond"`
	P50           float64 `json:"p50Millis"`
	P99           float64 `json:"p99Millis"`
	ServerCPU     float64 `json:"serverCpu"` // mean CPU utilization, 0 to 1
	BrokerCPU     float64 `json:"brokerCpu"`
	DiskUsed      uint64  `json:"diskUsedBytes"`
}

// activityHistory holds recent samples of the cluster's load. It exists only in the leader's
// memory.
type activityHistory struct {
	mu      sync.Mutex // guards samples
	samples []ActivitySample
	// Only the sampling goroutine uses the fields below.
	brokers map[string]queryTotals
	read    map[partitionID]uint64 // cumulative row count by partition
	at      time.Time
}

type partitionID struct{ table, partition uint32 }

func (h *activityHistory) add(s ActivitySample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) >= activitySamples {
		h.samples = slices.Clone(h.samples[1:])
	}
	h.samples = append(h.samples, s)
}

// RecentActivity returns the samples that this controller took as leader, oldest first.
func (rp *Reporter) RecentActivity() []ActivitySample {
	rp.activity.mu.Lock()
	defer rp.activity.mu.Unlock()
	return append([]ActivitySample{}, rp.activity.samples...)
}

// RunActivitySampler samples the cluster's load until ctx is done. It runs on the leader.
func (rp *Reporter) RunActivitySampler(ctx context.Context) {
	rp.activity.brokers, rp.activity.read = nil, nil
	for wait := time.Second; rp.Cluster.Sleep(ctx, wait); wait = activityPeriod {
		rp.activity.add(rp.sampleActivity(ctx))
	}
}

func (rp *Reporter) sampleActivity(ctx context.Context) ActivitySample {
	now, observed := rp.Now(), rp.Liveness.Leases.All()
	s := ActivitySample{Time: now.UnixMilli(), Lag: -1, Freshness: -1, Queries: -1, Failed: -1, P50: -1, P99: -1}
	seconds, read := now.Sub(rp.activity.at).Seconds(), map[partitionID]uint64{}
	for table, of := range consumptionOf(observed) {
		_, lag, freshness := of.sums()
		s.Lag, s.Freshness = max(s.Lag, lag), max(s.Freshness, freshness)
		for part, r := range of {
			if members.IsFeederReport(r) {
				continue
			}
			id := partitionID{table, part}
			read[id] = rp.Cluster.State().Segment(r.Segment).GetFirstSeq() + r.Rows
			if before, known := rp.activity.read[id]; known && read[id] > before {
				s.RowsPerSecond += float64(read[id]-before) / seconds
			}
		}
	}
	busy := map[pb.Role][]float64{}
	totals := map[string]queryTotals{}
	for in := range rp.Cluster.State().Instances() {
		o := observed[in.Id]
		if !o.Alive {
			continue
		}
		s.DiskUsed += o.Heartbeat.GetUsage().GetDiskUsed()
		if cpu := o.Heartbeat.GetUsage().GetCpu(); cpu >= 0 && o.Heartbeat.GetUsage() != nil {
			busy[in.Role] = append(busy[in.Role], cpu)
		}
		if in.Role == pb.Role_ROLE_BROKER && in.HttpAddr != "" {
			if t, err := rp.scrapeTotals(ctx, in.HttpAddr); err == nil {
				totals[in.Id] = t
			}
		}
	}
	s.ServerCPU, s.BrokerCPU = mean(busy[pb.Role_ROLE_SERVER]), mean(busy[pb.Role_ROLE_BROKER])
	s.setQueryRates(rp.activity.brokers, totals, seconds)
	rp.activity.brokers, rp.activity.read, rp.activity.at = totals, read, now
	return s
}

// mean returns -1 for an empty slice.
func mean(values []float64) float64 {
	if len(values) == 0 {
		return -1
	}
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// queryTotals holds a broker's cumulative query counters.
type queryTotals struct {
	seconds float64 // total duration of all queries
	failed  float64
	// buckets is a cumulative latency histogram, ordered by upper bound in seconds.
	buckets []timeBucket
}

type timeBucket struct{ le, count float64 }

// scrapeTotals scrapes a broker's metrics endpoint.
func (rp *Reporter) scrapeTotals(ctx context.Context, addr string) (queryTotals, error) {
	ctx, cancel := context.WithTimeout(ctx, activityPeriod/2)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics?role=broker", nil)
	if err != nil {
		return queryTotals{}, err
	}
	req.Header.Set("Authorization", "Bearer "+rp.Secret)
	res, err := rp.Proxy.HTTP.Do(req)
	if err != nil {
		return queryTotals{}, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return queryTotals{}, api.Errorf(res.StatusCode, "%s", res.Status)
	}
	return readTotals(res.Body)
}

// readTotals finds a broker's query metrics in Prometheus's text format.
func readTotals(r io.Reader) (t queryTotals, err error) {
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), "} ")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			continue
		}
		if result, ok := strings.CutPrefix(name, `alluvium_broker_queries_total{result="`); ok && result != `ok"` {
			t.failed += value
		}
		if name == `alluvium_broker_query_phase_seconds_sum{phase="total"` {
			t.seconds = value
		}
		if le, ok := strings.CutPrefix(name, `alluvium_broker_query_phase_seconds_bucket{phase="total",le="`); ok {
			if limit, err := strconv.ParseFloat(strings.TrimSuffix(le, `"`), 64); err == nil {
				t.buckets = append(t.buckets, timeBucket{limit, value})
			}
		}
	}
	return t, lines.Err()
}

// since returns the increase over old. After a counter reset it returns t unchanged.
func (t queryTotals) since(old queryTotals) queryTotals {
	n := len(t.buckets)
	if n == 0 || n != len(old.buckets) || t.buckets[n-1].count < old.buckets[n-1].count {
		return t
	}
	out := queryTotals{seconds: t.seconds - old.seconds, failed: t.failed - old.failed, buckets: slices.Clone(t.buckets)}
	for i := range out.buckets {
		out.buckets[i].count -= old.buckets[i].count
	}
	return out
}

// setQueryRates computes rates and latencies between two scrapes. It skips brokers without a previous
// scrape, whose counters may cover days.
func (s *ActivitySample) setQueryRates(before, now map[string]queryTotals, seconds float64) {
	var sum queryTotals
	for id, t := range now {
		old, known := before[id]
		if !known {
			continue
		}
		of := t.since(old)
		sum.seconds += of.seconds
		sum.failed += of.failed
		if sum.buckets == nil {
			sum.buckets = make([]timeBucket, len(of.buckets))
		}
		for i := range min(len(sum.buckets), len(of.buckets)) { // all brokers use the same bounds
			sum.buckets[i].le = of.buckets[i].le
			sum.buckets[i].count += of.buckets[i].count
		}
	}
	if len(sum.buckets) == 0 || seconds <= 0 {
		return
	}
	s.Queries, s.Failed = sum.buckets[len(sum.buckets)-1].count/seconds, sum.failed/seconds
	s.P50, s.P99 = sum.quantile(0.5), sum.quantile(0.99)
}

// quantile estimates a latency quantile in milliseconds by linear interpolation within a bucket. It
// returns -1 for an empty histogram.
func (t queryTotals) quantile(q float64) float64 {
	all := t.buckets[len(t.buckets)-1].count
	if all <= 0 {
		return -1
	}
	low, below := 0.0, 0.0
	for _, b := range t.buckets {
		if b.count >= q*all && b.count > below {
			if math.IsInf(b.le, 1) {
				return 1000 * low
			}
			return 1000 * (low + min((b.le-low)*(q*all-below)/(b.count-below), t.maxExcess()))
		}
		low, below = b.le, b.count
	}
	return 1000 * low
}

// maxExcess returns the most, in seconds, by which any query can exceed the lower bound of its
// bucket, given the total duration. Interpolation alone is poor for few queries: it puts the p99 of
// one 8 s query at 13 s, the upper bound of its bucket.
func (t queryTotals) maxExcess() float64 {
	excess := t.seconds
	for i := 1; i < len(t.buckets); i++ {
		excess -= t.buckets[i-1].le * (t.buckets[i].count - t.buckets[i-1].count)
	}
	if excess <= 0 { // the metrics lack the sum of query durations, so there is no bound
		return math.Inf(1)
	}
	return excess
}
