package obs

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// RejectedRecords returns the counter of rejected records, with the labels table and partition. Servers
// count the records of streams, brokers those of HTTP requests, and controllers those of file loads.
// Roles that share reg share the counter. reg may be nil.
func RejectedRecords(reg prometheus.Registerer) *prometheus.CounterVec {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "alluvium_records_rejected_total",
		Help: "Total number of records rejected by ingestion. The partition is the number of a stream partition, or http or file.",
	}, []string{"table", "partition"})
	if reg == nil {
		return counter
	}
	err := reg.Register(counter)
	if shared, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		return shared.ExistingCollector.(*prometheus.CounterVec)
	} else if err != nil {
		panic(err)
	}
	return counter
}

// RejectionCounter counts in the series of RejectedRecords that have one partition label. It is safe for concurrent use.
type RejectionCounter struct {
	series    *prometheus.CounterVec
	partition string

	mu     sync.Mutex        // guards tables
	tables map[string]uint32 // the IDs of the tables that have a series, by name
}

// NewRejectionCounter returns the counter for a partition label. reg may be nil.
func NewRejectionCounter(reg prometheus.Registerer, partition string) *RejectionCounter {
	return &RejectionCounter{series: RejectedRecords(reg), partition: partition, tables: map[string]uint32{}}
}

// Add counts rejected records of a table.
func (c *RejectionCounter) Add(tableID uint32, name string, records float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables[name] = tableID
	c.series.WithLabelValues(name, c.partition).Add(records)
}

// Prune deletes the series of the tables that were dropped or renamed.
func (c *RejectionCounter) Prune(exists func(tableID uint32, name string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, id := range c.tables {
		if !exists(id, name) {
			delete(c.tables, name)
			c.series.DeleteLabelValues(name, c.partition)
		}
	}
}
