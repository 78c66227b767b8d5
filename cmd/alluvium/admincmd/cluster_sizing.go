package admincmd

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/internal/plural"
)

// Benchmark results on which the sizing estimate is based. docs/operations/sizing.md lists them
// with the commands that measure them, and a test compares that page with these values.
const (
	// Rows ingested from Kafka per CPU second, and the size of their records in bytes.
	ingestedRows, demoRecordBytes = 1_212_121, 180
	// Rows of the denormalized benchmark table built into indexed segments per CPU second.
	builtRows = 769_000
	// Rows in the denormalized Star Schema Benchmark table on which queries were measured.
	measuredRows = 12_000_000
)

// queryKinds gives the CPU time of each kind of query over measuredRows rows, in milliseconds.
var queryKinds = map[string]struct {
	what  string
	ms    float64
	grows bool // the time is proportional to the number of rows scanned
}{
	"lookup":    {"d01: indexed lookup of one key", 0.176, false},
	"dashboard": {"d03: daily totals", 1.49, true},
	"heavy":     {"d02: top 10 customers", 37, true},
}

// These values are assumptions, not measurements.
const (
	diskFill      = 0.7   // target disk utilization; leaves headroom for merges and rebalancing
	brokerQueryMs = 0.176 // upper bound: attributes a lookup query's entire CPU time to the broker
	memoryPerCore = 4     // GB of server memory per CPU core
)

// Properties of the cluster that determine its segments and its S3 requests.
const (
	segmentRows, segmentBytes = 5_000_000, 200 << 20 // a segment is sealed at the first of these limits
	partBytes                 = 16 << 20             // of a multipart upload
	keyBytes                  = 23                   // in the primary-key index of an upsert table
	day, month                = 24 * 3600, 30 * day  // in seconds
)

// keyMemoryShare is the part of a server's memory that keys can use: three quarters of the default --max-consuming-bytes.
const keyMemoryShare = 0.75 / 8

// Prices of S3 Standard in us-east-1, in dollars. A LIST costs as much as a PUT, and a HEAD as much as a GET.
const pricePerGB, pricePerMillionPuts, pricePerMillionGets = 0.023, 5, 0.4

// workload holds the flags of alluvium size.
type workload struct {
	rows, recordBytes, storedBytes float64
	retention                      string
	queries, queryMs               float64
	kind, covers                   string
	replicas, partitions           int
	keys, writes                   float64
	cores, diskGB, busy            float64
}

func newSize() *cobra.Command {
	w := &workload{}
	cmd := &cobra.Command{
		Use: "size", Short: "Estimate the servers, brokers and disks that a workload needs, and its S3 bill", Args: cobra.NoArgs,
		Long: `Estimate the size of a cluster from benchmark results, and show the calculation.

Your data and queries will differ from the benchmarks. Once a small cluster runs your workload,
take --stored-bytes from system.tables and --query-ms from system.usage.`,
		Example: "  alluvium size --rows-per-second 28000 --record-bytes 1200 --retention 30d --queries-per-second 200",
		RunE:    func(cmd *cobra.Command, _ []string) error { return w.size(cmd.OutOrStdout()) },
	}
	f := cmd.Flags()
	f.Float64Var(&w.rows, "rows-per-second", 0, "ingestion rate in rows per second")
	f.Float64Var(&w.recordBytes, "record-bytes", demoRecordBytes, "size of a stream record in bytes")
	f.Float64Var(&w.storedBytes, "stored-bytes", 0, "size of a stored row in bytes (default: 1/4 of --record-bytes)")
	f.StringVar(&w.retention, "retention", "30d", "retention period, such as 36h or 90d")
	f.Float64Var(&w.queries, "queries-per-second", 0, "query rate")
	f.StringVar(&w.kind, "query-kind", "dashboard", "type of query: lookup, dashboard or heavy")
	f.StringVar(&w.covers, "query-covers", "1h", "time range that a typical query scans")
	f.Float64Var(&w.queryMs, "query-ms", 0, "CPU time per query in milliseconds; overrides --query-kind and --query-covers")
	f.IntVar(&w.replicas, "replicas", 2, "number of replicas of each segment")
	f.IntVar(&w.partitions, "partitions", 1, "number of stream partitions and buckets of all tables")
	f.Float64Var(&w.keys, "keys", 0, "number of distinct primary keys in upsert and dedup tables")
	f.Float64Var(&w.writes, "writes-per-second", 0, "rate of commits by SQL, HTTP ingestion and transactional streams")
	f.Float64Var(&w.cores, "server-cores", 8, "CPU cores per server")
	f.Float64Var(&w.diskGB, "server-disk-gb", 1000, "disk size per server in GB")
	f.Float64Var(&w.busy, "busy", 0.7, "target CPU utilization, from 0 to 1")
	return cmd
}

// parseSeconds parses a positive duration. It accepts the suffix d for days.
func parseSeconds(flag, text string) (seconds float64, err error) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		seconds, err = strconv.ParseFloat(days, 64)
		seconds *= 24 * 3600
	} else {
		var d time.Duration
		d, err = time.ParseDuration(text)
		seconds = d.Seconds()
	}
	if err != nil || !positive(seconds) {
		return 0, fmt.Errorf("--%s: %q is not a duration such as 36h or 90d", flag, text)
	}
	return seconds, nil
}

func positive(v float64) bool { return v > 0 && !math.IsInf(v, 0) }

func (w *workload) check() error {
	var errs []error
	must := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New(text))
		}
	}
	must(positive(w.rows), "--rows-per-second is required and must be greater than 0")
	must(positive(w.recordBytes) && positive(w.cores) && positive(w.diskGB) && w.replicas > 0 && w.partitions > 0,
		"--record-bytes, --server-cores, --server-disk-gb, --partitions and --replicas must be greater than 0")
	must(positive(1+w.keys+w.writes) && min(w.keys, w.writes) >= 0, "--keys and --writes-per-second must be finite and not negative")
	must(positive(1+w.storedBytes+w.queries+w.queryMs) && min(w.storedBytes, w.queries, w.queryMs) >= 0,
		"--stored-bytes, --queries-per-second and --query-ms must be finite and not negative")
	must(w.busy > 0 && w.busy <= 1, "--busy must be greater than 0 and at most 1")
	_, known := queryKinds[w.kind]
	must(known, "--query-kind must be lookup, dashboard or heavy")
	return errors.Join(errs...)
}

// worksheet prints the steps of a calculation as aligned rows.
type worksheet struct{ *tabwriter.Writer }

// step prints a result with its unit and formula, and returns the result. Each %s in formula stands
// for one of numbers.
func (ws worksheet) step(name string, result float64, unit, formula string, numbers ...float64) float64 {
	texts := make([]any, len(numbers))
	for i, n := range numbers {
		texts[i] = rounded(n)
	}
	fmt.Fprintf(ws, "  %s\t%s %s\t= %s\n", name, rounded(result), unit, fmt.Sprintf(formula, texts...))
	return result
}

// rounded formats a number below 100 with three significant digits, and a larger one as an integer
// with thousands separators.
func rounded(v float64) string {
	if v < 100 {
		v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64)
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func (w *workload) size(out io.Writer) error {
	retention, badRetention := parseSeconds("retention", w.retention)
	covers, badCovers := parseSeconds("query-covers", w.covers)
	if err := errors.Join(w.check(), badRetention, badCovers); err != nil {
		return err
	}
	ws, copies := worksheet{tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)}, float64(w.replicas)
	fmt.Fprintln(ws, "CPU")
	cores := w.totalCores(ws, min(covers, retention))
	fmt.Fprintln(ws, "Storage")
	deep, disks := w.storage(ws, retention)
	rows := w.rows * retention
	segments := ws.step("segments", math.Ceil(max(rows/segmentRows, deep*1e9/segmentBytes, float64(w.partitions)*retention/day)), "",
		"one per %s rows or %s MiB, and at least one per partition and day", segmentRows, segmentBytes>>20)
	fmt.Fprintln(ws, "Machines")
	byCores := ws.step("servers for CPU", math.Ceil(cores/w.cores), "", "%s cores / %s each, rounded up", cores, w.cores)
	byDisks := ws.step("servers for storage", math.Ceil(disks/w.diskGB), "", "%s GB / %s GB each, rounded up", disks, w.diskGB)
	servers := ws.step("servers", max(max(byCores, byDisks)+1, copies), "", "the larger count + 1 spare, at least %s for replication", copies)
	brokerCores := ws.step("cores per broker", max(math.Ceil(w.queries*brokerQueryMs/1000/w.busy), 2),
		"", "%s queries/s × %s ms / %s utilization, at least 2; either broker can carry the full load",
		w.queries, brokerQueryMs, w.busy)
	keyGB := w.keys * keyBytes * copies / servers / 1e9
	if w.keys > 0 {
		ws.step("key memory per server", keyGB, "GB", "%s keys × %s B × %s / %s servers", w.keys, keyBytes, copies, servers)
	}
	fmt.Fprintln(ws, "S3 per month")
	w.bill(ws, deep, retention, segments, servers)
	fmt.Fprintf(ws,
		"\n%s servers with %s cores, %s GB of memory and %s GB of disk; 2 brokers with %s cores; 3 controllers with 2 cores; %s GB in the deep store.\n",
		rounded(servers), rounded(w.cores), rounded(w.cores*memoryPerCore), rounded(w.diskGB), rounded(brokerCores), rounded(deep))
	if byDisks > byCores {
		fmt.Fprintln(ws, "Storage is the limit: larger disks (--server-disk-gb) would reduce the number of servers.")
	}
	if room := w.cores * memoryPerCore * keyMemoryShare; keyGB > room {
		fmt.Fprintf(ws, "The keys would spill to disk, because by default they can use %s GB of each server's memory. "+
			"Add servers or memory, or raise --max-consuming-bytes.\n", rounded(room))
	}
	return ws.Flush()
}

// totalCores returns the CPU cores needed across all servers. covers is the time range, in seconds,
// that a query scans.
func (w *workload) totalCores(ws worksheet, covers float64) float64 {
	wide := ws.step("record size factor", max(w.recordBytes/demoRecordBytes, 1), "×", "%s B / %s B in the benchmark, at least 1",
		w.recordBytes, demoRecordBytes)
	copies := float64(w.replicas)
	ingest := ws.step("ingestion", w.rows*wide*copies/ingestedRows, "cores",
		"%s rows/s × %s × %s "+plural.Form(w.replicas, "replica", "replicas")+" / %s rows/s per core",
		w.rows, wide, copies, ingestedRows)
	build := ws.step("building segments", w.rows*wide*copies/builtRows, "cores",
		"%s rows/s × %s × %s "+plural.Form(w.replicas, "replica", "replicas")+" / %s rows/s per core",
		w.rows, wide, copies, builtRows)
	ms, kind := w.queryMs, queryKinds[w.kind]
	switch {
	case ms > 0:
	case kind.grows:
		rows := ws.step("rows per query", w.rows*covers, "rows", "%s rows/s × %s s", w.rows, covers)
		ms = ws.step("CPU per query", max(kind.ms*rows/measuredRows, brokerQueryMs),
			"ms", "%s ms ("+kind.what+") × %s / %s rows, at least %s ms", kind.ms, rows, measuredRows, brokerQueryMs)
	default:
		ms = ws.step("CPU per query", kind.ms, "ms", kind.what)
	}
	queries := ws.step("queries", w.queries*ms/1000, "cores", "%s queries/s × %s ms", w.queries, ms)
	return ws.step("total", (ingest+build+queries)/w.busy, "cores", "(%s + %s + %s) / %s utilization", ingest, build, queries, w.busy)
}

// storage returns the size in GB of the deep store and of all server disks, for a retention period
// in seconds.
func (w *workload) storage(ws worksheet, retention float64) (deep, disks float64) {
	row, copies := w.storedBytes, float64(w.replicas)
	if row == 0 {
		row = ws.step("stored row size", w.recordBytes/4, "B", "%s B / 4 (estimate; override with --stored-bytes)", w.recordBytes)
	}
	deep = ws.step("deep store", w.rows*retention*row/1e9, "GB", "%s rows/s × %s s × %s B", w.rows, retention, row)
	return deep, ws.step("disks", deep*copies/diskFill,
		"GB", "%s GB × %s "+plural.Form(w.replicas, "replica", "replicas")+" / %s utilization", deep, copies, diskFill)
}

// bill prints the monthly cost of a deep store of that many GB. docs/operations/deep-store.md lists the
// requests.
func (w *workload) bill(ws worksheet, deep, retention, segments, servers float64) {
	cost := func(name string, puts, gets float64) float64 {
		return ws.step(name, (puts*pricePerMillionPuts+gets*pricePerMillionGets)/1e6, "USD", "%s PUT or LIST × %s + %s GET × %s per million",
			math.Ceil(puts), pricePerMillionPuts, math.Ceil(gets), pricePerMillionGets)
	}
	storage := ws.step("storage", deep*pricePerGB, "USD", "%s GB × %s", deep, pricePerGB)
	// Each partition seals at least four segments a day, and each seal is archived with about two journals.
	seals := max(segments/retention, 4*float64(w.partitions)/day)
	puts := 3*seals + deep*1e9/retention/partBytes + w.writes + min(w.writes, 0.5)
	ingestion := cost("ingestion", month*puts, month*w.writes*float64(w.replicas))
	lists := 2.0/15 + 2.0/120 + min(math.Ceil(segments/1000)/300, 1000.0/3600)
	housekeeping := cost("housekeeping", month*lists, month*(segments/(7*day)+servers/300))
	ws.step("total", storage+ingestion+housekeeping, "USD", "%s + %s + %s", storage, ingestion, housekeeping)
}
