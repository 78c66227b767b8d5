package settings

import (
	"math"
	"strconv"
	"strings"
)

// Info describes a setting for SHOW ALL and pg_settings.
type Info struct {
	Name, Value, Default, Source, Doc string
	// Type and Context are the columns vartype and context of pg_settings.
	Type, Context string
	Enum          []string
	// Unit, Least and Most describe the range of a numeric setting, and are otherwise empty.
	Unit, Least, Most string
	// Base converts a value as SHOW prints it to a plain number of base units, as pg_settings shows
	// it.
	Base func(shown string) string
	// CompatibilityOnly marks a PostgreSQL setting that has no effect.
	CompatibilityOnly bool
}

// List returns all settings with their current values.
func (vals *Values) List() []Info {
	out := make([]Info, 0, len(settingList))
	for i := range settingList {
		s := &settingList[i]
		v, _ := vals.Get(s.name)
		src := "default"
		if x, ok := vals.source[strings.ToLower(s.name)]; ok {
			src = x
		}
		info := Info{
			Name:              s.name,
			Value:             v,
			Default:           s.def,
			Source:            src,
			Doc:               s.doc,
			Type:              s.kind.String(),
			Context:           s.contextName(),
			Enum:              s.enum,
			Base:              s.base,
			CompatibilityOnly: s.compatOnly,
		}
		info.limits(s)
		out = append(out, info)
	}
	return out
}

func (i *Info) limits(s *setting) {
	switch s.kind {
	case settingNumber, settingReal:
		i.Unit, i.Least, i.Most = s.unit, plainNumber(s.least), plainNumber(s.most)
	case settingMillis:
		i.Unit, i.Least, i.Most = "ms", "0", strconv.Itoa(math.MaxInt32)
	case settingBytes:
		i.Unit, i.Least, i.Most = "kB", "0", strconv.Itoa(math.MaxInt32)
	}
}

// Defaults lists all settings with their defaults.
func Defaults() []Info {
	return New().List()
}
