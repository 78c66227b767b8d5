package scale

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cluster settings that begin so are policies and schedules. The rest of a policy's
// name is a role, or a role and a tenant; the rest of a schedule's names it.
const (
	PolicyPrefix   = "alluvium.scale.policy."
	SchedulePrefix = "alluvium.scale.schedule."
)

// Policy bounds and steers the number of replicas of a group.
type Policy struct {
	Min, Max int // 0: no bound
	// CPU is the wanted use of the cores, 0 to 1; Queue how many queries may wait for
	// each core.
	CPU, Queue float64
	// Lag is how late rows may be, Disk how far ahead disks are looked at, and Hold for
	// how long a smaller number must have been enough before it is asked for.
	Lag, Disk, Hold time.Duration
}

// DefaultPolicy holds where no setting says otherwise.
var DefaultPolicy = Policy{CPU: 0.6, Queue: 0.5, Lag: 30 * time.Second, Disk: 72 * time.Hour, Hold: 10 * time.Minute}

// terms reads what policies and schedules are written as: name=value with semicolons
// between.
func terms(text string) (map[string]string, error) {
	out := map[string]string{}
	for term := range strings.SplitSeq(text, ";") {
		if term = strings.TrimSpace(term); term == "" {
			continue
		}
		k, v, ok := strings.Cut(term, "=")
		k, v = strings.TrimSpace(k), strings.TrimSpace(v)
		if _, again := out[k]; again || !ok || v == "" {
			return nil, fmt.Errorf("%q is not a name=value pair, or is a duplicate", term)
		}
		out[k] = v
	}
	return out, nil
}

// field reads one term into what it is for.
type field func(text string) error

func number(to *int) field {
	return func(v string) (err error) {
		if *to, err = strconv.Atoi(v); err != nil || *to < 0 {
			return fmt.Errorf("must be a number, not %q", v)
		}
		return nil
	}
}

func duration(to *time.Duration) field {
	return func(v string) (err error) {
		if *to, err = time.ParseDuration(v); err != nil || *to < 0 {
			return fmt.Errorf("must be a duration such as 30s, not %q", v)
		}
		return nil
	}
}

// share reads 60% or 0.6.
func share(to *float64) field {
	return func(v string) error {
		digits, percent := strings.CutSuffix(v, "%")
		x, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
		if percent {
			x /= 100
		}
		if err != nil || !(x > 0 && x <= 1) {
			return fmt.Errorf("must be a percentage such as 60%%, not %q", v)
		}
		*to = x
		return nil
	}
}

func positive(to *float64) field {
	return func(v string) error {
		x, err := strconv.ParseFloat(v, 64)
		if err != nil || !(x > 0 && x < 1e6) {
			return fmt.Errorf("must be a positive number, not %q", v)
		}
		*to = x
		return nil
	}
}

func text(to *string) field {
	return func(v string) error {
		*to = v
		return nil
	}
}

// fill reads the terms of a text by the fields that there are.
func fill(written string, fields map[string]field) error {
	values, err := terms(written)
	if err != nil {
		return err
	}
	for _, k := range slices.Sorted(maps.Keys(values)) {
		f := fields[k]
		if f == nil {
			return fmt.Errorf("unknown key %q: use %s", k, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		if err := f(values[k]); err != nil {
			return fmt.Errorf("%s %w", k, err)
		}
	}
	return nil
}

// ParsePolicy reads a setting such as
//
//	alluvium.scale.policy.server.tenantA = min=2; max=10; cpu=60%; queue=0.5; lag=30s; disk=72h; hold=10m
//
// What it does not say is as in the default policy.
func ParsePolicy(name, value string) (Policy, error) {
	p := DefaultPolicy
	role, _, _ := strings.Cut(strings.TrimPrefix(name, PolicyPrefix), ".")
	if roleOf(role) == "" {
		return p, fmt.Errorf("does not name a role: use %sserver or %sserver.TENANT", PolicyPrefix, PolicyPrefix)
	}
	err := fill(value, map[string]field{
		"min": number(&p.Min), "max": number(&p.Max), "cpu": share(&p.CPU), "queue": positive(&p.Queue),
		"lag": duration(&p.Lag), "disk": duration(&p.Disk), "hold": duration(&p.Hold),
	})
	if err == nil && p.Max > 0 && p.Min > p.Max {
		err = fmt.Errorf("has a minimum that is greater than its maximum")
	}
	return p, err
}

// roleOf returns the role of a name, "" if there is none.
func roleOf(name string) string {
	switch r := strings.ToUpper(name); r {
	case Broker, Server, Minion:
		return r
	}
	return ""
}

// PolicyOf returns the policy of a group among the cluster settings: that of its
// tenant, else that of its role, else the default.
func PolicyOf(settings map[string]string, role, tenant string) Policy {
	for _, name := range []string{role + "." + tenant, role} {
		for key, value := range settings {
			if rest, ok := strings.CutPrefix(key, PolicyPrefix); ok && strings.EqualFold(rest, name) {
				if p, err := ParsePolicy(key, value); err == nil {
					return p
				}
			}
		}
	}
	return DefaultPolicy
}

// Check says what is wrong with a cluster setting of this package.
func Check(name, value string) error {
	if strings.HasPrefix(name, SchedulePrefix) {
		_, err := ParseSchedule(name, value)
		return err
	}
	_, err := ParsePolicy(name, value)
	return err
}
