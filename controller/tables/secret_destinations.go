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

// checkSameDestinations rejects a stream that connects in another way than the stream of the table stored whose
// secrets it reuses. Otherwise a user who may change a config but not read its secrets could send them to any address.
func checkSameDestinations(stored *pb.Table, next *schema.StreamConfig) error {
	config, err := redact.RestoreStored(stored.GetConfigJson(), stored.GetSecrets())
	if err != nil {
		return err
	}
	var known []map[string]string
	if old, _, _, _, _ := pinotconf.ParsePartialPinotTable(config); old != nil { // an invalid config must remain repairable
		known = destinationsOf(old.Stream)
	}
	for i, destination := range destinationsOf(next) {
		allowed := known
		if i < len(known) { // swapping two streams must not swap their secrets
			allowed = known[i : i+1]
		}
		if !slices.ContainsFunc(allowed, func(old map[string]string) bool { return maps.Equal(old, destination) }) {
			return apierr.Invalid("table config: the stored secrets belong to other stream addresses or security settings: submit this config "+
				"with the actual value in place of each placeholder %s (for a restore, in --table-config)", redact.HiddenSecret)
		}
	}
	return nil
}

// destinationsOf returns the properties that match destinationKey, for each of a table's streams. first may be nil.
func destinationsOf(first *schema.StreamConfig) (out []map[string]string) {
	if first == nil {
		return nil
	}
	for _, s := range append([]*schema.StreamConfig{first}, first.Others...) {
		properties := maps.Clone(s.Properties)
		maps.DeleteFunc(properties, func(key, _ string) bool { return !destinationKey.MatchString(key) })
		out = append(out, properties)
	}
	return out
}
