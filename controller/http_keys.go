package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *tableapiService) keyRoutes() []route {
	typ := [][2]string{{"type", "realtime or offline"}}
	return []route{
		{method: "GET", path: "/v1/keys", summary: "List table encryption keys and their status", out: keyList{}, handle: h.getKeys},
		{method: "POST", path: "/v1/keys/check", summary: "Check the encryption keys now, and lock or unlock tables accordingly", needs: access.Keys,
			out: keyList{}, handle: h.postKeyCheck},
		{method: "PUT", path: "/v1/tables/{table}/key", summary: "Change a table's encryption key and start re-encrypting its segments", params: typ,
			needs: access.Keys, in: keyChange{}, out: change{}, handle: h.Resolve.forTable(h.putTableKey)},
	}
}

type keyList struct {
	// ClusterKey is "" if cluster encryption is off.
	ClusterKey string    `json:"clusterKey"`
	Keys       []keyInfo `json:"keys"`
}

type keyInfo struct {
	// Key is "" for unencrypted data.
	Key string `json:"key"`
	// State is UNKNOWN for unused keys, including S3 keys that no segment uses yet.
	State   string         `json:"state" enum:"USABLE,DISABLED,DELETED,DENIED,REPLACED,UNREACHABLE,UNKNOWN"`
	Error   string         `json:"error,omitempty"`
	Since   int64          `json:"sinceMillis,omitempty"`
	Checked int64          `json:"checkedMillis,omitempty"`
	Tables  []keyTableInfo `json:"tables"`
}

// keyTableInfo is an api.KeyUse.
type keyTableInfo struct {
	Table    string `json:"table"`
	Current  bool   `json:"current"`
	Locked   bool   `json:"locked"`
	Segments uint64 `json:"segments"`
	Bytes    uint64 `json:"bytes"`
	Retired  uint64 `json:"retiredSegments"`
	// Task is the ID of the open re-encryption task.
	Task string `json:"task,omitempty"`
}

// keyChange is a patch for encryptionConfig. A nil field is unchanged, and "" removes the setting.
type keyChange struct {
	Key      *string `json:"key,omitempty"`
	Mode     *string `json:"mode,omitempty"`
	KMSKeyID *string `json:"kmsKeyId,omitempty"`
}

func (h *tableapiService) getKeys(r *http.Request) (any, error) {
	st, tables := h.Encryption.surveyKeys(r.Context(), 2*h.KeyCheck)
	open := map[uint32]string{}
	for job := range st.Jobs() {
		if job.Kind == schema.TaskReencrypt && state.JobOpen(job) {
			open[job.TableId] = job.Id
		}
	}
	out, uses := keyList{ClusterKey: h.Keys.ClusterKey(), Keys: []keyInfo{}}, map[string][]keyTableInfo{}
	if out.ClusterKey != "" {
		uses[out.ClusterKey] = []keyTableInfo{}
	}
	for id, t := range tables {
		tab := st.Table(id)
		for _, u := range t.uses {
			uses[u.Key] = append(uses[u.Key], keyTableInfo{Table: typedName(tab), Current: u.Current, Locked: tab.Disabled.GetCode() == api.TableLocked,
				Segments: u.Segments, Bytes: u.Bytes, Retired: u.Retired, Task: open[id]})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(uses)) {
		s := h.Encryption.keyStatus(key)
		info := keyInfo{Key: key, State: cmp.Or(string(s.State), "UNKNOWN"), Since: millisOrZero(s.Since), Checked: millisOrZero(s.Checked), Tables: uses[key]}
		if s.Err != nil {
			info.Error = s.Err.Error()
		}
		slices.SortFunc(info.Tables, func(a, b keyTableInfo) int { return cmp.Compare(a.Table, b.Table) })
		out.Keys = append(out.Keys, info)
	}
	return out, nil
}

func millisOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func (h *tableapiService) postKeyCheck(r *http.Request) (any, error) {
	if err := h.Encryption.followKeys(r.Context()); err != nil {
		return nil, err
	}
	return h.getKeys(r)
}

// putTableKey changes only the encryption config, so that key administrators need no other
// privilege on the table.
func (h *tableapiService) putTableKey(r *http.Request, tab *pb.Table) (any, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var e keyChange
	if err := dashboard.Decode(body, &e); err != nil {
		return nil, invalid("%v", err)
	}
	if err := h.Tables.changeKey(r.Context(), tab, e, requester(r)); err != nil {
		return nil, err
	}
	return changed("New segments of table "+typedName(tab)+" use the new key; "+h.beginReencrypt(r, tab.Id), nil), nil
}

// changeKey patches a table's encryptionConfig. by names the requester in the log.
func (mgr *tablesService) changeKey(ctx context.Context, tab *pb.Table, e keyChange, by string) error {
	config, err := withEncryption(tab.ConfigJson, e)
	if err != nil {
		return err
	}
	d, err := mgr.readTable(config, tab.SchemaJson)
	if err != nil || d.config.Encryption == api.Encryption(tab.ConfigJson) {
		return err
	}
	if err := mgr.updateTable(ctx, tab, d); err != nil {
		return err
	}
	mgr.Log.Info("table encryption key changed", "table", tab.Name, "by", by)
	return nil
}

// withEncryption returns a table config with a change of its encryptionConfig.
func withEncryption(config []byte, e keyChange) ([]byte, error) {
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

// beginReencrypt starts re-encryption if it is needed, and describes the outcome.
func (h *tableapiService) beginReencrypt(r *http.Request, id uint32) string {
	st := h.Cluster.State()
	def, err := api.DecodeTable(st.Table(id))
	var job *pb.Job
	if err == nil {
		scope := &tasks.Scope{State: st, Now: h.Now(), Table: st.Table(id), Def: def, Settings: def.Config.Tasks[schema.TaskReencrypt], ByHand: true}
		job, err = tasks.Make(tasks.ByName(schema.TaskReencrypt), scope, requester(r))
	}
	if err == nil && job == nil {
		return "no existing segments need to be re-encrypted now"
	}
	if err == nil {
		job, err = h.Jobs.beginJob(r.Context(), job)
	}
	if err != nil {
		return "existing segments have not been re-encrypted: " + oneLine(err)
	}
	return "task " + job.Id + " is re-encrypting the existing segments"
}
