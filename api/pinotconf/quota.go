package pinotconf

import (
	"math"
	"strconv"
	"strings"
)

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
