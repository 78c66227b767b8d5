package server

import (
	"context"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// streamTable is the ingestion state that a table's consumers and its feeder share. It is safe for
// concurrent use.
type streamTable struct {
	// ctx is canceled when the table is dropped or the server closes.
	ctx context.Context
	// effort is the CPU time spent on backlogs, by which the scheduler ranks tables.
	effort resource.Effort
	fields fieldUsage
	lag    lagProbe

	env        *serverEnv
	connect    OpenSource
	definition atomic.Pointer[schema.Table]
}

// newStreamTable returns the state of a table that is ingested until ctx is canceled.
func newStreamTable(ctx context.Context, env *serverEnv, def *schema.Table, open OpenSource, scheduler *resource.Turns) *streamTable {
	t := &streamTable{ctx: ctx, env: env, connect: open}
	t.effort.Turns, t.effort.Done, t.effort.Backlog = scheduler, ctx.Done(), true
	t.definition.Store(def)
	return t
}

// Def returns the latest definition of the table.
func (t *streamTable) Def() *schema.Table { return t.definition.Load() }

// setDef replaces the definition of the table.
func (t *streamTable) setDef(def *schema.Table) { t.definition.Store(def) }
