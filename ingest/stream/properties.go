package stream

import (
	"strings"

	"github.com/alluviumdb/alluvium/ingest/registry"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// KnowsProperty reports whether the source or the schema registry client of a stream reads the key
// of cfg.Properties. It does not use the network.
func KnowsProperty(cfg *schema.StreamConfig, key string) bool {
	if name, ok := strings.CutPrefix(key, cfg.DecoderPrefix()); ok {
		if cfg.Format.Glue {
			return registry.KnowsGlueProperty(name)
		}
		return cfg.Format.Registry && registry.KnowsProperty(name)
	}
	d, ok := drivers[cfg.Kind]
	return ok && d.knowsProperty(key)
}
