package server

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/disk"
	"github.com/alluviumdb/alluvium/internal/disk/disktest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// monitorDisk gives the server a disk that can hang, from its next start on.
func (c *cluster) monitorDisk() *disktest.Hang {
	hang := &disktest.Hang{}
	c.monitor = disk.StartMonitor(disk.Config{Dir: c.t.TempDir(), Fault: hang.Fault, Log: quiet()})
	c.t.Cleanup(c.monitor.Close)
	return hang
}

func TestServerWithHangingDiskHandsOver(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := newSharedFeed(t, feedPartitions, versionedFeed)
		sick := f.servers[2]
		f.stop(sick)
		hang := sick.monitorDisk()
		f.start(sick)
		f.awaitLeases(feedPartitions, f.servers...)

		end := hang.Begin(t.Context(), false)
		f.produce(3*disk.StallTimeout, disk.StallTimeout)
		if err := checkLeases(feedPartitions, f.servers[:2]); err != nil {
			t.Error(err)
		}
		health, ready := sick.srv.Health()
		if avoided := sick.ctl.State().Instance(sick.id).Starting; ready || health[clusterstate.HealthDisk] == "" || !avoided {
			t.Errorf("ready: %t, avoided by brokers: %t, health: %q", ready, avoided, health)
		}
		f.checkRows(feedPartitions * keysPerGroup)

		end()
		f.awaitLeases(feedPartitions, f.servers...)
		eventually(t, "the server is back in service", func() bool { return sick.isReady() && !sick.ctl.State().Instance(sick.id).Starting })
	})
}

// With no other replica, a server consumes into memory once its writes have passed their deadline.
func TestOnlyServerOutlivesHangingDisk(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		c := newController(t, 1)
		hang := c.monitorDisk()
		c.start()
		c.makeTable(1, 100, "")
		c.add(0, 0, 50)
		c.awaitEvents(50)

		end := hang.Begin(t.Context(), false)
		c.add(0, 50, 200)
		time.Sleep(disk.WriteDeadline)
		c.awaitEvents(250)

		end()
		c.awaitDurable(2)
		eventually(t, "the server is ready", c.isReady)
		c.restart()
		c.awaitEvents(250)
	})
}
