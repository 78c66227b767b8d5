package scale

import (
	"strings"
	"testing"
	"time"
)

const gb = 1 << 30

var noon = time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC) // a Wednesday

func repeat(n int, i Instance) []Instance {
	out := make([]Instance, n)
	for k := range out {
		out[k] = i
	}
	return out
}

func TestAdvise(t *testing.T) {
	calm := Instance{CPU: 0.3, DiskUsed: 10 * gb, DiskTotal: 100 * gb}
	busy := Instance{CPU: 0.9, DiskUsed: 10 * gb, DiskTotal: 100 * gb}
	opening, err := ParseSchedule(SchedulePrefix+"opening", "role=server; replicas=9; cron=0 13 * * 1-5; for=1h; lead=30m")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		group  Group
		policy func(*Policy)
		at     time.Duration // current time, as an offset from noon
		want   int
		signal string
	}{
		{"calm", Group{Instances: repeat(4, calm)}, nil, 0, 2, signalCPU},
		{"near enough", Group{Instances: repeat(4, Instance{CPU: 0.62, DiskTotal: gb})}, nil, 0, 4, signalCPU},
		{"busy", Group{Instances: repeat(4, busy)}, nil, 0, 6, signalCPU},
		{"unknown", Group{Instances: append(repeat(3, calm), Instance{CPU: -1, DiskTotal: gb})}, nil, 0, 4, signalCurrent},
		{"queries wait", Group{Instances: repeat(8, Instance{CPU: 0.6, Queue: 2, DiskTotal: gb})}, nil, 0, 10, signalQueue},
		{"late", Group{Instances: repeat(4, Instance{CPU: 0.6, DiskTotal: gb}), Lag: time.Minute, Consuming: 12}, nil, 0, 5, signalLag},
		{"late, few partitions", Group{Instances: repeat(4, Instance{CPU: 0.6, DiskTotal: gb}), Lag: time.Minute, Consuming: 4}, nil, 0, 4, signalCPU},
		{"late by the stream", Group{Instances: repeat(4, Instance{CPU: 0.1, DiskTotal: gb}), Lag: time.Hour, Consuming: 12}, nil, 0, 1, signalCPU},
		{"full soon", Group{
			Instances: repeat(2, Instance{CPU: 0.1, DiskUsed: 50 * gb, DiskTotal: 100 * gb}),
			Growth:    100 * gb / (72 * 3600.),
		}, nil, 0, 3, signalDisk},
		{"another process fills the disk", Group{Instances: repeat(1, Instance{
			CPU:       0.1,
			DiskUsed:  99 * gb,
			DiskOther: 99*gb - 27<<20,
			DiskTotal: 100 * gb,
		})}, nil, 0, 1, signalCPU},
		{"other files take space from segments", Group{Instances: repeat(2, Instance{
			CPU:       0.1,
			DiskUsed:  90 * gb,
			DiskOther: 30 * gb,
			DiskTotal: 100 * gb,
		})}, nil, 0, 3, signalDisk},
		{"copies", Group{Instances: repeat(4, Instance{CPU: 0.1, DiskTotal: gb}), Replication: 3}, nil, 0, 3, signalReplication},
		{"at least", Group{Instances: repeat(4, calm)}, func(p *Policy) { p.Min = 3 }, 0, 3, signalMinimum},
		{"at most", Group{Instances: repeat(4, busy)}, func(p *Policy) { p.Max = 5 }, 0, 5, signalMaximum},
		{"before the peak", Group{Instances: repeat(4, calm)}, nil, 29 * time.Minute, 2, signalCPU},
		{"peak", Group{Instances: repeat(4, calm)}, nil, 31 * time.Minute, 9, signalSchedule},
		{"end of the peak", Group{Instances: repeat(4, calm)}, nil, 119 * time.Minute, 9, signalSchedule},
		{"after the peak", Group{Instances: repeat(4, calm)}, nil, 121 * time.Minute, 2, signalCPU},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.group.Role, c.group.Tenant = Server, "DefaultTenant"
			p := DefaultPolicy
			if c.policy != nil {
				c.policy(&p)
			}
			a := Advise(c.group, p, []Schedule{opening}, noon.Add(c.at))
			if a.Desired != c.want || a.Reasons[0].Signal != c.signal {
				t.Errorf("%d by %s, want %d by %s: %+v", a.Desired, a.Reasons[0].Signal, c.want, c.signal, a.Reasons)
			}
		})
	}
}

// TestHold checks that a group shrinks only after the stabilization window.
func TestHold(t *testing.T) {
	var h History
	p := DefaultPolicy
	for _, c := range []struct {
		minute, asked, current, want int
	}{
		{0, 2, 5, 5}, {9, 2, 5, 5}, {11, 2, 5, 2}, {12, 4, 5, 4}, {15, 2, 4, 4}, {21, 2, 4, 4}, {23, 2, 4, 2}, {24, 7, 4, 7},
	} {
		g := Group{Role: Broker, Instances: repeat(c.current, Instance{})}
		a := Advice{Current: c.current, Desired: c.asked}
		h.Hold(g, &a, p, noon.Add(time.Duration(c.minute)*time.Minute))
		if a.Desired != c.want {
			t.Errorf("minute %d: %d, want %d", c.minute, a.Desired, c.want)
		}
	}
}

// TestLostInstances checks that losing instances does not lower the recommendation.
func TestLostInstances(t *testing.T) {
	for _, role := range []string{Broker, Server} {
		var h History
		for minute, alive := range []int{10: 10, 11: 10, 12: 4, 13: 0} {
			g := Group{Role: role, Instances: repeat(alive, Instance{CPU: DefaultPolicy.CPU, DiskTotal: gb})}
			now := noon.Add(time.Duration(minute) * time.Minute)
			a := Advise(g, DefaultPolicy, nil, now)
			h.Hold(g, &a, DefaultPolicy, now)
			if minute >= 10 && a.Desired != 10 {
				t.Errorf("%s, %d of 10 alive: recommended %d, reasons %+v", role, alive, a.Desired, a.Reasons)
			}
		}
		if a := Advise(Group{Role: role}, DefaultPolicy, nil, noon); a.Desired != 1 {
			t.Errorf("%s: a tenant without instances gets %d", role, a.Desired)
		}
	}
}

func TestGrowth(t *testing.T) {
	var h History
	var got float64
	for minute := range 30 {
		n := 2
		if minute > 20 {
			n = 4 // new instances take over half of the segments
		}
		other := uint64(minute) << 20 // the growth of other files does not count
		g := Group{Instances: repeat(n, Instance{DiskUsed: uint64(minute*60*4000/n) + other, DiskOther: other, DiskTotal: gb})}
		got = h.Growth(g, noon.Add(time.Duration(minute)*time.Minute))
	}
	if got < 3900 || got > 4100 {
		t.Errorf("disks that together fill by 4,000 bytes a second grow by %f", got)
	}
}

func TestSettings(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{PolicyPrefix + "server", "min=2; max=5; cpu=70%", ""},
		{PolicyPrefix + "server.a.b", "hold=1m", ""},
		{PolicyPrefix + "tenant", "min=2", "must include a role"},
		{PolicyPrefix + "broker", "min=5; max=2", "min higher than max"},
		{PolicyPrefix + "broker", "cpu=170%", "cpu must be a percentage"},
		{PolicyPrefix + "broker", "min=2; min=3", "more than once"},
		{PolicyPrefix + "broker", "size=2", `unknown key "size"`},
		{SchedulePrefix + "x", "role=server; replicas=4; cron=0 8 * * *; for=1h", ""},
		{SchedulePrefix + "x", "role=server; replicas=4; cron=0 88 * * *; for=1h", "cron"},
		{SchedulePrefix + "x", "role=server; replicas=4; cron=0 8 * * *; for=1h; zone=Mars", "zone"},
		{SchedulePrefix + "x", "role=server; cron=0 8 * * *; for=1h", "specify replicas"},
		{SchedulePrefix, "role=server; replicas=4; cron=0 8 * * *; for=1h", "a schedule name"},
	} {
		if err := Check(c.name, c.value); (c.want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: %v, want %q", c.name, c.value, err, c.want)
		}
	}
	settings := map[string]string{PolicyPrefix + "server": "min=2", PolicyPrefix + "SERVER.a": "min=3"}
	if a, b, c := PolicyOf(settings, Server, "a").Min, PolicyOf(settings, Server, "b").Min, PolicyOf(settings, Broker, "a").Min; a != 3 || b != 2 || c != 0 {
		t.Errorf("minima %d, %d, %d, want 3, 2, 0", a, b, c)
	}
}

// The segments that the remaining servers take over are not growth. Otherwise every scale-in would be undone.
func TestMovedSegmentsAreNotGrowth(t *testing.T) {
	four := repeat(4, Instance{CPU: 0.1, DiskUsed: 30 * gb, DiskTotal: 100 * gb})
	for name, instancesAt := range map[string]func(minute int) []Instance{
		"scale-in": func(minute int) []Instance {
			if minute < 60 {
				return four
			}
			return repeat(2, Instance{CPU: 0.1, DiskUsed: 60 * gb, DiskTotal: 100 * gb})
		},
		"replaced server": func(minute int) []Instance {
			if minute >= 60 && minute < 70 {
				return four[:3]
			} else if minute >= 70 && minute < 100 {
				return append(four[:3:3], Instance{CPU: 0.1, DiskUsed: uint64(minute-70) * gb, DiskTotal: 100 * gb})
			}
			return four
		},
	} {
		var h History
		for minute := range 600 {
			g, now := Group{Role: Server, Instances: instancesAt(minute)}, noon.Add(time.Duration(minute)*time.Minute)
			g.Growth = h.Growth(g, now)
			if a := Advise(g, DefaultPolicy, nil, now); a.Desired != 2 {
				t.Errorf("%s, minute %d: recommended %d servers, want 2: %+v", name, minute, a.Desired, a.Reasons)
				break
			}
		}
	}
}

func TestScheduleThatNeverFires(t *testing.T) {
	s, err := ParseSchedule(SchedulePrefix+"x", "role=server; replicas=40; cron=0 8 31 4 *; for=1h")
	if err != nil {
		t.Fatal(err)
	}
	if s.Active(noon) {
		t.Error("a schedule for April 31 is active")
	}
}
