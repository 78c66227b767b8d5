package audit

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// The cluster settings of the audit.
const (
	SettingPrefix    = "alluvium.audit."
	SettingEvents    = SettingPrefix + "events"
	SettingMode      = SettingPrefix + "mode"
	SettingText      = SettingPrefix + "text"
	SettingExcept    = SettingPrefix + "except_users"
	SettingRetention = SettingPrefix + "retention"
	SettingMaxBytes  = SettingPrefix + "max_bytes"
	// SendPrefix is the prefix of the settings that export the audit log. The rest of the key names
	// the destination.
	SendPrefix = SettingPrefix + "send."
)

// Retention defaults and limits. Size is capped because the cluster state tracks every log object.
const (
	defaultRetention = 400 * 24 * time.Hour
	minRetention     = time.Hour
	defaultMaxBytes  = 20 << 30
	minSizeLimit     = 1 << 20
	maxSizeLimit     = 200 << 30
)

// changeKinds lists the kinds that the value "changes" of SettingEvents selects.
var (
	changeKinds = []Kind{Login, Privileges, DDL, Admin, Erasure}
	allKinds    = append(slices.Clone(changeKinds), Write, Query)
)

// Policy holds the parsed audit settings. It is read-only. A nil Policy records nothing.
type Policy struct {
	// Kinds lists the recorded events. Rejections are recorded for every kind.
	Kinds []Kind
	// Buffered is true if logins, writes and queries proceed without waiting for their audit
	// entries to become durable.
	Buffered bool
	// Shapes is true if queries are logged with their constants removed.
	Shapes bool
	// Except holds glob patterns for users whose queries are not recorded.
	Except    []string
	Retention time.Duration
	MaxBytes  int64
}

var settings = map[string]func(p *Policy, value string) error{
	SettingEvents: (*Policy).setEvents,
	SettingMode:   func(p *Policy, v string) error { return either(&p.Buffered, v, "strict", "buffered") },
	SettingText:   func(p *Policy, v string) error { return either(&p.Shapes, v, "full", "shape") },
	SettingExcept: (*Policy).setExcept,
	SettingRetention: func(p *Policy, v string) error {
		d, err := resource.ParseDuration(v)
		if err != nil || d < minRetention {
			return fmt.Errorf("must be a duration of at least one hour, such as 400d, not %q", v)
		}
		p.Retention = d
		return nil
	},
	SettingMaxBytes: func(p *Policy, v string) error {
		n, err := resource.ParseSize(v)
		if err != nil || n < minSizeLimit || n > maxSizeLimit {
			return fmt.Errorf("must be a size from 1MB to 200GB, not %q", v)
		}
		p.MaxBytes = n
		return nil
	},
}

// Settings returns the setting names, excluding SendPrefix settings.
func Settings() []string { return slices.Sorted(maps.Keys(settings)) }

// Check validates a value. name must be one of Settings.
func Check(name, value string) error { return settings[name](&Policy{}, value) }

// Read parses the settings even if auditing is off, because retention still applies. Invalid
// values, such as ones written by a newer release, fall back to the default.
func Read(setting func(name string) string) *Policy {
	p := &Policy{Retention: defaultRetention, MaxBytes: defaultMaxBytes}
	for name, set := range settings {
		if v := setting(name); v != "" {
			_ = set(p, v)
		}
	}
	return p
}

// PolicyOf is like Read, but returns nil if auditing is off.
func PolicyOf(setting func(name string) string) *Policy {
	if setting(SettingEvents) == "" {
		return nil
	}
	if p := Read(setting); len(p.Kinds) > 0 {
		return p
	}
	return nil
}

func either(second *bool, v, a, b string) error {
	if v != a && v != b {
		return fmt.Errorf("must be %s or %s, not %q", a, b, v)
	}
	*second = v == b
	return nil
}

func words(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

func (p *Policy) setEvents(v string) (err error) {
	if v == "none" {
		return nil
	}
	for _, w := range words(v) {
		switch {
		case w == "all":
			p.Kinds = append(p.Kinds, allKinds...)
		case w == "changes":
			p.Kinds = append(p.Kinds, changeKinds...)
		case slices.Contains(allKinds, Kind(w)):
			p.Kinds = append(p.Kinds, Kind(w))
		default:
			err = fmt.Errorf("must be \"none\" or a list of event kinds (all, changes, login, privileges, ddl, admin, erasure, write, query), not %q", w)
		}
	}
	slices.Sort(p.Kinds)
	p.Kinds = slices.Compact(p.Kinds)
	return err
}

func (p *Policy) setExcept(v string) error {
	for _, w := range words(v) {
		if _, err := path.Match(w, ""); err != nil {
			return fmt.Errorf("must be a list of names, with * as a wildcard, not %q", w)
		}
		p.Except = append(p.Except, w)
	}
	return nil
}

// Records reports whether events of a kind are recorded for a user.
func (p *Policy) Records(kind Kind, user string) bool {
	if p == nil || kind != AuditLog && !slices.Contains(p.Kinds, kind) {
		return false
	}
	return kind != Query || !slices.ContainsFunc(p.Except, func(pattern string) bool {
		ok, _ := path.Match(pattern, user) // patterns are validated when the setting is parsed
		return ok
	})
}

// IsSynchronous reports whether operations of a kind block until their entries are durable.
func (p *Policy) IsSynchronous(kind Kind) bool {
	return !p.Buffered || kind != Login && kind != Write && kind != Query
}

// RedactsConstants reports whether queries are logged without constants and parameters.
func (p *Policy) RedactsConstants() bool { return p != nil && p.Shapes }
