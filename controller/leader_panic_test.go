package controller

import (
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
)

// The clock panics whenever a certain function reads it.
func TestLeaderSurvivesPanics(t *testing.T) {
	for _, faulty := range []string{"(*Archive).Run(", "(*Accountant).Run(", "placement.(*Manager).Reconcile("} {
		synctest.Test(t, func(t *testing.T) {
			var panics, expiries atomic.Int64
			n := startSingleNode(t, func(c *Config) {
				c.Now = func() time.Time {
					switch stack := string(debug.Stack()); {
					case strings.Contains(stack, faulty):
						panics.Add(1)
						panic("injected")
					case strings.Contains(stack, "ExpireDroppedTables"):
						expiries.Add(1)
					}
					return time.Now()
				}
			})
			drop := &pb.DeleteTable{Name: n.createTable(t).Name}
			if _, err := n.Propose(t.Context(), &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: drop}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * retentionPeriod)
			if panics.Load() < 2 || expiries.Load() == 0 {
				t.Errorf("%s ran %d times and another duty %d times, want both to continue", faulty, panics.Load(), expiries.Load())
			}
		})
	}
}
