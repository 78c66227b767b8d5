package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/query/plan"
)

// optionError is an invalid or unsupported query option.
type optionError struct{ text string }

func (e *optionError) Error() string { return e.text }

// optionSettings maps Pinot's query options, in lower case, to session settings.
var optionSettings = map[string]string{
	"timeoutms":              "statement_timeout",
	"skipunavailableservers": "allow_partial",
	"ignoremissingsegments":  "allow_partial",
	"allowpartial":           "allow_partial",
	"applicationname":        "application_name",
	"timezone":               "timezone",
	"dialect":                "dialect",
	"max_staleness":          "max_staleness",
	"memory_limit":           "memory_limit",
	"float_sum":              "float_sum",
	"result_cache":           "result_cache",
	"shared_work":            "shared_work",
	"snapshot":               "snapshot",
	"system_time":            "system_time",
	"valid_time":             "valid_time",
	"usestartree":            "star_tree",
	"vectorefsearch":         "vector_ef_search",
	"vector_index":           "vector_index",
	"star_tree":              "star_tree",
}

// optionIgnored lists the Pinot query options that cannot affect a result in Alluvium. They tune
// Pinot's engine, request behavior that is always on, or set truncation limits, although Alluvium
// never truncates results. Using such an option adds a warning.
var optionIgnored = strings.Fields(strings.ToLower(`
	accurateGroupByWithoutOrderBy allowReverseOrder AndScanReordering chunkSizeExtractFinalResult collectGCStats
	enableMaterializedViewRewrite errorOnNumGroupsLimit excludeVirtualColumns explainAskingServers explainPlanVerbose
	extraPassiveTimeoutMs groupByMode groupTrimThreshold inferInvalidSegmentPartition inferPartitionHint
	inferRealtimeSegmentPartition inPredicateLookupAlgorithm inPredicatePreSorted inPredicatePruningThreshold
	invertedIndexDistinctCostRatio isSecondaryWorkload joinOverflowMode liteModeImplicitLeafStageLimit
	liteModeLeafStageFanOutAdjustedLimit liteModeLeafStageLimit materializedViewRewrite maxExecutionThreads
	maxExecutionTimeMsInDistinct maxInitialResultHolderCapacity maxQueryResponseSizeBytes maxRowsInDistinct maxRowsInJoin
	maxRowsInWindow maxRowsWithoutChangeInDistinct maxServerResponseSizeBytes maxStreamingPendingBlocks
	minBrokerGroupTrimSize minInitialIndexedTableCapacity minSegmentGroupTrimSize minServerGroupTrimSize
	mseMaxInitialResultHolderCapacity mseMinGroupTrimSize multiStageLeafLimit numGroupsLimit numGroupsWarningLimit
	numReplicaGroupsToQuery numThreadsExtractFinalResult optimizeMaxInitialResultHolderCapacity orderedPreferredPools
	preserveType queryHash regexDictSizeThreshold responseFormat routingOptions runInBroker scanStarTreeNodes
	serverReturnFinalResult serverReturnFinalResultKeyUnpartitioned skipIndexes skipPlannerRules skipUpsertView
	sortAggregateLimitThreshold sortAggregateSingleThreadedNumSegmentsThreshold sortExchangeCopyThreshold sqlQueryMode
	stageParallelism streamingGroupByFlushThreshold streamStats trace traceRuleProductions unnestColumnPruning
	upsertViewFreshnessMs useBrokerPruning useFixedReplica useIndexBasedDistinctOperator useLeafServerForIntermediateStage
	useLiteMode useMSEToFillEmptyResponseSchema usePhysicalOptimizer usePlannerRules useScanReorderOpt useSpools
	vectorExactRerank vectorMaxCandidates vectorNprobe vectorUseBoundedQueue vectorUseRelativeDistance
	windowOverflowMode workloadName`))

// optionRejected lists the unsupported Pinot query options that would change the result, each with
// a hint for the error message. Only the value false is accepted.
var optionRejected = map[string]string{
	"skipupsert":                          "rows superseded by an upsert cannot be read",
	"skipupsertdelete":                    "rows that mark a key as deleted cannot be read",
	"filteredaggregationsskipemptygroups": "add the aggregation filters to the WHERE clause, combined with OR",
	"autorewriteaggregationtype":          "use MINLONG, MAXLONG, SUMLONG, MINSTRING or MAXSTRING",
	"jsonindexdistinctskipmissingpath":    "add an IS NOT NULL predicate on the value",
	"enablemulticlusterrouting":           "a broker can query only one cluster",
	"sampler":                             "use TABLESAMPLE after the table name",
	"vectordistancethreshold":             "filter on the distance in the WHERE clause",
	"dropresults":                         "use EXPLAIN ANALYZE to run a query without returning its rows",
}

// optionClientID is the query option that carries the client's own query ID, which the response
// echoes.
const optionClientID = "clientqueryid"

// requestOptions holds the query options that are not session settings.
type requestOptions struct {
	clientID *string
	// warnings tells the client which of its options were ignored.
	warnings     []string
	warningBytes int // see maxWarningBytes
	rules        plan.PinotRules
	// cursor is true if the result must be stored for paging. pageRows is the size of the first
	// page; if it is 0, the URL parameter applies.
	cursor   bool
	pageRows int64
	// postgres is true if queryOptions select PostgreSQL's dialect. Errors then set the HTTP status.
	postgres bool
}

// defaultOptions returns the options implied by the URL. /query is the path of Pinot's multi-stage
// engine.
func defaultOptions(r *http.Request) requestOptions {
	return requestOptions{rules: plan.PinotRules{Defaults: true, Multistage: r.URL.Path == "/query"}, cursor: wantsCursor(r)}
}

// maxOptionsBytes limits queryOptions, which take many times their size once they are parsed.
const maxOptionsBytes = 64 << 10

// parseOptions reads queryOptions: "k=v;k=v" or a JSON object.
func parseOptions(raw json.RawMessage) (map[string]string, error) {
	if len(raw) > maxOptionsBytes {
		return nil, &optionError{fmt.Sprintf("queryOptions is longer than %d bytes", maxOptionsBytes)}
	}
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil
	}
	if plain, end := plainText(raw, 0); plain != nil && end == len(raw) {
		return splitOptions(string(plain[1 : len(plain)-1]))
	}
	var text string
	if err := json.Unmarshal(raw, &text); err == nil {
		return splitOptions(text)
	}
	var obj map[string]json.RawMessage
	if err := json.Unmarshal(raw, &obj); err != nil {
		return nil, &optionError{"queryOptions must be a string or an object"}
	}
	out := make(map[string]string, len(obj))
	for k, v := range obj {
		value, err := scalarText(v)
		if err != nil {
			return nil, &optionError{fmt.Sprintf("query option %q must be a string, a number or a Boolean", k)}
		}
		out[k] = value
	}
	return out, nil
}

// scalarText returns a JSON scalar as it would be written in "k=v".
func scalarText(v json.RawMessage) (string, error) {
	switch v[0] {
	case '"':
		var s string
		err := json.Unmarshal(v, &s)
		return s, err
	case '{', '[', 'n':
		return "", errors.ErrUnsupported
	}
	return string(v), nil
}

func splitOptions(text string) (map[string]string, error) {
	out := map[string]string{}
	for _, part := range strings.Split(text, ";") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		k, v, ok := strings.Cut(part, "=")
		if !ok {
			return nil, &optionError{fmt.Sprintf("query option %q has no value", part)}
		}
		out[strings.TrimSpace(k)] = strings.TrimSpace(v)
	}
	return out, nil
}

func selectsPostgres(opts map[string]string) bool {
	for name, value := range opts {
		if strings.EqualFold(name, "dialect") && strings.EqualFold(value, "postgres") {
			return true
		}
	}
	return false
}

// apply turns options into settings of the session.
func (o *requestOptions) apply(s *session.Session, opts map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(opts)) {
		low := strings.ToLower(k)
		switch name, ok := optionSettings[low]; {
		case ok:
			if err := s.SetSetting(name, opts[k]); err != nil {
				return err
			}
		case low == optionClientID:
			id := opts[k]
			o.clientID = &id
			s.SetClientQueryID(id)
		case low == "database":
			if err := checkDatabase(opts[k]); err != nil {
				return err
			}
		case low == "cursornumrows":
			var err error
			if o.pageRows, err = strconv.ParseInt(opts[k], 10, 64); err != nil || o.pageRows < 0 {
				return &optionError{fmt.Sprintf("query option %q must be a non-negative integer", k)}
			}
		case low == "enablenullhandling" || low == "usemultistageengine" || low == "getcursor":
			on, err := strconv.ParseBool(strings.ToLower(opts[k]))
			switch {
			case err != nil:
				return &optionError{fmt.Sprintf("query option %q must be true or false", k)}
			case low == "enablenullhandling":
				o.rules.Defaults = !on
			case low == "getcursor":
				o.cursor = o.cursor || on
			default:
				o.rules.Multistage = on
			}
		case slices.Contains(optionIgnored, low):
			o.warn("query option %s has no effect", k)
		case optionRejected[low] != "":
			if !strings.EqualFold(opts[k], "false") {
				return &optionError{fmt.Sprintf("query option %q is not supported: %s", k, optionRejected[low])}
			}
		default:
			return &optionError{fmt.Sprintf("query option %q is not supported", k)}
		}
	}
	return nil
}

// checkDatabase rejects Pinot databases other than "default". Ignoring the name could query the
// wrong table.
func checkDatabase(name string) error {
	if name != "" && name != "default" {
		return &optionError{fmt.Sprintf(`database %q does not exist; all tables are in database "default"`, name)}
	}
	return nil
}

// maxWarningBytes limits the warnings of a request, which are not charged. A short statement can have a notice for
// each table, and a request can have any number of statements.
const maxWarningBytes = 64 << 10

func (o *requestOptions) warn(format string, args ...any) {
	if o.warningBytes > maxWarningBytes {
		return
	}
	text := fmt.Sprintf(format, args...)
	if o.warningBytes += len(text); o.warningBytes > maxWarningBytes {
		text = "further warnings were omitted"
	}
	o.warnings = append(o.warnings, text)
}
