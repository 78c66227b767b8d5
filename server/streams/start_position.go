package streams

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ParseStart parses the start position of a stream config.
func ParseStart(cfg *schema.StreamConfig) (ingest.Start, error) {
	switch cfg.Start {
	case "", "smallest", "earliest", "TRIM_HORIZON":
		return ingest.Start{Kind: ingest.StartEarliest}, nil
	case "largest", "latest", "LATEST":
		return ingest.Start{Kind: ingest.StartLatest}, nil
	}
	if off, ok := strings.CutPrefix(cfg.Start, "offset:"); ok {
		return ingest.Start{Kind: ingest.StartExplicit, Offset: off}, nil
	}
	if ms, err := strconv.ParseInt(cfg.Start, 10, 64); err == nil {
		return ingest.Start{Kind: ingest.StartTimestamp, Timestamp: ms}, nil
	}
	t, err := time.Parse(time.RFC3339Nano, cfg.Start)
	if err != nil {
		return ingest.Start{}, fmt.Errorf("stream start %q must be smallest, largest, offset:N, a timestamp or epoch milliseconds", cfg.Start)
	}
	return ingest.Start{Kind: ingest.StartTimestamp, Timestamp: t.UnixMilli()}, nil
}

// PartitionStart returns the start position of one partition. Explicit offsets can be given per
// partition, as in "0=17,1=5"; unlisted partitions start at their first record. A single offset for
// all partitions does not apply to child shards.
func PartitionStart(p ingest.Partition, start ingest.Start) ingest.Start {
	if start.Kind != ingest.StartExplicit {
		return start
	}
	if !byPartitions.MatchString(start.Offset) && len(p.Parents) == 0 {
		return start
	}
	for one := range strings.SplitSeq(start.Offset, ",") {
		if at, ok := strings.CutPrefix(one, strconv.FormatUint(uint64(p.ID), 10)+"="); ok {
			return ingest.Start{Kind: ingest.StartExplicit, Offset: at}
		}
	}
	return ingest.Start{Kind: ingest.StartEarliest}
}

var byPartitions = regexp.MustCompile(`^\d+=[^\s,]+(,\d+=[^\s,]+)*$`)

// CheckTimeout limits one-off requests to a stream, such as the check when a table is created.
const CheckTimeout = 6 * time.Second

// CheckSource makes the first requests that a consumer would: it lists the partitions and resolves
// the start offset of one.
func CheckSource(ctx context.Context, src ingest.Source, cfg *schema.StreamConfig) error {
	start, err := ParseStart(cfg)
	if err != nil {
		return err
	}
	parts, err := src.Partitions(ctx)
	if err != nil || len(parts) == 0 {
		return err
	}
	_, err = src.Resolve(ctx, parts[0].ID, PartitionStart(parts[0], start))
	return err
}
