package tables

import (
	"maps"
	"regexp"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// destinationKey matches the stream properties that decide who receives the stream's credentials, and whether
// others can read them on the way.
var destinationKey = regexp.MustCompile(`(?i)broker\.list|bootstrap\.servers|url|endpoint|security\.protocol|sasl\.mechanism|truststore\.(location|certificates)`)

// checkSameDestinations rejects a config that would send a stored secret to a new destination. Otherwise a user
// who may change a config but not read its secrets could send them to any address.
//
// submitted is the config with placeholders, and next is its first stream with the secrets restored. Each restored
// value must come from a stream of the stored table that has the same destination.
func checkSameDestinations(stored *pb.Table, submitted []byte, next *schema.StreamConfig) error {
	config, err := redact.RestoreStored(stored.GetConfigJson(), stored.GetSecrets())
	if err != nil {
		return err
	}
	known, public := parseStreams(config), parseStreams(submitted)
	destinations := make([]map[string]string, len(known))
	for i, old := range known {
		destinations[i] = destinationOf(old)
	}
	for i, stream := range streamsOf(next) {
		var sources []*schema.StreamConfig
		destination := destinationOf(stream)
		for j, old := range known {
			if maps.Equal(destinations[j], destination) {
				sources = append(sources, old)
			}
		}
		for key, value := range stream.Properties {
			if i < len(public) && public[i].Properties[key] == value {
				continue // the user has supplied this value
			}
			if !slices.ContainsFunc(sources, func(old *schema.StreamConfig) bool { return old.Properties[key] == value }) {
				return apierr.Invalid("table config: the stored secrets belong to other stream addresses or security settings: submit this config "+
					"with the actual value in place of each placeholder %s (for a restore, in --table-config)", redact.HiddenSecret)
			}
		}
	}
	return nil
}

// parseStreams returns the streams of a table config. It tolerates an invalid config, which must remain repairable.
func parseStreams(config []byte) []*schema.StreamConfig {
	if parsed, _, _, _, _ := pinotconf.ParsePartialPinotTable(config); parsed != nil {
		return streamsOf(parsed.Stream)
	}
	return nil
}

// streamsOf returns all streams of a table. first may be nil.
func streamsOf(first *schema.StreamConfig) []*schema.StreamConfig {
	if first == nil {
		return nil
	}
	return first.All()
}

// destinationOf returns the properties of a stream that match destinationKey.
func destinationOf(stream *schema.StreamConfig) map[string]string {
	properties := maps.Clone(stream.Properties)
	maps.DeleteFunc(properties, func(key, _ string) bool { return !destinationKey.MatchString(key) })
	return properties
}
