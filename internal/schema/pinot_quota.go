package schema

import (
	"math"
	"strconv"
	"strings"
)

// Quota limits a table's resource usage. Zero means unlimited.
type Quota struct {
	// StorageBytes limits total segment size, excluding replication.
	StorageBytes int64 `json:",omitempty"`
	// QueriesPerSecond bounds the queries of all brokers together.
	QueriesPerSecond float64 `json:",omitempty"`
}

// readQuota reads Pinot's quota of a table.
func (r *tableReader) readQuota(o *object) {
	if o == nil {
		return
	}
	if v, ok := o.str("storage"); ok && v != "" {
		n, err := parseDataSize(v)
		if err != nil {
			o.fail("storage", "%v", err)
		}
		r.cfg.Quota.StorageBytes = n
	}
	if v, ok := o.str("maxQueriesPerSecond"); ok && v != "" {
		n, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
		if err != nil || n <= 0 || math.IsInf(n, 0) || math.IsNaN(n) {
			o.fail("maxQueriesPerSecond", "%q is not a valid number of queries per second", v)
		}
		r.cfg.Quota.QueriesPerSecond = n
	}
	o.reject("rateLimiterUnit", "rateLimiterDuration")
	o.done()
}
