package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/server/servertest"
	"github.com/alluviumdb/alluvium/test/workload"
)

func (c *cluster) names(role string) []string {
	var names []string
	for _, m := range c.role(role) {
		names = append(names, m.name)
	}
	return names
}

// faults returns the faults that the seed can inject.
func (c *cluster) faults(ctx context.Context) []workload.Fault {
	var faults []workload.Fault
	add := func(role, name string, destructive bool, inject func(*machine) (heal func())) {
		faults = append(faults, workload.Fault{Name: name, Victims: c.names(role), Destructive: destructive,
			Inject: func(victim string) func() { return inject(c.machine(victim)) }})
	}
	for _, role := range []string{"controller", "broker", "server"} {
		add(role, "clean restart", false, c.restartCleanly)
		add(role, "kill -9", false, c.crash)
		add(role, "pause", false, c.pause)
	}
	add("minion", "kill -9", false, c.crash)
	add("minion", "pause", false, c.pause)
	add("broker", "lost responses of controllers", false, c.loseResponses)
	add("broker", "slow responses of controllers", false, c.delayResponses)
	add("controller", "wiped disk", true, c.loseDisk)
	add("server", "wiped disk", c.settings.trimsStreams, c.loseDisk)
	add("server", "stale disk", c.settings.trimsStreams, c.revertDisk)
	add("controller", "power loss", false, c.losePowerInSync)
	add("server", "power loss", false, c.losePower)
	add("server", "repeated short pauses", false, c.stutter)
	add("server", "full disk", false, fillDisk)
	add("server", "drain", false, func(m *machine) func() { return c.drain(ctx, m) })
	for _, role := range []string{"controller", "server"} {
		for _, kind := range diskFaultKinds {
			add(role, kind.name, false, func(m *machine) func() { return c.slowDisk(m, kind.delay, kind.hangs) })
			faults[len(faults)-1].ResumesIngestion = true
		}
	}

	for _, kind := range bucketFaults {
		faults = append(faults, workload.Fault{Name: string(kind), Victims: []string{deepStoreHost},
			Inject: func(string) func() { return c.bucket.inject(kind) }})
	}
	faults = append(faults,
		workload.Fault{Name: "rolling replacement with empty disks", Victims: []string{"servers"}, Exclusive: true, Inject: func(string) func() {
			c.replaceServers(ctx)
			return func() {}
		}})
	if c.settings.trimsStreams {
		faults = append(faults, workload.Fault{Name: "trimmed stream, then wiped disk", Victims: c.names("server"), Exclusive: true,
			Inject: func(victim string) func() {
				c.trimStreams(ctx)
				return c.loseDisk(c.machine(victim))
			}})
	} else {
		faults = append(faults, workload.Fault{Name: "deep store outage, then every disk wiped", Victims: []string{"servers"},
			Exclusive: true, Outage: true, Inject: func(string) func() { return c.loseUnuploadedSegments() }})
	}
	for _, kind := range objectKinds {
		faults = append(faults, workload.Fault{Name: "damaged " + kind.name, Victims: []string{"bucket"}, Exclusive: true,
			Inject: func(string) func() { return c.damageObjects(ctx, kind.keys) }})
	}
	if !c.settings.linkFaults {
		return faults
	}
	// Double the weight of the faults so far. Otherwise the many link faults below would dominate.
	faults = append(faults, faults...)

	for _, link := range []struct{ role, peers string }{
		{"controller", "controller"}, {"controller", "broker"}, {"broker", "controller"}, {"broker", "server"},
		{"server", "controller"}, {"server", "broker"}, {"server", "server"}, {"server", streamHost}, {"server", deepStoreHost},
		{"broker", deepStoreHost}, {"controller", deepStoreHost},
	} {
		for _, kind := range linkFaultKinds {
			add(link.role, fmt.Sprintf(kind.name, link.peers), false, func(m *machine) func() {
				return c.net.inject(&linkFault{delay: kind.delay, matches: func(from, to string) bool {
					return kind.outbound && from == m.name && strings.HasPrefix(to, link.peers) ||
						kind.inbound && to == m.name && strings.HasPrefix(from, link.peers)
				}})
			})
		}
	}
	return faults
}

var linkFaultKinds = []struct {
	name              string
	outbound, inbound bool
	delay             time.Duration
}{
	{"link to %s cut", true, false, 0},
	{"link from %s cut", false, true, 0},
	{"links to and from %s cut", true, true, 0},
	{"links to and from %s delayed", true, true, time.Second},
}

const forever = 24 * time.Hour

var diskFaultKinds = []struct {
	name  string
	hangs bool
	delay func(isSync bool) time.Duration
}{
	{"hanging disk", true, func(bool) time.Duration { return forever }},
	{"hanging disk syncs", true, delaySyncs(func() time.Duration { return forever })},
	{"slow disk", false, delaySyncs(func() time.Duration { return rand.N(3 * time.Second) })},
}

func delaySyncs(delay func() time.Duration) func(isSync bool) time.Duration {
	return func(isSync bool) time.Duration {
		if isSync {
			return delay()
		}
		return 0
	}
}

// diskDetectionTime is how long a node may take to report that its disk hangs.
const diskDetectionTime = 5 * time.Second

// slowDisk delays the writes of a node. If the disk hangs, it also checks that the node says so.
func (c *cluster) slowDisk(m *machine, delay func(isSync bool) time.Duration, hangs bool) (heal func()) {
	began, end := time.Now(), m.disk.slowDown(delay)
	return func() {
		defer end()
		health, ready := m.node.Health()
		if reported := health[m.role+": disk"] != ""; hangs && (ready || !reported) && time.Since(began) > diskDetectionTime {
			c.t.Errorf("the disk of %s has hung for %v, but its readiness is %t and its health %q", m.name, time.Since(began), ready, health)
		}
	}
}

func (c *cluster) restartCleanly(m *machine) (heal func()) {
	c.stop(m)
	return func() { c.start(m) }
}

func (c *cluster) crash(m *machine) (heal func()) {
	c.kill(m)
	return func() { c.start(m) }
}

// pause holds back everything that a node sends or receives. Unlike under SIGSTOP, its timers keep
// running.
func (c *cluster) pause(m *machine) (heal func()) {
	return c.net.inject(&linkFault{matches: func(from, to string) bool { return from == m.name || to == m.name }})
}

// stutter pauses a node repeatedly, each time too briefly for its peers to declare it dead.
func (c *cluster) stutter(m *machine) (heal func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	go func() {
		for ctx.Err() == nil {
			resume := c.pause(m)
			time.Sleep(rand.N(time.Second))
			resume()
			time.Sleep(rand.N(time.Second))
		}
	}()
	return cancel
}

// loseResponses makes a node retry requests that the controllers have already executed.
func (c *cluster) loseResponses(m *machine) (heal func()) {
	return c.net.inject(&linkFault{resetRate: 0.03, matches: func(from, to string) bool {
		return to == m.name && strings.HasPrefix(from, "controller")
	}})
}

// delayResponses makes a broker lag behind the controllers. Some responses arrive too late for the
// statement that waits for them, and others just in time.
func (c *cluster) delayResponses(m *machine) (heal func()) {
	return c.net.inject(&linkFault{delay: 400 * time.Millisecond, matches: func(from, to string) bool {
		return to == m.name && strings.HasPrefix(from, "controller")
	}})
}

// losePower kills a node and discards its unsynced writes. Its peers get no notification.
func (c *cluster) losePower(m *machine) (heal func()) {
	reconnect := c.pause(m)
	c.kill(m)
	m.disk.mem = m.disk.mem.CrashClone()
	return func() {
		reconnect()
		c.start(m)
	}
}

func (c *cluster) loseDisk(m *machine) (heal func()) {
	c.kill(m)
	c.wipe(m)
	return func() { c.start(m) }
}

// revertDisk takes a snapshot of the disk. Healing restarts the server from that snapshot.
func (c *cluster) revertDisk(m *machine) (heal func()) {
	snapshot := m.disk.mem.CrashClone()
	return func() {
		c.kill(m)
		m.disk.mem = snapshot
		c.start(m)
	}
}

func fillDisk(m *machine) (heal func()) {
	m.disk.full.Store(true)
	return func() { m.disk.full.Store(false) }
}

// drain moves the segments off a server. Other faults may delay or prevent the request, so it runs
// in the background.
func (c *cluster) drain(ctx context.Context, m *machine) (heal func()) {
	path, ended := "/v1/instances/"+serverID(m)+"/drain", make(chan struct{})
	go func() {
		if err := c.Call(ctx, "POST", path, nil, nil); err != nil {
			c.log.Warn("could not start the drain", "err", err)
		}
		select {
		case <-ended:
		case <-ctx.Done():
		}
		for ctx.Err() == nil && c.Call(ctx, "DELETE", path, nil, nil) != nil {
			time.Sleep(time.Second)
		}
	}()
	return func() { close(ended) }
}

// trimStreams deletes all records that are older than a few seconds. In a healthy cluster, both
// replicas have written them to disk by then, and many are not in the deep store yet.
func (c *cluster) trimStreams(ctx context.Context) {
	var trims []func()
	for _, value := range c.streams.Range {
		stream := value.(*servertest.Stream)
		partitions, err := stream.Partitions(ctx)
		must(c.t, err)
		for _, p := range partitions {
			_, end, err := stream.Bounds(ctx, p.ID)
			must(c.t, err)
			zero, err := stream.ParseOffset("0")
			must(c.t, err)
			trims = append(trims, func() { stream.Trim(p.ID, int(stream.Distance(zero, end))) })
		}
	}
	time.Sleep(5 * time.Second)
	for _, trim := range trims {
		trim()
	}
}

// loseUnuploadedSegments destroys every copy of the segments that are sealed during a deep store outage.
// The servers must rebuild them from the streams, the cluster state and the block objects.
func (c *cluster) loseUnuploadedSegments() (heal func()) {
	endOutage := c.bucket.inject(bucketDown)
	return func() {
		for _, m := range c.role("server") {
			c.kill(m)
			c.wipe(m)
		}
		endOutage()
		for _, m := range c.role("server") {
			c.start(m)
		}
	}
}

// replaceServers simulates a rolling update on a platform without persistent disks. It moves on to
// the next server as soon as the replacement reports that it is ready.
func (c *cluster) replaceServers(ctx context.Context) {
	for _, m := range c.role("server") {
		c.stop(m)
		c.wipe(m)
		// Slow down replication to the new server. Otherwise it would receive the simulation's few
		// rows before the first readiness probe, which would hide a server that reports readiness
		// too early.
		endDelay := c.net.inject(&linkFault{delay: 500 * time.Millisecond, matches: func(from, to string) bool {
			return to == m.name && strings.HasPrefix(from, "server")
		}})
		time.AfterFunc(2*time.Second, endDelay)
		c.start(m)
		c.eventually(func() error { return c.ready(ctx, m) })
	}
}
