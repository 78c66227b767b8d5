package controller

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Clients cannot write the setting, so they could not post a list of settings that includes it.
func TestRecoveredFromIsNotListed(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := one(t, nil)
		put := &pb.PutSetting{Key: api.SettingRecoveredFrom, Value: "old"}
		if _, err := n.propose(t.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: put}}); err != nil {
			t.Fatal(err)
		}
		listed, err := n.getSettings(nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := listed.(map[string]string)[api.SettingRecoveredFrom]; ok {
			t.Errorf("the settings are %v", listed)
		}
	})
}
