package executor

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/inspect"
)

// checkStatistics implements plan.SettingCheckStatistics. A segment that fails is not quarantined: its
// checksums are valid, so its other copies have the same footer.
func checkStatistics(ctx context.Context, f *plan.Fragment, segs []segment.Segment) error {
	if f.Settings[plan.SettingCheckStatistics] == "" {
		return nil
	}
	for _, seg := range segs {
		if seg.Metadata().Consuming {
			continue
		}
		if err := inspect.CheckStatistics(ctx, seg); errors.Is(err, inspect.ErrStatistics) {
			return sqlerr.New(plan.FalseStatistics, "segment %s: %w", seg.Metadata().Name, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
