package fn

import (
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// PinotRefusal is a group of Pinot's functions and aggregations that do not exist here.
type PinotRefusal struct {
	Names string // with spaces between them
	Why   string // and what to do instead
}

// PinotRefusals are all of them.
var PinotRefusals = []PinotRefusal{
	{"inSubquery inPartitionedSubquery", "Use x IN (SELECT …) instead."},
	{"groovy", "Groovy scripts cannot be run. Write the expression in SQL instead."},
	{"brokerId cid endTime queryEngine reqId stageId startTime workerId avgReduce scalar sleep fourthMoment timeSeriesAggregate timeSeriesBucket clpEncodedVarsMatch",
		"This function is internal to Pinot's query engine."},
}

var pinotRefused = sync.OnceValue(func() map[string]string {
	m := map[string]string{}
	for _, r := range PinotRefusals {
		for name := range strings.FieldsSeq(r.Names) {
			m[PinotName(name)] = r.Why
		}
	}
	return m
})

// PinotRefuses returns the error for a function of PinotRefusals, nil for another name.
func PinotRefuses(name string) error {
	if why, refused := pinotRefused()[PinotName(name)]; refused {
		return sqlerr.Unsupported("function "+name).WithHint("%s", why)
	}
	return nil
}
