package tables

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// checkKeyName rejects a key name that this cluster cannot use. An empty name is valid.
func (mgr *Manager) checkKeyName(key string) error {
	switch {
	case key == "":
		return nil
	case mgr.Keys == nil:
		return apierr.Invalid("table config: encryptionConfig.key requires a cluster started with --cluster-key; " +
			"otherwise table data would be stored unencrypted in the Raft log")
	}
	if err := mgr.Keys.CheckName(key); err != nil {
		return apierr.Invalid("table config: encryptionConfig.key: %v", err)
	}
	return nil
}

// checkKeyChange validates a change of the encryption settings. It rejects an unusable new key, and
// a caller without the access.Keys privilege. For SQL statements, the broker has already checked
// the privilege. was is the zero value for a new table.
func (mgr *Manager) checkKeyChange(ctx context.Context, was, next schema.Encryption) error {
	if was == next {
		return nil
	}
	if who := auth.PrincipalOf(ctx); who != nil && !auth.IsAdmin(ctx) && !mgr.Authz.Model(mgr.Cluster.State()).Of(who).Can(access.Keys) {
		return api.Errorf(http.StatusForbidden,
			"table config: encryptionConfig requires the %s privilege, which user %q does not have",
			access.Keys, auth.User(ctx))
	}
	if next.Key == was.Key || mgr.Keys == nil {
		return nil
	}
	switch s := mgr.Keys.Check(ctx, cmp.Or(next.Key, mgr.Keys.ClusterKey())); {
	case s.State.Locks():
		return api.Errorf(http.StatusUnprocessableEntity, "table config: encryptionConfig.key: %v", s.Err)
	case s.Err != nil:
		return api.Errorf(http.StatusServiceUnavailable, "table config: encryptionConfig.key: %v", s.Err)
	}
	return nil
}

// KeyChange is a patch for encryptionConfig. A nil field is unchanged, and "" removes the setting.
type KeyChange struct {
	Key      *string `json:"key,omitempty"`
	Mode     *string `json:"mode,omitempty"`
	KMSKeyID *string `json:"kmsKeyId,omitempty"`
}

// ChangeKey patches a table's encryptionConfig. by names the requester in the log.
func (mgr *Manager) ChangeKey(ctx context.Context, tab *pb.Table, e KeyChange, by string) error {
	config, err := withEncryption(tab.ConfigJson, e)
	if err != nil {
		return err
	}
	d, err := mgr.Define(tab, config, tab.Schema)
	if err != nil || d.Config.Encryption == clusterstate.Encryption(tab.ConfigJson) {
		return err
	}
	if err := mgr.UpdateTable(ctx, tab, d); err != nil {
		return err
	}
	mgr.Log.Info("table encryption key changed", "table", tab.Name, "by", by)
	return nil
}

// withEncryption returns the table config JSON with the patch e applied to its encryptionConfig.
func withEncryption(config []byte, e KeyChange) ([]byte, error) {
	const name = "encryptionConfig"
	var doc map[string]json.RawMessage
	var parts map[string]string
	err := json.Unmarshal(config, &doc)
	if err == nil && doc[name] != nil {
		err = json.Unmarshal(doc[name], &parts)
	}
	if err != nil {
		return nil, err
	}
	next := map[string]string{}
	for part, value := range map[string]*string{"key": e.Key, "mode": e.Mode, "kmsKeyId": e.KMSKeyID} {
		if value := *cmp.Or(value, new(parts[part])); value != "" {
			next[part] = value
		}
	}
	if delete(doc, name); len(next) > 0 {
		if doc[name], err = json.Marshal(next); err != nil {
			return nil, err
		}
	}
	return json.Marshal(doc)
}
