package streams

import "time"

// alignedWait returns the time from now to a multiple of period, between half a period and one and
// a half periods away. The periodic work of all tables then shares one wakeup of the process, which
// costs more than the work of an idle table.
func alignedWait(now time.Time, period time.Duration) time.Duration {
	return period + (now.Sub(alignmentOrigin).Round(period) - now.Sub(alignmentOrigin))
}

// alignmentOrigin differs between servers, so that they do not all poll a stream at the same time.
var alignmentOrigin = time.Now()
