package tables

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/keyring"
)

func TestLockCommand(t *testing.T) {
	locked := &pb.TablePause{Code: clusterstate.TableLocked, Key: "k", KeyState: string(keyring.Disabled)}
	for name, tc := range map[string]struct {
		disabled *pb.TablePause
		key      keyring.State
		action   string
	}{
		"revoked":                 {nil, keyring.Disabled, "lock"},
		"still revoked":           {locked, keyring.Disabled, ""},
		"restored":                {locked, keyring.Usable, "unlock"},
		"outage":                  {nil, keyring.Unreachable, ""},
		"outage while locked":     {locked, keyring.Unreachable, ""},
		"disabled by an operator": {&pb.TablePause{}, keyring.Usable, ""},
	} {
		t.Run(name, func(t *testing.T) {
			mon, action := &KeyMonitor{}, ""
			mon.keys.statuses.Store("k", keyring.Status{State: tc.key, Err: &keyring.Error{Key: "k", State: tc.key, Err: errors.New("denied")}})
			if cmd := mon.lockCommand(&pb.Table{Disabled: tc.disabled}, []string{"k"}); cmd.GetDisabled() {
				action = "lock"
			} else if cmd != nil {
				action = "unlock"
			}
			if got, want := action, tc.action; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
