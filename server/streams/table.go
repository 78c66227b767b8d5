// Package streams reads the streams of tables. A Stream holds the connection and discovers partitions. A
// Reader fetches the records of one partition, retries, applies the rate limit, and hands the records to
// a Sink: a consuming segment (package consume) or committed blocks (package feed). A Progress reports
// how far the sink has come.
package streams

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/server/instance"
)

// Config configures the reading of streams. The fields are described in server.Config.
type Config struct {
	OpenSource        OpenSource
	DiscoveryInterval time.Duration
	StuckAfter        time.Duration
	// Scheduler shares the CPUs between readers that are catching up and long-running queries.
	Scheduler *resource.CPUScheduler
}

// Table is the ingestion state that a table's consumers and its feeder share. It is safe for
// concurrent use.
type Table struct {
	Config
	// Ctx is canceled when the table is dropped or the server closes.
	Ctx context.Context
	// BacklogCPU is the CPU time that the table has spent catching up on its stream. The CPU scheduler
	// uses it to prioritize work.
	BacklogCPU resource.CPUUsage
	Fields     FieldUsage

	env        *instance.Env
	definition atomic.Pointer[schema.Table]
	trackers   sync.Map // *StalenessTracker by partition ID
	// transformTime is shared by all partitions.
	transformTime timebudget.Budgets
}

// NewTable returns the state of a table that is ingested until ctx is canceled.
func NewTable(ctx context.Context, env *instance.Env, def *schema.Table, cfg Config) *Table {
	t := &Table{Config: cfg, Ctx: ctx, env: env}
	t.BacklogCPU.Scheduler, t.BacklogCPU.Done, t.BacklogCPU.Backlog = cfg.Scheduler, ctx.Done(), true
	t.definition.Store(def)
	return t
}

// Def returns the latest definition of the table.
func (t *Table) Def() *schema.Table { return t.definition.Load() }

// SetDef replaces the definition of the table.
func (t *Table) SetDef(def *schema.Table) { t.definition.Store(def) }

// subscribedAt returns when the table got its current topic and start position, or zero if that is unknown.
// Other changes of the table, such as new columns or credentials, do not count.
func (t *Table) subscribedAt() (at time.Time) {
	def := t.Def()
	table, stream := t.env.View.State().Tables[def.ID], def.Config.Stream
	if table == nil || stream == nil {
		return at
	}
	for _, version := range slices.Backward(slices.Sorted(maps.Keys(table.Versions))) {
		if version > def.Version {
			continue
		}
		if version < def.Version && !hasSubscription(table.Versions[version], stream) {
			break
		}
		at = time.UnixMicro(table.Versions[version].TimeMicros)
	}
	return at
}

func hasSubscription(v *pb.TableVersion, stream *schema.StreamConfig) bool {
	cfg, _, _, _, _ := pinotconf.ParsePartialPinotTable(v.ConfigJson) // the config lacks its secrets
	return cfg != nil && stream.SameSubscription(cfg.Stream)
}

// OpenSource opens the stream of a table.
type OpenSource func(ctx context.Context, cfg *schema.StreamConfig, onRetry ingest.RetryFunc) (ingest.Source, []string, error)

// SwitchDelay is how long a source must keep reporting a different stream ID before ingestion
// switches to it. Stale Kafka brokers can report a deleted topic for a while. Package feed always
// waits, but package consume waits only if the table has consumed that stream before.
const SwitchDelay = 30 * time.Second

// GapRecheck is how often a partition that stopped at a gap retries.
const GapRecheck = 10 * time.Second

// OpenStream opens a new connection to the external stream in def. An S3 source records the files
// that it has listed in a ledger, which its offsets refer to. A table's branches share that ledger,
// because they start from the table's offsets.
func (t *Table) OpenStream(ctx context.Context, def *schema.Table, onRetry ingest.RetryFunc) (ingest.Source, error) {
	if def.Config.Stream.Kind == "s3" {
		table := t.env.View.State().Tables[def.ID]
		if table == nil {
			return nil, instance.ErrNoTable
		}
		ctx = bucket.WithLedger(ctx, t.env.DeepStore, clusterstate.LedgerPrefix+table.Lineage()+"/")
	}
	src, warnings, err := t.OpenSource(ctx, def.Config.Stream, onRetry)
	for _, w := range warnings {
		t.env.Log.Info("stream configuration warning", "table", def.Name, "warning", w)
	}
	return src, err
}
