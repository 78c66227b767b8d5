package scale

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Name prefixes of the autoscaling cluster settings. PolicyPrefix is followed by ROLE or
// ROLE.TENANT, and SchedulePrefix by a user-chosen name.
const (
	PolicyPrefix   = "alluvium.scale.policy."
	SchedulePrefix = "alluvium.scale.schedule."
)

// Policy holds the autoscaling limits and targets of a group.
type Policy struct {
	Min, Max int // bounds on the recommended number of instances; 0 means no bound
	// CPU is the target utilization, from 0 to 1. Queue is the limit on queued queries per core.
	CPU, Queue float64
	// Lag is the limit on ingestion lag, Disk the horizon for projecting disk usage, and Hold the
	// scale-down stabilization window.
	Lag, Disk, Hold time.Duration
}

// DefaultPolicy applies if no setting overrides it.
var DefaultPolicy = Policy{CPU: 0.6, Queue: 0.5, Lag: 30 * time.Second, Disk: 72 * time.Hour, Hold: 10 * time.Minute}

// terms parses semicolon-separated name=value pairs.
func terms(text string) (map[string]string, error) {
	out := map[string]string{}
	for term := range strings.SplitSeq(text, ";") {
		if term = strings.TrimSpace(term); term == "" {
			continue
		}
		k, v, ok := strings.Cut(term, "=")
		k, v = strings.TrimSpace(k), strings.TrimSpace(v)
		if !ok || v == "" {
			return nil, fmt.Errorf("%q is not a name=value pair", term)
		}
		if _, duplicate := out[k]; duplicate {
			return nil, fmt.Errorf("key %q is specified more than once", k)
		}
		out[k] = v
	}
	return out, nil
}

// field parses one value into its destination.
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

// fraction parses a value such as 60% or 0.6.
func fraction(to *float64) field {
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

// parseFields parses name=value pairs into fields, and rejects unknown names.
func parseFields(written string, fields map[string]field) error {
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

// ParsePolicy parses a setting such as
//
//	alluvium.scale.policy.server.tenantA = min=2; max=10; cpu=60%; queue=0.5; lag=30s; disk=72h; hold=10m
//
// Omitted keys default to DefaultPolicy.
func ParsePolicy(name, value string) (Policy, error) {
	p := DefaultPolicy
	role, _, _ := strings.Cut(strings.TrimPrefix(name, PolicyPrefix), ".")
	if roleOf(role) == "" {
		return p, fmt.Errorf("must include a role in the setting name, as in %sserver or %sserver.TENANT", PolicyPrefix, PolicyPrefix)
	}
	err := parseFields(value, map[string]field{
		"min": number(&p.Min), "max": number(&p.Max), "cpu": fraction(&p.CPU), "queue": positive(&p.Queue),
		"lag": duration(&p.Lag), "disk": duration(&p.Disk), "hold": duration(&p.Hold),
	})
	if err == nil && p.Max > 0 && p.Min > p.Max {
		err = fmt.Errorf("must not set min higher than max")
	}
	return p, err
}

// roleOf parses a role name, ignoring case. It returns "" unless the role can be autoscaled.
func roleOf(name string) string {
	switch r := strings.ToUpper(name); r {
	case Broker, Server, Minion:
		return r
	}
	return ""
}

// PolicyOf returns a group's autoscaling policy from the cluster settings. A policy for the group's
// tenant takes precedence over one for its role, and the fallback is DefaultPolicy.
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

// Check validates a policy or schedule setting.
func Check(name, value string) error {
	if strings.HasPrefix(name, SchedulePrefix) {
		_, err := ParseSchedule(name, value)
		return err
	}
	_, err := ParsePolicy(name, value)
	return err
}
