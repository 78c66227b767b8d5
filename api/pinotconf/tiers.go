package pinotconf

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// storageClasses are the S3 classes with immediate access.
var storageClasses = []string{"STANDARD", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"}

func (r *tableReader) readTiers(list []*object) {
	seen := map[string]bool{schema.GroupsConsuming: true, schema.GroupsCompleted: true, schema.GroupsOffline: true}
	for _, o := range list {
		t := schema.TierConfig{}
		t.Name, _ = o.str("name")
		if t.Name == "" || seen[t.Name] {
			o.fail("name", "tier name %q is empty, already in use or reserved", t.Name)
		}
		seen[t.Name] = true
		o.readBackend(&t)
		if t.Tag, _ = o.str("serverTag"); t.Tag == "" && !t.Remote && t.StorageClass == "" {
			o.fail("serverTag", "is missing")
		}
		if s, ok := o.str("storageType"); ok && !strings.EqualFold(s, "PINOT_SERVER") {
			o.fail("storageType", "%q is not supported; use pinot_server, with tierBackend s3 to read segments from the deep store", s)
		}
		o.readSelector(&t)
		o.done()
		r.cfg.Placement.Tiers = append(r.cfg.Placement.Tiers, t)
	}
	// As in Pinot, tiers that list their segments by name come first, followed by age-based tiers
	// from oldest to youngest.
	slices.SortStableFunc(r.cfg.Placement.Tiers, func(a, b schema.TierConfig) int {
		switch {
		case (a.Age == 0) != (b.Age == 0):
			return int(min(a.Age, 1)) - int(min(b.Age, 1))
		case a.Age > b.Age:
			return -1
		case a.Age < b.Age:
			return 1
		}
		return 0
	})
}

// readBackend reads a tier's storage backend.
func (o *object) readBackend(t *schema.TierConfig) {
	backend, _ := o.str("tierBackend")
	if t.Remote = strings.EqualFold(backend, "s3"); !t.Remote && backend != "" && !strings.EqualFold(backend, "local") {
		o.fail("tierBackend", "%q is neither local nor s3", backend)
	}
	p := o.child("tierBackendProperties")
	if p == nil {
		return
	}
	class, _ := p.str("storageClass")
	if t.StorageClass = strings.ToUpper(class); class != "" && !slices.Contains(storageClasses, t.StorageClass) {
		p.fail("storageClass", "%q is not a storage class with immediate access; valid classes: %s", class, strings.Join(storageClasses, ", "))
	}
	for _, key := range p.unreadKeys() {
		p.fail(key, "is not supported: only storageClass can be set here, because all tiers share the same deep store and data directory")
	}
}

// readSelector reads which segments belong to a tier.
func (o *object) readSelector(t *schema.TierConfig) {
	kind, _ := o.str("segmentSelectorType")
	age, hasAge := o.str("segmentAge")
	names := o.names("segmentList")
	switch strings.ToLower(kind) {
	case "time":
		d, err := parsePeriod(age)
		if !hasAge || err != nil || d <= 0 {
			o.fail("segmentAge", "%q is not a period such as 7d", age)
		}
		t.Age = d
	case "fixed":
		t.Segments = names
	default:
		o.fail("segmentSelectorType", `%q must be "time" or "fixed"`, kind)
	}
}
