package expiry

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// In a FORWARD table, an event stays valid until the key's next event. A legal hold on a valid-time
// range must therefore also retain events that start before the range.
func TestValidTimeHold(t *testing.T) {
	from, to := int64(10), int64(20)
	for forward, want := range map[bool]temporal.Span{false: {From: from, To: to}, true: {From: temporal.Always.From, To: to}} {
		def := &schema.Table{Config: &schema.TableConfig{Temporal: &schema.Temporal{Forward: forward}}}
		r := temporal.RetainedRange{Valid: temporal.Always}
		if err := restrictToHold(t.Context(), &r, &clusterview.Table{Def: def},
			&clusterstate.Hold{ValidFrom: &from, ValidTo: &to}, nil); err != nil || r.Valid != want {
			t.Errorf("forward %v: it keeps what begins in %v, want %v: %v", forward, r.Valid, want, err)
		}
	}
}
