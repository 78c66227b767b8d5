package obs

import (
	"errors"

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
