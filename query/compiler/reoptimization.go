package compiler

import (
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// bindSettings holds the session settings that determine what a statement's text means.
type bindSettings struct {
	searchPath   string
	zone         string
	styles       pgtype.Styles
	dialect      fn.Dialect
	defaultLimit int64
	pinot        plan.PinotRules
}

// CanReplace reports whether q computes the same result as old. Both must be plans of one statement
// under one catalog version.
func (q *Query) CanReplace(old *Query) bool {
	return q.settings == old.settings && q.Hides == old.Hides && slices.Equal(q.ParamTypes, old.ParamTypes)
}

// restartState records the tables whose filters passed far more rows than estimated and forced an
// execution to restart. The next plan for the statement inherits this feedback.
type restartState struct {
	distrusted []uint32 // IDs of the tables whose filters the plan assumes to be unselective
	// cause is the ID of a table, not yet in distrusted, whose filter has forced an execution of
	// this plan to restart. It is 0 if there is none.
	cause atomic.Uint32
}

func newRestartState(of plan.StatisticsOf, tables costmodel.TableSizes) *restartState {
	s := &restartState{}
	for id := range tables {
		if costmodel.DistrustsFilters(of, id) {
			s.distrusted = append(s.distrusted, id)
		}
	}
	return s
}

// RecordRestart records that an execution of a Restartable query was abandoned because the filter
// on the given table passed far more rows than estimated. Stale then returns true, so that the
// statement is re-planned. RecordRestart has no effect on a query with parameters, whose plan may
// suit other parameter values.
func (q *Query) RecordRestart(table uint32) {
	if len(q.ParamTypes) == 0 && !slices.Contains(q.restart.distrusted, table) {
		q.restart.cause.Store(table)
	}
}

// WithFeedback adjusts the statistics for re-planning q, so that filters that have caused restarts
// are assumed to be unselective. q may be nil.
func (q *Query) WithFeedback(of plan.StatisticsOf) plan.StatisticsOf {
	if q == nil || q.restart == nil {
		return of
	}
	for _, id := range q.restart.distrusted {
		of = costmodel.WithMinRows(of, id, 0)
	}
	if id := q.restart.cause.Load(); id != 0 {
		of = costmodel.WithMinRows(of, id, 0)
	}
	return of
}
