package kinesis

import (
	"cmp"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
)

// price holds the AWS rates for reading a stream, in US dollars.
type price struct{ polledGB, pushedGB, shardHour float64 }

// prices are the AWS list prices for us-east-1. Polling a provisioned stream costs nothing extra.
var prices = map[types.StreamMode]price{
	types.StreamModeProvisioned: {pushedGB: 0.013, shardHour: 0.015},
	types.StreamModeOnDemand:    {polledGB: 0.04, pushedGB: 0.05},
}

const gigabyte = 1 << 30

// meter accumulates a stream's usage. It prices each read as it happens, because the billing mode
// can change.
type meter struct {
	since time.Time

	mu   sync.Mutex
	mode types.StreamMode
	sum  ingest.Usage
}

func (m *meter) price() price { return prices[cmp.Or(m.mode, types.StreamModeProvisioned)] }

func (m *meter) billed(mode types.StreamMode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mode = mode
}

func (m *meter) called(throttled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.Calls++
	if throttled {
		m.sum.Throttled++
	}
}

func (m *meter) polled(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.PolledBytes += bytes
	m.sum.Dollars += float64(bytes) / gigabyte * m.price().polledGB
}

// pushed adds the usage and cost of one enhanced fan-out event. held is the time since the previous
// event, because AWS bills a subscription by the hour as well as by the byte.
func (m *meter) pushed(bytes int64, held time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sum.PushedBytes += bytes
	m.sum.ShardHours += held.Hours()
	m.sum.Dollars += float64(bytes)/gigabyte*m.price().pushedGB + held.Hours()*m.price().shardHour
}

func (m *meter) read() ingest.Usage {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.sum
	u.Since, u.Billing = m.since, string(m.mode)
	return u
}
