package broker

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/catalog"
)

// Keys implements catalog.Source. The broker does not ask the key providers. It reports an
// encryption key as available unless the table has been disabled (locked) because that key is
// unusable.
func (s *source) Keys(want catalog.TableFilter) (out []catalog.Key) {
	st := s.b.view.State()
	// The error means that instances use different keys. Ignore it here, because the controllers'
	// health check reports it.
	clusterKey, _ := clusterstate.ClusterKey(maps.Values(st.Instances))
	for _, t := range selectTables(st, want) {
		uses, lock := clusterstate.KeyUses(t.Def.Config.Encryption, clusterKey, slices.Values(t.Sorted())), t.Disabled()
		locked := lock.GetCode() == clusterstate.TableLocked
		if locked && !slices.ContainsFunc(uses, func(u clusterstate.KeyUse) bool { return u.Key == lock.Key }) {
			// The unusable key that disabled the table is not among the table's own keys, so it
			// must be the cluster key, which every table needs. List it as well.
			uses = append(uses, clusterstate.KeyUse{Key: lock.Key})
		}
		for _, u := range uses {
			k := catalog.Key{
				Key:      u.Key,
				Table:    t.Def.NameWithType(),
				Current:  u.Current,
				Segments: int64(u.Segments),
				Bytes:    int64(u.Bytes),
				Retired:  int64(u.Retired),
			}
			switch {
			case locked && u.Key == lock.Key:
				k.State, k.Error = lock.KeyState, lock.Reason
			case u.Key == "":
			case u.Current || u.Segments > 0:
				k.State = "IN_USE"
			default:
				k.State = "RETIRED"
			}
			if locked {
				k.LockedSince = micros(lock.TimeMicros)
			}
			out = append(out, k)
		}
	}
	return out
}
