package controller

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A wipe waits for instances of older releases, and not for those that never ran.
func TestWipeNeedsWhoHasRun(t *testing.T) { testutil.VirtualTime(t, testWipeNeedsWhoHasRun) }

func testWipeNeedsWhoHasRun(t *testing.T) {
	n := one(t, nil)
	n.ask(t, []asked{
		{"POST", "/instances", `{"host":"later","port":1,"type":"SERVER"}`, 200, ""},
		{"POST", "/v1/wipe", "", 200, `"wipe"`},
	})
	register(t, n, &pb.Instance{Id: "Broker_b_1", Role: pb.Role_ROLE_BROKER, Host: "b", Port: 1, CommandVersion: state.WithPrivileges})
	n.ask(t, []asked{{"POST", "/v1/wipe", "", 503, "Broker_b_1 does not support wipes"}})
}
