package settings

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/audit"
)

func TestCheck(t *testing.T) {
	for _, tc := range []struct{ name, valid, invalid string }{
		{ReassignGrace, "30s", "-1s"},
		{Rebalance, "off", "no"},
		{RebalanceMoves, "0", "-1"},
		{ImplausibleTime, ImplausibleArrival, "drop"},
		{audit.SettingEvents, "none", "nonsense"},
		{TaskSwitch(schema.TaskMerge), "on", "yes"},
		{TaskSwitch(schema.TaskRetention), "off", "no"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if err := Check(tc.name, tc.valid); err != nil {
				t.Fatal(err)
			}
			if err := Check(tc.name, tc.invalid); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("got %v, want %v", err, api.ErrInvalid)
			}
		})
	}
	if err := Check("alluvium.unknown", "1"); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("got %v, want %v", err, api.ErrInvalid)
	}
}
