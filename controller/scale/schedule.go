package scale

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// Schedule requests a minimum number of replicas during recurring load peaks.
type Schedule struct {
	Name         string
	Role, Tenant string // an empty Tenant matches all
	Replicas     int
	// For is the duration of the peak, and Lead how long in advance to scale up.
	For, Lead time.Duration

	begins cron.Schedule
}

// ParseSchedule reads a setting such as
//
//	alluvium.scale.schedule.opening = role=broker; replicas=6; cron=45 8 * * 1-5; zone=Europe/Zurich; for=2h; lead=10m
//
// cron has the five usual fields.
func ParseSchedule(name, value string) (Schedule, error) {
	s := Schedule{Name: strings.TrimPrefix(name, SchedulePrefix), Tenant: ""}
	var role, when, zone string
	err := parseFields(value, map[string]field{
		"role": text(&role), "tenant": text(&s.Tenant), "replicas": number(&s.Replicas), "cron": text(&when), "zone": text(&zone),
		"for": duration(&s.For), "lead": duration(&s.Lead),
	})
	s.Role = roleOf(role)
	switch {
	case err != nil:
		return s, err
	case s.Name == "":
		return s, errors.New("must be followed by a schedule name, as in " + SchedulePrefix + "NAME")
	case s.Role == "":
		return s, errors.New("must name a role, such as role=broker")
	case s.Replicas == 0 || s.For == 0 || when == "":
		return s, errors.New("must specify replicas, a start time and a duration, such as replicas=6; cron=0 8 * * 1-5; for=2h")
	}
	if zone == "" {
		zone = "UTC"
	}
	if _, err := time.LoadLocation(zone); err != nil {
		return s, fmt.Errorf("unknown time zone %q", zone)
	}
	if s.begins, err = cron.ParseStandard("CRON_TZ=" + zone + " " + when); err != nil {
		return s, fmt.Errorf("cron %q: %w", when, err)
	}
	return s, nil
}

// Schedules returns the valid schedules in the cluster settings, sorted by name.
func Schedules(settings map[string]string) (out []Schedule) {
	for key, value := range settings {
		if !strings.HasPrefix(key, SchedulePrefix) {
			continue
		}
		if s, err := ParseSchedule(key, value); err == nil {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b Schedule) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Active reports whether now is within a scheduled load peak, or at most s.Lead before one.
func (s *Schedule) Active(now time.Time) bool {
	peak := s.peak(now)
	return !peak.IsZero() && !peak.After(now.Add(s.Lead))
}

// peak returns the start of the current peak or, if none is in progress, of the next one. It returns
// the zero time if the schedule never fires.
func (s *Schedule) peak(now time.Time) time.Time { return s.begins.Next(now.Add(-s.For)) }

func (s *Schedule) until(now time.Time) time.Time { return s.peak(now).Add(s.For) }

func (s *Schedule) appliesTo(g Group) bool {
	return s.Role == g.Role && (s.Tenant == "" || s.Tenant == g.Tenant)
}
