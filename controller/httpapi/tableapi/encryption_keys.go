package tableapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

func (h *Handlers) keyRoutes() []httpapi.Route {
	typ := [][2]string{{"type", "realtime or offline"}}
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/keys", Summary: "List table encryption keys and their status", Out: keyList{}, Handle: h.getKeys},
		{
			Method: "POST",
			Path:   "/v1/keys/check",
			Summary: "Check now whether the encryption keys are accessible. " +
				"Tables are locked if their key is unavailable, and unlocked if it is available again",
			Needs:  access.Keys,
			Out:    keyList{},
			Handle: h.postKeyCheck,
		},
		{Method: "PUT", Path: "/v1/tables/{table}/key", Summary: "Change a table's encryption key and start re-encrypting its segments", Params: typ,
			Needs: access.Keys, In: tables.KeyChange{}, Out: rest.Change{}, Handle: h.Resolve.ForTable(h.putTableKey)},
	}
}

type keyList struct {
	// ClusterKey identifies the cluster-wide encryption key. It is "" if cluster encryption is off.
	ClusterKey string    `json:"clusterKey"`
	Keys       []keyInfo `json:"keys"`
}

type keyInfo struct {
	// Key identifies the encryption key. It is "" in the entry that describes unencrypted data.
	Key string `json:"key"`
	// State is UNKNOWN for unused keys, including S3 keys that no segment uses yet.
	State   string         `json:"state" enum:"USABLE,DISABLED,DELETED,DENIED,REPLACED,UNREACHABLE,UNKNOWN"`
	Error   string         `json:"error,omitempty"`
	Since   int64          `json:"sinceMillis,omitempty"`
	Checked int64          `json:"checkedMillis,omitempty"`
	Tables  []keyTableInfo `json:"tables"`
}

// keyTableInfo describes one table's use of an encryption key (clusterstate.KeyUse) in the API.
type keyTableInfo struct {
	Table    string `json:"table"`
	Current  bool   `json:"current"`
	Locked   bool   `json:"locked"`
	Segments uint64 `json:"segments"`
	Bytes    uint64 `json:"bytes"`
	Retired  uint64 `json:"retiredSegments"`
	// Task is the ID of the table's unfinished re-encryption task, if any.
	Task string `json:"task,omitempty"`
}

func (h *Handlers) getKeys(r *http.Request) (any, error) {
	st, tables := h.Encryption.Survey(r.Context(), 2*h.KeyCheck)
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
		for _, u := range t.Uses {
			uses[u.Key] = append(uses[u.Key], keyTableInfo{
				Table:    lookup.TypedName(tab),
				Current:  u.Current,
				Locked:   tab.Disabled.GetCode() == clusterstate.TableLocked,
				Segments: u.Segments,
				Bytes:    u.Bytes,
				Retired:  u.Retired,
				Task:     open[id],
			})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(uses)) {
		s := h.Encryption.KeyStatus(key)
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

func (h *Handlers) postKeyCheck(r *http.Request) (any, error) {
	if err := h.Encryption.Reconcile(r.Context()); err != nil {
		return nil, err
	}
	return h.getKeys(r)
}

// putTableKey changes only the encryption config, so that key administrators need no other
// privilege on the table.
func (h *Handlers) putTableKey(r *http.Request, tab *pb.Table) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var e tables.KeyChange
	if err := dashboard.Decode(body, &e); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	if err := h.Tables.ChangeKey(r.Context(), tab, e, httpapi.Requester(r)); err != nil {
		return nil, err
	}
	return httpapi.Changed("New segments of table "+lookup.TypedName(tab)+" use the new key; "+h.beginReencrypt(r, tab.Id), nil), nil
}

// beginReencrypt starts re-encryption if it is needed, and describes the outcome.
func (h *Handlers) beginReencrypt(r *http.Request, id uint32) string {
	st := h.Cluster.State()
	def, err := clusterstate.DecodeTable(st.Table(id))
	var job *pb.Job
	if err == nil {
		scope := &tasks.Scope{State: st, Now: h.Now(), Table: st.Table(id), Def: def, Settings: def.Config.Tasks[schema.TaskReencrypt]}
		job, err = tasks.PlanJob(tasks.ByName(schema.TaskReencrypt), scope, httpapi.Requester(r))
	}
	if err == nil && job == nil {
		return "no existing segments need to be re-encrypted now"
	}
	if err == nil {
		job, err = h.Jobs.Begin(r.Context(), job)
	}
	if err != nil {
		return "existing segments have not been re-encrypted: " + apierr.OneLine(err)
	}
	return "task " + job.Id + " is re-encrypting the existing segments"
}
