package pinotfn

import (
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// UnsupportedGroup is a group of Pinot functions and aggregations that Alluvium does not support.
type UnsupportedGroup struct {
	Names string // separated by spaces
	Why   string // the error hint
}

// Unsupported lists the unsupported functions. The compatibility page is generated from it.
var Unsupported = []UnsupportedGroup{
	{"inSubquery inPartitionedSubquery", "Use x IN (SELECT …) instead."},
	{"groovy", "Groovy scripts cannot be run. Write the expression in SQL instead."},
	{"brokerId cid endTime queryEngine reqId stageId startTime workerId avgReduce scalar sleep fourthMoment timeSeriesAggregate timeSeriesBucket clpEncodedVarsMatch",
		"This function is internal to Pinot's query engine."},
}

var unsupportedHints = sync.OnceValue(func() map[string]string {
	m := map[string]string{}
	for _, r := range Unsupported {
		for name := range strings.FieldsSeq(r.Names) {
			m[fn.PinotName(name)] = r.Why
		}
	}
	return m
})

// CheckSupported returns an error with SQLSTATE 0A000 if name is listed in Unsupported.
func CheckSupported(name string) error {
	if why, refused := unsupportedHints()[fn.PinotName(name)]; refused {
		return sqlerr.Unsupported("function "+name).WithHint("%s", why)
	}
	return nil
}
