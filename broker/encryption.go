package broker

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/catalog/sysinfo"
)

// Keys implements catalog.Source. The broker does not contact key providers, so it assumes that a
// key is available unless the key has locked the table.
func (s *source) Keys() (out []sysinfo.Key) {
	st := s.b.view.State()
	clusterKey, _ := clusterstate.ClusterKey(maps.Values(st.Instances)) // the controllers' health check reports instances that disagree
	for _, t := range sortedTables(st) {
		uses, lock := clusterstate.KeyUses(t.Def.Config.Encryption, clusterKey, slices.Values(t.Sorted())), t.Disabled()
		locked := lock.GetCode() == clusterstate.TableLocked
		if locked && !slices.ContainsFunc(uses, func(u clusterstate.KeyUse) bool { return u.Key == lock.Key }) {
			// The table is locked by a key that it does not use directly. That is the cluster key,
			// which every table needs.
			uses = append(uses, clusterstate.KeyUse{Key: lock.Key})
		}
		for _, u := range uses {
			k := sysinfo.Key{Key: u.Key, Table: t.Def.NameWithType(), Current: u.Current, Segments: int64(u.Segments), Bytes: int64(u.Bytes), Retired: int64(u.Retired)}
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
